package opstest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestTheChunksOfEditedFilesComeBackIntoSnapshotsAndVersions(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSiteOf(t, 3)
		vault, files := t.TempDir(), make(map[string][]byte)
		s.dfs(0, "", "mkdir", "-p", "/d/zstd", "/d/versioned")
		s.dfs(0, "", "policy", "set", "/d/zstd", "--compression", "zstd")
		s.dfs(0, "", "versions", "enable", "/d/versioned")
		names := []string{"/d/image", "/d/zstd/image", "/d/versioned/image"}
		for i, name := range names {
			files[name] = s.store(name, fmt.Appendf(nil, "%x", inproc.Content(mendChunk, uint64(i))))
		}
		var victims []admin.Chunk
		for day := range 3 {
			for _, name := range names {
				files[name] = s.overwrite(name, files[name], 1000*day, strings.Repeat(fmt.Sprint(day), 1500))
				files[fmt.Sprint("/d/.snapshot/", day, name[2:])] = files[name]
			}
			s.dfs(0, "", "snapshot", "create", "/d", fmt.Sprint(day))
			s.dfs(0, "restore point", "offsite", "run", "/d", vault)
			victims = append(victims, s.chunksOf("/d")...)
		}
		slices.SortFunc(victims, func(a, b admin.Chunk) int { return strings.Compare(a.ID, b.ID) })
		victims = slices.CompactFunc(victims, func(a, b admin.Chunk) bool { return a.ID == b.ID })
		s.destroy(victims...)
		s.scrub(int64(len(victims)))
		before := s.names("/d")
		s.dfs(0, " 0 still damaged", "offsite", "restore", vault, "dfs:/d", "--mend-only")
		if after := s.names("/d"); after != before {
			t.Errorf("there was\n%sand now there is\n%s", before, after)
		}
		s.expectAll(files)
		s.awaitHealthy()
	})
}

func TestAChunkThatWasCompactedAndEditedAfterThePointComesBack(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSiteOf(t, 2, inproc.OnNameNodes(func(config *namenode.Config) { config.CompactIdle = 30 * time.Second }))
		vault := t.TempDir()
		data := s.overwrite("/table", s.store("/table", inproc.Content(mendChunk, 1)), 1000, "before the run")
		s.dfs(0, "restore point", "offsite", "run", "/", vault)
		archived := s.chunksOf("/table")[0]
		virtual.Eventually(t, "the file is compacted", func() bool {
			time.Sleep(time.Second)
			return s.chunksOf("/table")[0].ID != archived.ID
		})
		data = s.overwrite("/table", data, 5000, "after the run")
		s.destroy(s.chunksOf("/table")[0])
		s.scrub(1)
		s.dfs(0, "1 files mended, 0 still damaged", "offsite", "restore", vault, "dfs:/", "--mend-only")
		inproc.Expect(t, s.near, "/table", data)
	})
}

func TestEqualSizeAndTimeBringNoOlderBytes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		vault := t.TempDir()
		data := s.store("/box", inproc.Content(mendChunk, 1))
		s.must(s.near.Truncate(t.Context(), "/box", 3*mendChunk))
		data = append(data, make([]byte, 2*mendChunk)...)
		s.dfs(0, "restore point", "offsite", "run", "/", vault)
		s.dfs(0, "", "rm", "--permanent", "/box")
		s.dfs(0, "1 files restored", "offsite", "restore", vault, "dfs:/")
		s.dfs(0, "1 already there", "offsite", "restore", vault, "dfs:/")
		restored, err := s.near.Stat(t.Context(), "/box")
		s.must(err)
		edit := func(offset, size int) {
			data = s.overwrite("/box", data, offset, string(inproc.Content(size, uint64(size))))
			s.dfs(0, "", "attr", "set", "/box", dfs.AttrMTime, dfs.FormatTime(restored.MTime))
		}

		edit(2*mendChunk, 10) // in the hole
		s.dfs(1, "something else is in its place", "offsite", "restore", vault, "dfs:/")
		edit(0, 4000)
		newer := s.chunksOf("/box")[0]
		edit(0, 2000)
		s.destroy(newer)
		s.scrub(1)
		s.dfs(1, `"/box" is still damaged: the archive lacks the lost bytes`, "offsite", "restore", vault, "dfs:/", "--mend-only")
		s.dfs(0, "1 files restored", "offsite", "restore", vault, "dfs:/", "--force")
		if paths := s.trashed(); !slices.Equal(paths, []string{"/box"}) {
			t.Errorf("the trash has %q", paths)
		}
	})
}

