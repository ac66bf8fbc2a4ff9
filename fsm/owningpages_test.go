package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// contentsAndUse describes all files, the chunks that are in use, and those that compaction takes for shared.
func contentsAndUse(s *State) (lines []string) {
	for h := range s.tree.Holdings {
		var extents []dfs.Extent
		h.Extents(0, s.chunkSize, func(x dfs.Extent) bool {
			extents = append(extents, x)
			return true
		})
		lines = append(lines, fmt.Sprint(h.Path, h.Size, h.Holes(), extents))
	}
	s.store.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		_, garbage := s.store.Garbage.Get(id)
		lines = append(lines, fmt.Sprint("chunk ", id, " is used: ", c.Refs > 0, ", garbage: ", garbage))
		return true
	})
	for e := range s.AllFragmented {
		extents, surplus := s.Fragments(e.Inode), s.SurplusRefs(e.Inode)
		uses := make(map[dfs.ChunkID]int)
		for _, x := range extents {
			uses[x.Chunk]++
		}
		for _, x := range extents {
			c, _ := s.Chunk(x.Chunk)
			lines = append(lines, fmt.Sprint("chunk ", x.Chunk, " of inode ", e.Inode, " is shared: ", c.Refs-surplus[x.Chunk] > uses[x.Chunk]))
		}
	}
	return lines
}

// scatter gives a file many extents, and so owning pages if it leaves a version behind.
func (r *rig) scatter(name string) *Write {
	var edits []dfs.Edit
	for i := range int64(80) {
		edits = append(edits, dfs.Edit{Offset: 100 * i, Length: 30})
	}
	return r.edit(name, 30, edits...)
}

func (r *rig) versionsOfFiles() (ids []dfs.VersionID) {
	for h := range r.m.Freeze().tree.Holdings {
		if h.IsNoncurrent() {
			ids = append(ids, h.VersionID())
		}
	}
	return ids
}

// randomChange draws a command for files in and beside a versioned bucket. The same random numbers
// give the same command in each rig.
func (r *rig) randomChange(rng *rand.Rand) Command {
	names := []string{"/s3/b/f", "/s3/b/f", "/s3/b/g", "/d/f", "/d/g"}
	a, b := names[rng.IntN(len(names))], names[rng.IntN(len(names))]
	bucket, key := r.path("/s3/b"), a[len(a)-1:]
	entry, _ := r.m.Freeze().Stat(r.path(a)) // if it is missing, the command is refused
	switch kind := rng.IntN(24); {
	case kind < 6:
		write := r.edit(a, 500, dfs.Edit{Op: dfs.EditOp(rng.IntN(5)), Offset: rng.Int64N(9000), Length: 1 + rng.Int64N(500)})
		write.Source = &Target{Path: r.path(b)}
		return write
	case kind < 8:
		return r.scatter(a)
	case kind < 11:
		return &Copy{From: r.path(a), To: r.path(b), Replace: true}
	case kind == 11:
		return &Rename{From: r.path(a), To: r.path(b), Conditions: &dfs.Placing{Replace: true}}
	case kind == 12:
		return r.exchange("/d/f", "/d/g")
	case kind == 13:
		return &TakeSnapshot{r.path([]string{"/d", "/s3"}[rng.IntN(2)]), "s"}
	case kind == 14:
		return &DeleteSnapshot{r.path([]string{"/d", "/s3"}[rng.IntN(2)]), "s"}
	case kind == 15:
		return &Delete{r.path(a), false, &DeleteConditions{Trash: rng.IntN(8) == 0}}
	case kind == 16:
		return r.link("/d/f", "/d/g")
	case kind == 17:
		return r.small(a, dfs.Conditions{Inode: entry.Inode, Append: rng.IntN(2) == 0})
	case kind == 18:
		config := dfs.BucketConfig{Versioning: dfs.VersioningEnabled}
		if rng.IntN(3) == 0 {
			config.Versioning = dfs.VersioningSuspended
		}
		return &SetBucket{Path: bucket, BucketConfig: config}
	case kind == 19:
		compact := &Compact{Inode: entry.Inode}
		if extents := r.m.Freeze().Fragments(entry.Inode); len(extents) > 0 {
			pool, move := r.reserve(1), extents[rng.IntN(len(extents))]
			compact.Moves, compact.Pool, compact.Chunk = []dfs.Extent{move}, pool.pool, sized(pool.chunks[0], int(move.Length))
		}
		return compact
	}
	ref := ObjectRef{Bucket: bucket, Key: key}
	if current, err := r.m.Freeze().tree.Lookup(r.path("/s3/b/" + key)); err == nil && rng.IntN(3) == 0 {
		ref.Version = current.VersionID() // its predecessor is promoted
	} else if ids := r.versionsOfFiles(); len(ids) > 0 {
		ref.Version = ids[rng.IntN(len(ids))]
	}
	return &DeleteObject{ObjectRef: ref}
}

