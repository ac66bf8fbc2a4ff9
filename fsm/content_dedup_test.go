package fsm

import (
	"math"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func examinedAs(upload dfs.UploadID, id dfs.ChunkID, length int32, digest byte) *RecordContents {
	chunk := stored(id)[0]
	content := dfs.Content{Length: max(length, int32(chunk.Size)), Checksum: 5, Digest: dfs.SHA256{digest}}
	return &RecordContents{[]storage.Examined{{Upload: upload, ID: id, Size: chunk.Size, Checksum: chunk.Checksum, Content: content}}}
}

// reductions makes commands about the content of chunks.
func (d *driver) reductions(s *State) []Command {
	id := d.chunkID(s)
	c, _ := s.store.Chunks.Get(id)
	claim := &ClaimChunk{Upload: d.upload(s), Chunk: id, Digest: dfs.SHA256{1}}
	claim.Witness, _, _ = s.WitnessAt(d.existing(s))
	return []Command{examinedAs(c.Upload, id, int32(d.rng.IntN(testChunkSize)), byte(d.rng.IntN(2))), claim}
}

// dedupRig has a file /s/f, in the scope /s, of one compressed chunk with a digest.
type dedupRig struct {
	*rig
	chunk   dfs.ChunkID
	witness Witness
}

const sharedLength = 500

func newDedupRig(t *testing.T) dedupRig {
	r := dedupRig{rig: newStripeRig(t).rig}
	r.mkdir("/s")
	r.mkdir("/other")
	r.must(r.set("/s", dfs.AttrStorage, "dedup=on"))
	r.must(r.set("/other", dfs.AttrStorage, "dedup=on"))
	u := r.begin("/s/f", 1)
	r.must(examinedAs(u.id, u.chunks[0], sharedLength, 1))
	if size := r.must(u.commit()).Size; size != sharedLength {
		t.Fatalf("the file has %d bytes", size)
	}
	r.chunk, r.witness = u.chunks[0], Witness{r.stat("/s").Inode, "f"}
	return r
}

func (r dedupRig) claim(u open) *ClaimChunk {
	return &ClaimChunk{u.id, r.chunk, dfs.SHA256{1}, r.witness, 0}
}

func (r dedupRig) refs(want int) {
	r.t.Helper()
	r.wantRefs(want, []dfs.ChunkID{r.chunk})
}

func (r dedupRig) destroy(text string) {
	r.t.Helper()
	r.must(&Delete{Path: r.path(text)})
	r.must(&Purge{Limit: 100})
}

func TestAClaimOutlivesItsWitness(t *testing.T) {
	r := newDedupRig(t)
	u, abandoned := r.begin("/s/g", 1), r.begin("/s/h", 0)
	r.must(r.claim(u))
	r.must(r.claim(abandoned))
	r.destroy("/s/f")
	r.refs(2)
	r.m = restored(t, r.m)
	r.must(&AbortUpload{Upload: abandoned.id})
	commit := &Commit{Upload: u.id, Chunks: []StoredChunk{{ID: r.chunk}, stored(u.chunks[0])[0], {ID: r.chunk}}, Final: true}
	if size := r.must(commit).Size; size != 2*sharedLength+commit.Chunks[1].Size || r.file("/s/g").Extents == nil {
		t.Fatalf("the file has %d bytes, and the extents %v", size, r.file("/s/g").Extents)
	}
	r.refs(2)
	r.destroy("/s/g")
	r.refs(0)
}

func TestAClaimNamesAPositionInItsWitness(t *testing.T) {
	r := newDedupRig(t)
	for repeats, name := range []string{"plain", "mapped"} {
		u := r.begin("/s/"+name, 1)
		r.must(r.claim(u))
		r.must(&Commit{Upload: u.id, Chunks: append(stored(u.chunks[0]), slices.Repeat([]StoredChunk{{ID: r.chunk}}, 1+repeats)...), Final: true})
		claim, found := r.claim(r.begin("/s/next-"+name, 0)), 0
		claim.Witness.Name = name
		r.m.Freeze().Digests(claim.Witness, func(_ dfs.SHA256, position int64) {
			claim.Position = position
			r.must(claim)
			found++
		})
		if found != 1+repeats {
			t.Errorf("%s has the digest %d times", name, found)
		}
		for _, claim.Position = range []int64{-1, 0, claim.Position + sharedLength, math.MaxInt64} {
			r.refused(dfs.NotFound, claim)
		}
	}
}

func TestARestoreEndsClaims(t *testing.T) {
	r := newDedupRig(t)
	r.must(r.claim(r.begin("/s/g", 0)))
	r.refs(2)
	r.renewed(3)
	r.refs(1)
}

func TestClaimRefusals(t *testing.T) {
	r := newDedupRig(t)
	u := r.begin("/s/g", 2)
	r.refused(dfs.NotFound, r.claim(r.begin("/other/g", 0)))
	r.refused(dfs.NotFound, r.claim(r.begin("/g", 0)))
	wrong := r.claim(u)
	wrong.Digest[1]++
	r.refused(dfs.Conflict, wrong)
	safer := begin(r.path("/s/safer"), 0)
	safer.Replication = 3
	r.refused(dfs.Conflict, r.claim(opened(r.must(safer))))

	// Neither a chunk that was not claimed nor one without a digest can be shared.
	r.refused(dfs.Invalid, &Commit{Upload: u.id, Chunks: []StoredChunk{{ID: r.chunk}}, Final: true})
	r.refused(dfs.Invalid, &Commit{Upload: u.id, Chunks: append(stored(u.chunks[0]), StoredChunk{ID: u.chunks[0]}), Final: true})

	r.write("/s/unrelated", 1)
	wrong = r.claim(u)
	wrong.Witness.Name = "unrelated"
	r.refused(dfs.NotFound, wrong)
	r.must(&Rename{From: r.path("/s/f"), To: r.path("/other/f")})
	r.refused(dfs.NotFound, r.claim(u))
}

func TestContentIsSettledOnce(t *testing.T) {
	r := newDedupRig(t)
	u := r.begin("/s/g", 2)
	r.must(examinedAs(u.id, u.chunks[0], 300, 2))
	r.must(examinedAs(u.id, u.chunks[0], 400, 3))
	other := u.commit()
	other.Chunks[0].Checksum++
	r.refused(dfs.Invalid, other)
	r.must(&Commit{Upload: u.id, Chunks: stored(u.chunks...)})
	r.must(examinedAs(u.id, u.chunks[1], 400, 3))
	if size := r.must(&Commit{Upload: u.id, Position: 2, Final: true}).Size; size != 300+stored(u.chunks[1])[0].Size {
		t.Errorf("the file has %d bytes", size)
	}
}