func TestTheRunAndFsckNameWhatStaysDamaged(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSiteOf(t, 3)
		vault := t.TempDir()
		s.dfs(0, "", "mkdir", "-p", "/team/sub", "/other", "/bucket")
		s.dfs(0, "", "versions", "enable", "/bucket")
		s.dfs(0, "restore point", "offsite", "run", "/", vault)
		s.dfs(0, "", "snapshot", "create", "/team", "before")
		s.store("/team/sub/draft", inproc.Content(mendChunk, 1))
		s.dfs(0, "", "snapshot", "create", "/team", "tuesday")
		s.dfs(0, "", "snapshot", "create", "/", "all")
		s.dfs(0, "", "snapshot", "create", "/other", "before")
		s.dfs(0, "", "mv", "/team/sub", "/other/sub")
		s.dfs(0, "", "snapshot", "create", "/team", "after")
		s.dfs(0, "", "snapshot", "create", "/other", "moved")
		s.store("/bucket/object", inproc.Content(mendChunk, 2))
		first, err := s.near.Bucket("/bucket").Stat(t.Context(), "object", "")
		s.must(err)
		s.destroy(s.chunksOf("/other/sub/draft")[0], s.chunksOf("/bucket/object")[0])
		s.store("/bucket/object", []byte("whole"))
		s.scrub(2)

		version := "(version " + first.VersionID + ") /bucket/object"
		want := []string{"/.snapshot/all", "/other/.snapshot/moved", "/team/.snapshot/tuesday"}
		for _, stage := range []string{"while the file exists", "after it is deleted"} {
			report, err := admin.New(s.near).Fsck(t.Context())
			s.must(err)
			if foreseen := s.restored(1, vault, "dfs:/", "--mend-only", "--dry-run"); !slices.Equal(foreseen.DamagedSnapshots, want) {
				t.Errorf("%s, the dry run says %+v", stage, foreseen)
			}
			result := s.restored(1, vault, "dfs:/", "--mend-only")
			if !slices.Equal(report.DamagedSnapshots, want) || !slices.Equal(report.DamagedVersions, []string{version}) {
				t.Errorf("%s, fsck names %q and %q", stage, report.DamagedSnapshots, report.DamagedVersions)
			}
			if !slices.Equal(result.DamagedSnapshots, want) || !slices.Contains(damagedPaths(result), version) {
				t.Errorf("%s, the run says %+v", stage, result)
			}
			s.dfs(0, "", "rm", "-f", "--permanent", "/other/sub/draft")
		}
		s.dfs(1, "  /team/.snapshot/tuesday\n", "fsck")
		s.dfs(1, `the snapshot "/team/.snapshot/tuesday" is still damaged`, "offsite", "restore", vault, "dfs:/", "--mend-only")
		for _, snapshot := range want {
			dir, name, _ := strings.Cut(snapshot, ".snapshot/")
			s.dfs(0, "", "snapshot", "rm", dir, name)
		}
		s.dfs(0, "", "versions", "rm", "/bucket/object", first.VersionID, "--permanent")
		s.awaitHealthy()
	})
}

