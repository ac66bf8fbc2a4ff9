package datanode_test

import (
	"bytes"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// A chunk that cannot be decompressed is called damaged only if its replica is.
func TestGetDecompressed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, d, c := one(t, packing)
		text := bytes.Repeat([]byte("text "), 4000)
		for i, test := range []struct {
			name    string
			stored  []byte
			damaged bool
			want    dfs.Code
		}{
			{"compressed", compressed.Compress(text), false, ""},
			{"plain", content(1, 1000), false, dfs.Invalid},
			{"plain and shorter than a frame table", []byte("data"), false, dfs.Invalid},
			{"with a damaged frame table", compressed.Compress(text[1:]), true, dfs.Corrupt},
		} {
			id := dfs.ChunkID(i + 1)
			put(t, d, id, test.stored, "")
			if test.damaged {
				path, at := inSegment(t, c.DataDirs[0], test.stored)
				inproc.Flip(t, path, at+int64(len(test.stored))-1)
			}
			a := get(t, chunkURL(d, id.Decompressed()), nil)
			if a.code(t) != test.want || test.want == "" && !bytes.Equal(a.body, text) {
				t.Errorf("%s: %d %.200q, want the code %q", test.name, a.status, a.body, test.want)
			}
		}
	})
}
