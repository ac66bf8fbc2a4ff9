//go:build linux

package faults

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/client"
)

// oldClientsMeetExtents has a client of the release before read and edit files that are
// fragmented, sparse and linked, while compaction may be at work on them.
func (r *rollout) oldClientsMeetExtents() {
	t, c := r.t, r.b.Client()
	must := func(errs ...error) {
		if t.Helper(); errors.Join(errs...) != nil {
			t.Fatal(errs)
		}
	}
	content := randomData(r.random, 300<<10)
	_, err := c.Upload(t.Context(), "/extents/file", bytes.NewReader(content), client.UploadOptions{ChunkSize: 128 << 10})
	must(err, c.Link(t.Context(), "/extents/file", "/extents/link", client.LinkOptions{}))
	for round := range 3 {
		entry, err := c.Stat(t.Context(), "/extents/file")
		must(err)
		d, err := c.EditShared(t.Context(), entry, nil, client.NewScratch(t.TempDir(), 1<<30, 1))
		must(err)
		content = append(content, make([]byte, 200<<10)...)
		must(d.Grow(int64(len(content))))
		for range 400 { // enough for compaction to begin at once
			offset, data := r.random.IntN(100<<10), randomData(r.random, 20)
			copy(content[offset:], data)
			_, err := d.WriteAt(data, int64(offset))
			must(err)
		}
		must(d.Merge(client.Attributes{}))
		d.Close()
		if got := r.run(r.old, nil, "cat", "/extents/link"); !bytes.Equal(got, content) {
			t.Fatalf("round %d: the old client reads %d bytes that are not the %d of the file", round, len(got), len(content))
		}
		content = content[:len(content)-1000] // the append is cut off, too
		r.run(r.old, []byte("appended"), "append", "-", "/extents/link")
		r.run(r.old, nil, "truncate", fmt.Sprint(len(content)), "/extents/link")
		var got bytes.Buffer
		_, err = c.Download(t.Context(), "/extents/file", &got, client.DownloadOptions{})
		if must(err); !bytes.Equal(got.Bytes(), content) {
			t.Fatalf("round %d: the old client has left %d bytes that are not the %d wanted", round, got.Len(), len(content))
		}
	}
}
