package fsm

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestAdoptStripe(t *testing.T) {
	r := newStripeRig(t)
	r.raiseTo(dfs.RestoreLevel)
	old, data := r.encoded("/a", "/b")
	r.must(old)
	r.renewed(1)

	// The lost history has coded /a again, together with a newer file.
	newer, parity := old.Stripe+10, old.Stripe+11
	r.beat(r.disks[0].report(nil, nil), r.disks[1].report([]dfs.ChunkID{newer}, nil), r.disks[2].report([]dfs.ChunkID{parity}, nil))
	command := func() *AdoptStripe {
		return &AdoptStripe{
			[]StoredChunk{{ID: data[0], Size: 70_000, Checksum: 7}, {ID: newer, Size: 80_000, Checksum: 8}},
			[]StoredChunk{{ID: parity, Size: dfs.ParitySize([]int64{70_000, 80_000}), Checksum: 9}},
		}
	}
	r.refused(dfs.Conflict, command())
	r.beat(r.disks[2].report(nil, []dfs.ChunkID{old.Stripe}))
	for _, spoil := range []func(*AdoptStripe){
		func(c *AdoptStripe) { c.Data[0].Checksum++ },
		func(c *AdoptStripe) { c.Data[0].ID = newer + 5 },
		func(c *AdoptStripe) { c.Data[1].ID = parity },
		func(c *AdoptStripe) { c.Data[1].ID = 1 << 60 },
		func(c *AdoptStripe) { c.Parity[0].ID = data[1] },
		func(c *AdoptStripe) { c.Parity[0].Size++ },
		func(c *AdoptStripe) { c.Parity = nil },
	} {
		c := command()
		spoil(c)
		r.refused(dfs.Invalid, c)
	}
	r.must(command())
	r.check()
	r.m = restored(t, r.m)
	if holders := r.file("/a").Contents[0].Parity; !slices.Equal(holders, []NodeNum{3}) {
		t.Fatalf("the parity is on %v", holders)
	}

	r.must(&Delete{Path: r.path("/a")})
	if kept, garbage := r.m.Freeze().LastKept(), r.garbage(); kept != newer || garbage[newer] != 0 || garbage[parity] == 0 {
		t.Errorf("chunk %s is kept, and the garbage is %v; only the operator may give up chunk %s", kept, garbage, newer)
	}
}

func TestCompactionCompressesOnlyFromItsLevel(t *testing.T) {
	r := sharingRig(t, CompressedCompactionLevel-1)
	r.write("/d/f", 0)
	for range 30 {
		r.appendLine("/d/f")
	}
	inode, pool := r.file("/d/f").Inode, r.reserve(1)
	r.must(examinedAs(pool.pool, pool.chunks[0], 300, 0))
	c := &Compact{Inode: inode, Moves: r.m.Freeze().Fragments(inode), Pool: pool.pool, Chunk: stored(pool.chunks[0])[0]}
	r.refused(dfs.Invalid, c)
	r.must(&RaiseLevel{Level: CompressedCompactionLevel, Needs: "x"})
	r.must(c)
	if file := r.file("/d/f"); file.Size != 300 || file.Chunks != 1 || file.Mapped {
		t.Errorf("the file is %+v", file)
	}
}