// The archive is like one of 0.10.0, so the images can only be rewritten. The other file gets its chunk back.
func TestARewriteNamesTheSnapshotsAndVersionsThatItLeavesDamaged(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSiteOf(t, 3)
		vault, files := t.TempDir(), make(map[string][]byte)
		s.dfs(0, "", "mkdir", "/vm", "/bucket", "/plain", "/whole")
		var victims []admin.Chunk
		for i, name := range []string{"/vm/image", "/bucket/image", "/plain/image", "/whole/file"} {
			files[name] = s.store(name, inproc.Content(mendChunk, uint64(i)))
			victims = append(victims, s.chunksOf(name)[0])
			if name != "/whole/file" {
				files[name] = s.overwrite(name, files[name], 1000, "an edit")
			}
		}
		s.dfs(0, "", "versions", "enable", "/bucket")
		s.dfs(0, "", "snapshot", "create", "/vm", "monday")
		s.dfs(0, "", "snapshot", "create", "/whole", "monday")
		s.dfs(0, "restore point", "offsite", "run", "/", vault)
		s.dropUnused(vault)
		s.destroy(victims...)
		s.scrub(4)

		s.dfs(1, `the snapshot "/vm/.snapshot/monday" would stay damaged`, "offsite", "restore", vault, "dfs:/", "--mend-only", "--dry-run")
		for _, dryRun := range []string{"--dry-run=true", "--dry-run=false"} {
			result := s.restored(1, vault, "dfs:/", "--mend-only", dryRun)
			if len(result.Mended) != 4 || !slices.Equal(result.DamagedSnapshots, []string{"/vm/.snapshot/monday"}) ||
				!slices.Equal(damagedPaths(result), []string{"(snapshot) /vm/image", "(version null) /bucket/image"}) {
				t.Errorf("%s: %+v", dryRun, result)
			}
		}
		s.expectAll(files)
		s.dfs(0, "", "snapshot", "rm", "/vm", "monday")
		s.dfs(0, "", "versions", "rm", "/bucket/image", "null", "--permanent")
		s.awaitHealthy()
	})
}

func TestADatabaseInUseIsRepairedOrItsWriterIsToldToStop(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSiteOf(t, 3)
		vault := t.TempDir()
		s.overwrite("/table", s.store("/table", inproc.Content(2*mendChunk, 1)), 1000, "before the run")
		s.dfs(0, "restore point", "offsite", "run", "/", vault)
		entry, err := s.near.Stat(t.Context(), "/table")
		s.must(err)
		draft, err := s.near.EditShared(t.Context(), entry, nil, client.NewScratch(t.TempDir(), 1<<20, 1))
		s.must(err)
		defer draft.Close()
		overwrite := func(n int) error {
			_, err := draft.WriteAt(fmt.Append(nil, n), mendChunk+10)
			return err
		}
		// This change waits for no disk, so its commits are certain to come while the repair waits for one.
		grow := func(int) error { return draft.Grow(draft.Size() + 1) }
		whileWriting := func(change func(int) error, code int, words string) {
			s.destroy(s.chunksOf("/table")[0])
			s.scrub(1)
			for _, node := range []dfs.NodeID{"dn1", "dn2", "dn3"} {
				s.cluster.SlowDisk(node, 100*time.Millisecond) // so that commits come between the steps of the run
			}
			ctx, stop := context.WithCancel(t.Context())
			var writer sync.WaitGroup
			defer writer.Wait()
			defer stop()
			writer.Go(func() {
				for n := 0; dfs.Sleep(ctx, 20*time.Millisecond) == nil; n++ {
					if err := change(n); err != nil {
						t.Error(err)
					}
					if err := draft.Merge(client.Attributes{}); err != nil {
						t.Error(err)
					}
				}
			})
			s.dfs(code, words, "offsite", "restore", vault, "dfs:/", "--mend-only")
		}
		whileWriting(overwrite, 0, "1 files mended")
		s.awaitHealthy()
		s.dropUnused(vault)
		whileWriting(grow, 1, "stop its writer")
		s.dfs(0, "1 files mended", "offsite", "restore", vault, "dfs:/", "--mend-only")
	})
}
