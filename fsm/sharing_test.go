package fsm

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// sharingRig has a versioned bucket /s3/b and a directory /d.
func sharingRig(t testing.TB, level uint64) *rig {
	r := richRig(t)
	r.raiseTo(level)
	r.mkdir("/d")
	r.mkdir("/s3/b")
	r.must(&SetBucket{Path: r.path("/s3/b"), Versioning: dfs.VersioningEnabled})
	return r
}

func (r *rig) appendLine(name string) {
	r.must(r.edit(name, 10, dfs.Edit{Op: dfs.OpAppend, Length: 10}))
}

func (r *rig) snapshotBytes() int64 {
	var size counter
	if err := r.m.Freeze().WriteFiles(&size); err != nil {
		r.t.Fatal(err)
	}
	return int64(size)
}

func TestARecordCostsMetadataOnlyForWhatIsNewInIt(t *testing.T) {
	const chunks, steps, most = 4000, 20, 8000 // a list of its own would take 32 to 160 KB in memory
	for name, step := range map[string]func(*rig, int){
		"append to a version": func(r *rig, _ int) { r.appendLine("/s3/b/f") },
		"edit of a version":   func(r *rig, i int) { r.must(r.edit("/s3/b/f", 1, dfs.Edit{Offset: int64(i) * 70_001, Length: 1})) },
		"snapshot": func(r *rig, i int) {
			r.appendLine("/d/f")
			r.must(&TakeSnapshot{r.path("/d"), fmt.Sprint(i)})
		},
		"copy": func(r *rig, i int) {
			r.appendLine("/d/f")
			r.must(&Copy{From: r.path("/d/f"), To: r.path(fmt.Sprint("/d/", i))})
		},
		"hard link": func(r *rig, i int) { r.must(r.link("/d/f", fmt.Sprint("/d/", i))) },
	} {
		t.Run(name, func(t *testing.T) {
			r := sharingRig(t, MaxLevel)
			r.write("/d/f", chunks)
			r.must(&Copy{From: r.path("/d/f"), To: r.path("/s3/b/f")})
			for i := range 5 {
				step(r, steps+i)
			}
			memory, disk := r.m.Freeze().Weight(), r.snapshotBytes()
			for i := range steps {
				step(r, i)
			}
			memory, disk = (r.m.Freeze().Weight()-memory)/steps, (r.snapshotBytes()-disk)/steps
			if max(memory, disk) > most {
				t.Errorf("a step takes %d bytes of memory and %d of a snapshot", memory, disk)
			}
			compare(t, r.m.Freeze(), restored(t, r.m).Freeze())
		})
	}
}

// The level before packs nothing, and so is the model.
func TestPackedListsBehaveLikeUnpackedOnes(t *testing.T) {
	d := newDriver(t, nil)
	packed, model := sharingRig(t, dfs.SharingLevel), sharingRig(t, dfs.SharingLevel-1)
	both := []*rig{packed, model}
	names := []string{"/s3/b/f", "/s3/b/g", "/d/f", "/d/g", "/d/h"}
	for _, r := range both {
		r.write("/s3/b/f", 200)
		r.write("/d/f", 100)
		for i := range 5 {
			r.must(r.link("/d/f", fmt.Sprint("/d/link", i)))
		}
	}
	describe := func(r *rig, from int64) (all []string) {
		s := r.m.Freeze()
		for h := range s.tree.Holdings {
			var extents []dfs.Extent
			h.Extents(from, s.chunkSize, func(x dfs.Extent) bool {
				extents = append(extents, x)
				return len(extents) < 3
			})
			all = append(all, fmt.Sprint(h.Entry(h.Path), h.Chunks(), h.ChunkAt(from%150), extents))
		}
		return all
	}
	for step := range 200 {
		a, b := names[d.rng.IntN(len(names))], names[d.rng.IntN(len(names))]
		kind, edit := d.rng.IntN(8), dfs.Edit{Op: dfs.EditOp(d.rng.IntN(4)), Offset: d.rng.Int64N(20_000), Length: 1 + d.rng.Int64N(500)}
		var codes []dfs.Code
		for _, r := range both {
			write := r.edit(a, 500, edit)
			write.Source = &Target{Path: r.path(b)}
			_, err := r.apply([]Command{
				write, write, write, &Copy{From: r.path(a), To: r.path(b), Replace: true}, &Purge{Limit: 150},
				&TakeSnapshot{r.path("/d"), fmt.Sprint(step % 3)}, &DeleteSnapshot{r.path("/d"), fmt.Sprint(step % 3)}, &Delete{Path: r.path("/d/h")},
			}[kind])
			codes = append(codes, dfs.CodeOf(err))
		}
		if codes[0] != codes[1] {
			t.Fatalf("step %d gives %q", step, codes)
		}
		if step%25 == 24 {
			again := restored(t, packed.m)
			compare(t, packed.m.Freeze(), again.Freeze())
			packed.m = again
			if got, want := describe(packed, edit.Offset), describe(model, edit.Offset); !slices.Equal(got, want) {
				t.Fatalf("after step %d the files are\n%q\nwant\n%q", step, got, want)
			}
		}
	}
}

