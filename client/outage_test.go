package client_test

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// A NameNode that hangs up must look neither like the end of something nor like an empty result.
func TestAnOutageIsNoResult(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 0)
		f.setBefore(func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) })
		tree := f.client().FS(t.Context())

		if _, err := fs.ReadDir(tree, "logs"); err == nil || errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("ReadDir: %v", err)
		}
		for _, pattern := range []string{"logs/*.gz", "*/app.log", "logs/app.log"} {
			if matches, err := fs.Glob(tree, pattern); err == nil {
				t.Errorf("Glob(%q) finds %q, without an error", pattern, matches)
			}
		}
	})
}
