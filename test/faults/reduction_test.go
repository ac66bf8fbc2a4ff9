//go:build linux

package faults

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/client"
)

// oldClientsMeetReducedFiles has a client of the release before read and edit files that are
// compressed and deduplicated; one of them has a chunk many times.
func (r *rollout) oldClientsMeetReducedFiles() {
	t, c := r.t, r.b.Client()
	made := c.MkdirAll(t.Context(), "/reduced")
	_, err := c.SetPolicy(t.Context(), "/reduced", client.PolicyChange{Set: map[string]string{client.SettingCompression: "zstd", client.SettingDedup: "on"}})
	if err := errors.Join(made, err); err != nil {
		t.Fatal(err)
	}
	text := fmt.Appendf(nil, "%x", randomData(r.random, 300<<10))
	for name, content := range map[string][]byte{"/reduced/small": text[:5000], "/reduced/text": text, "/reduced/repeats": make([]byte, 1<<20)} {
		result, err := c.Upload(t.Context(), name, bytes.NewReader(content), client.UploadOptions{ChunkSize: 256 << 10})
		if err != nil || result.Sent >= result.Size {
			t.Fatalf("%s: %+v, %v", name, result, err)
		}
		if got := r.run(r.old, nil, "cat", name); !bytes.Equal(got, content) {
			t.Fatalf("the old client reads %d bytes that are not the %d of %s", len(got), len(content), name)
		}
		r.run(r.old, nil, "truncate", fmt.Sprint(len(content)-1000), name)
		r.run(r.old, []byte("appended"), "append", "-", name)
		var got bytes.Buffer
		_, err = c.Download(t.Context(), name, &got, client.DownloadOptions{})
		if err != nil || got.String() != string(content[:len(content)-1000])+"appended" {
			t.Fatalf("the old client has left %d wrong bytes in %s: %v", got.Len(), name, err)
		}
	}
}
