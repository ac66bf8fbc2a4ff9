package fsm

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// stripes makes commands about stripes. The chunks of the driver are too small to be coded, so they
// are refused; the model in package striping has those that are not.
func (d *driver) stripes(s *State) []Command {
	id := d.chunkID(s)
	return []Command{
		&BeginStripe{[]dfs.ChunkID{id, d.chunkID(s)}, uint8(d.rng.IntN(3))}, &SealStripe{id, []NodeNum{1, 2, 3}, []dfs.Checksum{1}},
		&DissolveStripe{id}, &ReplaceStripe{id, []dfs.ChunkID{id}}, &DropStripe{id, sometimes(d, 2, []uint8{1, 1})},
	}
}

// stripeRig has three DataNodes that report what they hold.
type stripeRig struct {
	*rig
	disks []*disk
}

func newStripeRig(t testing.TB) stripeRig {
	r := stripeRig{rig: newRig(t)}
	for _, num := range r.nodes(3) {
		r.disks = append(r.disks, newDisk(num))
	}
	r.raiseTo(PolicyLevel)
	return r
}

// large makes a file of one chunk, on the first two DataNodes.
func (r stripeRig) large(text string, size int64) dfs.ChunkID {
	u := r.must(&BeginUpload{Path: r.path(text), Replication: 2, ChunkSize: 1 << 20, Targets: [][]NodeNum{{1, 2}}})
	r.must(&Commit{Upload: u.Upload, Final: true, Chunks: []StoredChunk{{ID: u.First, Size: size, Checksum: 7, Nodes: []NodeNum{1, 2}}}})
	r.beat(r.disks[0].report([]dfs.ChunkID{u.First}, nil), r.disks[1].report([]dfs.ChunkID{u.First}, nil))
	return u.First
}

// encoded makes two files and reports the parity of their stripe, which is ready for its seal.
func (r stripeRig) encoded(first, second string) (seal *SealStripe, data []dfs.ChunkID) {
	data = []dfs.ChunkID{r.large(first, 70_000), r.large(second, 200_000)}
	id := r.must(&BeginStripe{data, 1}).First
	r.beat(r.disks[2].report([]dfs.ChunkID{id}, nil))
	return &SealStripe{id, []NodeNum{1, 2, 3}, []dfs.Checksum{0xe3069283}}, data
}

// stripesRig has a policy, and a stripe in each phase.
func stripesRig(t testing.TB) *rig {
	r := newStripeRig(t)
	r.encoded("/d/a", "/d/b")
	sealed, _ := r.encoded("/d/c", "/d/d")
	dissolving, _ := r.encoded("/d/e", "/d/f")
	for _, c := range []Command{sealed, dissolving, &DissolveStripe{dissolving.Stripe}, &Delete{Path: r.path("/d/c")}, r.set("/d", dfs.AttrStorage, "redundancy=2+1")} {
		r.must(c)
	}
	return r.rig
}

func TestBeginStripeRefusals(t *testing.T) {
	r := newStripeRig(t)
	_, striped := r.encoded("/a", "/b")
	free, other, small, deleted := r.large("/c", 70_000), r.large("/d", 70_000), r.large("/e", dfs.BlockSize), r.large("/f", 70_000)
	r.must(&Delete{Path: r.path("/f")})
	for _, data := range [][]dfs.ChunkID{{free, striped[0]}, {free, free}, {free, deleted}, {free, 999}, {free, striped[1] + 1}} {
		r.refused(dfs.Conflict, &BeginStripe{data, 1})
	}
	for _, c := range []*BeginStripe{{[]dfs.ChunkID{free, small}, 1}, {[]dfs.ChunkID{free}, 1}, {[]dfs.ChunkID{free, other}, 0}, {slices.Repeat([]dfs.ChunkID{free}, 258), 1}} {
		r.refused(dfs.Invalid, c)
	}
}

func TestSealStripeRefusals(t *testing.T) {
	r := newStripeRig(t)
	seal, data := r.encoded("/a", "/b")
	r.refused(dfs.Invalid, &SealStripe{seal.Stripe, []NodeNum{1, 1, 3}, seal.Checksums})
	r.refused(dfs.Invalid, &SealStripe{seal.Stripe, []NodeNum{1, 2}, seal.Checksums})
	r.refused(dfs.Invalid, &SealStripe{seal.Stripe, seal.Retained, nil})
	r.refused(dfs.Conflict, &SealStripe{seal.Stripe, []NodeNum{1, 3, 2}, seal.Checksums})
	r.refused(dfs.Conflict, &DissolveStripe{seal.Stripe})
	r.down(3)
	r.refused(dfs.Conflict, seal)
	r.beat(r.disks[2].report(nil, nil))
	if holders := r.file("/a").Contents[0].Parity; holders != nil {
		t.Errorf("readers are sent to %v, whose parity is not proved", holders)
	}
	r.must(seal)
	r.refused(dfs.Conflict, seal)
	if c := r.file("/a").Contents[0]; c.ID != data[0] || !slices.Equal(c.Parity, []NodeNum{3}) {
		t.Errorf("the chunk is %+v", c)
	}
}

func TestAChangeBeforeTheSealEndsTheStripe(t *testing.T) {
	for _, change := range []func(stripeRig) Command{
		func(r stripeRig) Command { return &Delete{Path: r.path("/a")} },
		func(r stripeRig) Command { return &SetReplication{r.path("/a"), 3} },
	} {
		r := newStripeRig(t)
		seal, _ := r.encoded("/a", "/b")
		r.must(change(r))
		r.refused(dfs.Conflict, seal)
		if r.garbage()[seal.Stripe] == 0 {
			t.Errorf("after %T the parity is no garbage", change(r))
		}
	}
}

