package webdav

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestRangesOfALongLayout(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s, content := newSite(t), inproc.Content(100<<10, 1)
		_, err := s.Operator.Upload(t.Context(), "/f", bytes.NewReader(content), client.UploadOptions{ChunkSize: 1 << 10, Replication: new(1)})
		s.must(err)
		for ranges, want := range map[string][]byte{"0-9": content[:10], "60000-89999": content[60000:90000], "-10": content[len(content)-10:]} {
			if got := s.want(http.StatusPartialContent, "GET", "/f", "", "Range", "bytes="+ranges).body; got != string(want) {
				t.Errorf("the bytes %s are wrong", ranges)
			}
		}
		if got := s.want(http.StatusOK, "GET", "/f", "", "Range", "bytes=0-9", "If-Range", `"other"`).body; got != string(content) {
			t.Error("the file is not sent whole for another ETag")
		}
	})
}
