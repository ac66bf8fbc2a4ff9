package client_test

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

// A NameNode that hangs up must look neither like the end of something nor like an empty result.
func TestAnOutageIsNoResult(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer server.Close()
	c, err := client.New(client.Config{NameNodes: []string{server.URL}, Timeout: 200 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	tree := c.FS(t.Context())

	if _, err := fs.ReadDir(tree, "logs"); err == nil || errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("ReadDir: %v", err)
	}
	for _, pattern := range []string{"logs/*.gz", "*/app.log", "logs/app.log"} {
		if matches, err := fs.Glob(tree, pattern); err == nil {
			t.Errorf("Glob(%q) finds %q, without an error", pattern, matches)
		}
	}
}