func TestADeletedChunkProtectsItsNeighbours(t *testing.T) {
	r := newStripeRig(t)
	seal, data := r.encoded("/a", "/b")
	r.must(seal)
	r.must(&Delete{Path: r.path("/a")})
	r.wantGarbage(0)
	r.m = restored(t, r.m)
	r.wantGarbage(0)
	r.wantGarbage(r.must(&Delete{Path: r.path("/b")}).Index, data[0], data[1], seal.Stripe)
}

func TestParityStaysUntilTheReplicasAreBack(t *testing.T) {
	r := newStripeRig(t)
	seal, data := r.encoded("/a", "/b")
	r.must(seal)
	drop := &DropStripe{seal.Stripe, []uint8{2, 2}}
	r.refused(dfs.Conflict, drop)
	r.refused(dfs.Conflict, &DropStripe{Stripe: seal.Stripe})
	r.beat(r.disks[1].report(nil, data[:1]))
	r.must(&DissolveStripe{seal.Stripe})
	r.refused(dfs.Conflict, drop)
	r.refused(dfs.Conflict, &DropStripe{Stripe: seal.Stripe})
	r.refused(dfs.Invalid, &DropStripe{seal.Stripe, []uint8{1}})
	r.beat(r.disks[2].report(data[:1], nil))
	r.down(3)
	r.refused(dfs.Conflict, drop)
	r.beat(r.disks[2].report(nil, nil))
	r.wantGarbage(r.must(drop).Index, seal.Stripe)
}

func TestARestoreRetainsParityThatMayHaveBeenSealed(t *testing.T) {
	r := newStripeRig(t)
	open, _ := r.encoded("/a", "/b")
	sealed, _ := r.encoded("/c", "/d")
	r.must(sealed)
	r.renewed(5)
	s := r.m.Freeze()
	if kept, _ := s.KeptAside(); kept != 1 || s.LastKept() != open.Stripe || s.StripeCount() != 1 || s.StripeOf(sealed.Stripe) == nil {
		t.Errorf("%d chunks are retained, the last is %s, and there are %d stripes", kept, s.LastKept(), s.StripeCount())
	}
}

func TestPoliciesAreCheckedAndInherited(t *testing.T) {
	r := newStripeRig(t)
	r.must(&Mkdir{Path: r.path("/a/b/c"), Parents: true})
	r.refused(dfs.Invalid, r.set("/a", dfs.AttrStorage, "redundancy=9+9"))
	r.refused(dfs.Invalid, &Mkdir{r.path("/x"), false, &MkdirConditions{Attributes: r.attributes(dfs.AttrStorage, "fast")}})
	r.must(r.set("/", dfs.AttrStorage, "encode-after=1h redundancy=2"))
	r.must(r.set("/a/b", dfs.AttrStorage, "redundancy=4+2"))
	s := r.m.Freeze()
	inside, known := s.PolicyIn(r.stat("/a/b/c").Inode)
	for want, got := range map[string]dfs.StoragePolicy{"2": s.PolicyAt(r.path("/a/new")), "4+2": s.PolicyAt(r.path("/a/b/new/f"))} {
		if got.String() != "encode-after=1h0m0s redundancy="+want {
			t.Errorf("the policy is %v, want the redundancy %s", got, want)
		}
	}
	if !known || inside.String() != "encode-after=1h0m0s redundancy=4+2" || !s.HasCodes() {
		t.Errorf("the policy inside is %v, %t", inside, known)
	}
}

func TestReplaceStripe(t *testing.T) {
	r := newStripeRig(t)
	r.raiseTo(8)
	seal, data := r.encoded("/a", "/b")
	replace := &ReplaceStripe{seal.Stripe, data}
	r.refused(dfs.Conflict, replace)
	r.must(seal)
	r.refused(dfs.Conflict, &ReplaceStripe{seal.Stripe, data[:1]})
	r.refused(dfs.Conflict, &ReplaceStripe{data[0], data})
	protectedBy := func(want dfs.ChunkID, stripes int) {
		t.Helper()
		if s := r.m.Freeze(); s.StripeOf(data[0]).ID != want || s.StripeCount() != stripes {
			t.Fatalf("the chunk is in %+v, one of %d stripes; want %s of %d", s.StripeOf(data[0]), s.StripeCount(), want, stripes)
		}
	}

	r.must(&DropStripe{Stripe: r.must(replace).First})
	protectedBy(seal.Stripe, 1)
	next := r.must(replace).First
	r.refused(dfs.Conflict, replace)
	protectedBy(seal.Stripe, 2)
	r.beat(r.disks[2].report([]dfs.ChunkID{next}, nil))
	r.must(&SealStripe{next, seal.Retained, seal.Checksums})
	protectedBy(next, 1)
	if garbage, _ := r.m.Freeze().Reclaimable(); garbage != 1 {
		t.Errorf("%d chunks are garbage; want the old parity", garbage)
	}

	r.must(&ReplaceStripe{next, data})
	r.must(&Delete{Path: r.path("/b")})
	protectedBy(next, 1)
	r.refused(dfs.Invalid, &ReplaceStripe{next, data[:1]})
}