func TestWalkDistinctGivesEachChunkItsHighestDemand(t *testing.T) {
	r := sharingRig(t, MaxLevel)
	r.write("/s3/b/f", 1000)
	for i := range 60 {
		r.appendLine("/s3/b/f")
		r.must(&SetReplication{r.path("/s3/b/f"), 1 + i/20})
	}
	r.must(&Delete{Path: r.path("/s3/b/f")})
	demands := func(walk func(func(*File) bool)) (string, int) {
		highest, visits := make(map[dfs.ChunkID]int), 0
		for file := range walk {
			for _, c := range file.Contents {
				highest[c.ID] = max(highest[c.ID], file.Replication)
				visits++
			}
		}
		return fmt.Sprint(highest), visits
	}
	want, all := demands(r.m.Freeze().Walk)
	if got, visits := demands(r.m.Freeze().WalkDistinct); got != want || visits > all/5 {
		t.Errorf("it visits %d of %d chunks, and finds\n%s\nwant\n%s", visits, all, got, want)
	}
}

func TestDamagedPagesAreRefused(t *testing.T) {
	r := sharingRig(t, MaxLevel)
	r.write("/s3/b/f", 200)
	r.appendLine("/s3/b/f")
	r.appendLine("/s3/b/f")
	files, nodes := documents(t, r.m.Freeze())
	for pattern, replacement := range map[string]string{
		`(\d\]),"owning":true`:      `$1`,
		`"page":\d+`:                `"page":9999`,
		`\{"pages":\[\d+`:           `{"pages":[9999`,
		`\{"pages":\[(\d+),\d+`:     `{"pages":[$1,$1`,
		`\{"pages":\[[\d,]+\][^}]*`: `{`,
	} {
		damaged := regexp.MustCompile(pattern).ReplaceAll(files, []byte(replacement))
		_, err := readArchiveOf(t, damaged, nodes)
		if dfs.CodeOf(err) != dfs.Corrupt || !regexp.MustCompile(`byte \d+: it`).MatchString(err.Error()) {
			t.Errorf("%s: %v", replacement, err)
		}
	}
}

func TestDedupSavesOnlyBytesThatAreReadTwice(t *testing.T) {
	r := newDedupRig(t)
	want := func(after string, bytes int64) {
		t.Helper()
		s := r.m.Freeze()
		if all, below := s.Savings().Dedup, s.SavingsAt(r.path("/s")).Dedup; all != bytes || below != bytes {
			t.Errorf("after %s dedup saves %d bytes, and %d in the directory; want %d", after, all, below, bytes)
		}
	}
	r.must(r.link("/s/f", "/s/link"))
	want("a hard link", 0)
	r.destroy("/s/link")
	r.must(&TakeSnapshot{r.path("/s"), "s"})
	r.must(&SetBucket{Path: r.path("/s"), Versioning: dfs.VersioningEnabled})
	for i := range int64(10) {
		r.must(r.edit("/s/f", 1, dfs.Edit{Offset: 5 + 20*i, Length: 1}))
	}
	want("edits under a snapshot and versioning", 0)
	for range 2 {
		u := r.beginOver("/s/g", 0)
		r.must(r.claim(u))
		r.must(&Commit{Upload: u.id, Final: true, Chunks: []StoredChunk{{ID: r.chunk}}})
	}
	want("two uploads of the same content", 2*sharedLength-10)
}

// BenchmarkVersionedAppends is the worst case: nothing compacts the log.
func BenchmarkVersionedAppends(b *testing.B) {
	for _, appends := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(appends), func(b *testing.B) {
			for b.Loop() {
				r := &rig{t: b, m: restored(b, sharingRig(b, MaxLevel).m), index: 100, now: epoch} // unchecked: that is quadratic
				r.write("/s3/b/log", 1)
				for range appends {
					r.appendLine("/s3/b/log")
				}
				began := time.Now()
				r.m.Freeze().WalkDistinct(func(*File) bool { return true })
				b.ReportMetric(float64(time.Since(began).Microseconds())/1000, "scan-ms")
				b.ReportMetric(float64(r.m.Freeze().Weight())/(1<<20), "memory-MiB")
				b.ReportMetric(float64(r.snapshotBytes())/(1<<20), "snapshot-MiB")
			}
		})
	}
}
