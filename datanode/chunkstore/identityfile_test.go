package chunkstore

import (
	"path/filepath"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func FuzzDecodeIdentity(f *testing.F) {
	f.Add([]byte(`{"format":1,"instance":"0123456789abcdef0123456789abcdef","node_id":"dn1","cluster_id":"","incarnation":3}`))
	f.Add([]byte(`{"format":1,"instance":"0123456789abcdef0123456789abcdef","node_id":"dn1","volume":"0123456789abcdef0123456789abcdee",
		"volumes":[{"id":"0123456789abcdef0123456789abcdee","dir":"/data1"},{"id":"0123456789abcdef0123456789abcdef","dir":"/data2"}]}`))
	f.Add([]byte(`{"format":1}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, content []byte) {
		found, err := decodeIdentity(content)
		if err != nil {
			return
		}
		if _, err := dfs.ParseNodeID(string(found.NodeID)); err != nil || len(found.Instance) != 32 || found.Format != 1 {
			t.Fatalf("accepted %q as %+v", content, found)
		}
		if len(found.Volumes) > disk.MaxDisks || found.Volume != "" && len(found.Volume) != 32 {
			t.Fatalf("accepted %q as %+v", content, found)
		}
		for _, record := range found.Volumes {
			if len(record.ID) != 32 || !filepath.IsAbs(record.Dir) {
				t.Fatalf("accepted %q as %+v", content, found)
			}
		}
	})
}
