package chunkstore

import (
	"os"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Blocks that are right do not excuse a whole that is not what the namespace
// was told.
func TestVerifyComparesTheWhole(t *testing.T) {
	dir := t.TempDir()
	s := openInternal(t, dir)
	data := []byte("data")
	f := chunkfile.Footer{ID: 1, Size: 4, CRC32C: dfs.ChecksumOf(data) + 1, Blocks: []dfs.Checksum{dfs.ChecksumOf(data)}}
	if err := os.WriteFile(s.volumes()[0].files.Path(1), append(data, f.Encode()...), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openInternal(t, dir)
	if err := s.Verify(1); dfs.CodeOf(err) != dfs.Corrupt {
		t.Error(err)
	}
}