// At the level before, each record holds its chunks itself, so that is the model.
func TestOwningPagesKeepExactlyTheChunksInUse(t *testing.T) {
	seeds := newDriver(t, nil).rng
	for range 4 {
		owning, model := sharingRig(t, dfs.OwningPagesLevel-1), sharingRig(t, dfs.OwningPagesLevel-1)
		both := []*rig{owning, model}
		for _, r := range both {
			r.write("/s3/b/f", 80)
			r.must(r.scatter("/s3/b/f"))
			r.appendLine("/s3/b/f")
		}
		owning.raiseTo(dfs.OwningPagesLevel)
		model.must(&Purge{Limit: 1})
		for step := range 150 {
			seed := seeds.Uint64()
			var command Command
			var codes []dfs.Code
			for _, r := range both {
				command = r.randomChange(rand.New(rand.NewPCG(seed, 0)))
				_, err := r.apply(command)
				codes = append(codes, dfs.CodeOf(err))
				for r.m.Freeze().tree.Purgeable() {
					r.must(&Purge{Limit: 100})
				}
			}
			if wrong := owning.m.Freeze().Miscounted(); codes[0] != codes[1] || wrong > 0 {
				t.Fatalf("step %d, %T, gives %q, and %d wrong reference counts", step, command, codes, wrong)
			}
			if step%10 != 9 {
				continue
			}
			again := restored(t, owning.m)
			compare(t, owning.m.Freeze(), again.Freeze())
			owning.m = again
			got, want := contentsAndUse(again.Freeze()), contentsAndUse(model.m.Freeze())
			if !slices.Equal(got, want) {
				t.Fatalf("after step %d the state has\n%q\nwant\n%q", step, linesNotIn(got, want), linesNotIn(want, got))
			}
		}
	}
}

func linesNotIn(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
}

// These commands take the last record of some pages out of the tree, and put another one in.
func TestLastRecordOfOwningPagesKeepsItsChunks(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"exchange": func(r *rig) {
			r.must(&Copy{From: r.path("/s3/b/f"), To: r.path("/d/f")})
			r.must(&DeleteObject{ObjectRef: ObjectRef{r.path("/s3/b"), "f", r.currentVersion("/s3/b/f")}})
			r.write("/d/g", 1)
			r.must(r.exchange("/d/f", "/d/g"))
		},
		"promotion": func(r *rig) {
			r.must(r.small("/s3/b/f", dfs.Conditions{Inode: r.file("/s3/b/f").Inode}))
			r.must(&DeleteObject{ObjectRef: ObjectRef{r.path("/s3/b"), "f", r.currentVersion("/s3/b/f")}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := sharingRig(t, dfs.OwningPagesLevel)
			r.write("/s3/b/f", 1)
			write := r.scatter("/s3/b/f")
			r.must(write)
			change(r)
			s := r.m.Freeze()
			c, _ := s.Chunk(write.Chunks[0].ID)
			if _, garbage := s.store.Garbage.Get(c.ID); garbage || c.Refs != 2*len(write.Edits) {
				t.Errorf("the chunk has %d references; garbage: %t", c.Refs, garbage)
			}
		})
	}
}

func (r *rig) currentVersion(name string) dfs.VersionID {
	r.t.Helper()
	n, err := r.m.Freeze().tree.Lookup(r.path(name))
	if err != nil {
		r.t.Fatal(err)
	}
	return n.VersionID()
}
