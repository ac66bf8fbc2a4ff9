package stripe

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestAStripeIsRecoveredFromOneParityChunk(t *testing.T) {
	r := newRig(t)
	s := r.encode(2, 70_001, 600_000, 3*dfs.BlockSize)
	last := s.Shards[4]
	stored := r.stored(last.ID)
	found := Described(last.ChunkInfo, stored[len(stored)-dfs.BlockSize:])
	if found == nil || found.ID() != s.ID() {
		t.Fatalf("it describes %+v", found)
	}
	for i := range found.Shards {
		found.Shards[i].Holders = last.Holders
	}
	found.Shards[4].CRC32C = last.CRC32C
	session := r.open(found, 0b01010)
	defer session.Close()
	parity, err := session.ComputeParity(t.Context())
	if err != nil || parity[0] != s.Shards[3].ChunkInfo || parity[1] != last.ChunkInfo {
		t.Errorf("the parity is %+v, %v; want %+v", parity, err, s.Shards[3:])
	}
	if found := Described(s.Shards[1].ChunkInfo, r.stored(s.Shards[1].ID)); found != nil {
		t.Errorf("a data chunk describes %+v", found)
	}
}

func FuzzDescribed(f *testing.F) {
	s := &protocol.Stripe{Data: 2, Shards: make([]protocol.Shard, 3)}
	s.Shards[0].ChunkInfo = protocol.ChunkInfo{ID: 1, Size: 70_000}
	s.Shards[1].ChunkInfo = protocol.ChunkInfo{ID: 2, Size: 80_000}
	text := describe(s, 2, [][]dfs.Checksum{{1, 2}, {3, 4}})
	for end := range len(text) + 1 {
		f.Add(text[:end], dfs.ParitySize(dataSizes(s)))
	}
	f.Fuzz(func(t *testing.T, tail []byte, size int64) {
		if found := Described(protocol.ChunkInfo{ID: 9, Size: size}, tail); found != nil && Index(found, 9) < found.Data {
			t.Errorf("the chunk is no parity of %+v", found)
		}
	})
}
