package opstest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
	"github.com/dfs-go/dfs-go/offsite/target"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const mendChunk = 128 << 10

// store writes a file in chunks of mendChunk, and returns its content.
func (s *sites) store(name string, data []byte) []byte {
	s.Helper()
	_, err := s.near.Upload(s.Context(), name, bytes.NewReader(data), client.UploadOptions{ChunkSize: mendChunk, Overwrite: true})
	s.must(err)
	return data
}

// overwrite edits a file in place, as a mount does, and returns its new content.
func (s *sites) overwrite(name string, old []byte, offset int, text string) []byte {
	s.Helper()
	entry, err := s.near.Stat(s.Context(), name)
	s.must(err)
	draft, err := s.near.EditShared(s.Context(), entry, nil, client.NewScratch(s.TempDir(), 1<<20, 1))
	s.must(err)
	defer draft.Close()
	_, err = draft.WriteAt([]byte(text), int64(offset))
	s.must(err)
	s.must(draft.Merge(client.Attributes{}))
	return slices.Concat(old[:offset], []byte(text), old[offset+len(text):])
}

func (s *sites) chunksOf(name string) (chunks []admin.Chunk) {
	s.Helper()
	s.must(admin.New(s.near).Locate(s.Context(), name, admin.Current, func(c admin.Chunk) error {
		chunks = append(chunks, c)
		return nil
	}))
	return chunks
}

// destroy ruins the first block of all replicas. Nobody knows of that yet.
func (s *sites) destroy(chunks ...admin.Chunk) {
	for _, chunk := range chunks {
		for _, replica := range chunk.Replicas {
			inproc.Flip(s.T, replica.File, replica.Offset)
		}
	}
}

// scrub has the cluster find that so many chunks are lost.
func (s *sites) scrub(missing int64) {
	s.Helper()
	scrub, err := admin.New(s.near).ScrubNodes(s.Context())
	s.must(err)
	_, err = scrub.Wait(s.Context(), func(admin.ScrubReport) {})
	s.must(err)
	s.awaitFsck(fmt.Sprint(missing, " chunks are missing"), func(r admin.Report) bool { return r.Missing == missing })
}

func (s *sites) awaitFsck(what string, holds func(admin.Report) bool) {
	s.Helper()
	virtual.Eventually(s.T, what, func() bool {
		time.Sleep(200 * time.Millisecond)
		report, err := admin.New(s.near).Fsck(s.Context())
		return err == nil && holds(report)
	})
}

func (s *sites) awaitHealthy() {
	s.Helper()
	s.awaitFsck("all is healthy", func(r admin.Report) bool { return r.Healthy })
}

// restored runs 'dfs offsite restore'.
func (s *sites) restored(code int, args ...string) (result offsite.Restored) {
	s.Helper()
	s.must(json.Unmarshal([]byte(s.dfs(code, "", append([]string{"--json", "offsite", "restore"}, args...)...)), &result))
	return result
}

// names describes all that is in a directory, but reads no file.
func (s *sites) names(dir string) string {
	var text strings.Builder
	for e, err := range s.near.Walk(s.Context(), dir, client.WalkOptions{}) {
		s.must(err)
		fmt.Fprintln(&text, e.Name, e.Inode, e.Version, e.Size, e.Links, e.MTime, maps.Collect(e.Attributes.All()))
	}
	return text.String()
}

func (s *sites) expectAll(files map[string][]byte) {
	s.Helper()
	for name, data := range files {
		inproc.Expect(s.T, s.near, name, data)
	}
}

func damagedPaths(result offsite.Restored) (paths []string) {
	for _, file := range result.Damaged {
		paths = append(paths, file.Path)
	}
	return paths
}

func TestMendingMakesAllWholeThatSharesAChunkAndChangesNothingElse(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSiteOf(t, 3)
		vault, files := filepath.Join(t.TempDir(), "my vault"), make(map[string][]byte)
		s.dfs(0, "", "mkdir", "-p", "/d/zstd", "/d/locked")
		s.dfs(0, "", "policy", "set", "/d/zstd", "--compression", "zstd", "--dedup", "on")
		locked := s.near.Bucket("/d/locked")
		s.must(locked.SetVersioning(t.Context(), true))
		s.must(locked.SetObjectLock(t.Context(), client.DefaultRetention{Mode: client.Compliance, Days: 30}))
		for i, name := range []string{"linked", "moved", "former", "edited", "deleted", "appended", "locked/object"} {
			files["/d/"+name] = s.store("/d/"+name, inproc.Content(2*mendChunk, uint64(i)))
		}
		files["/d/small"] = s.store("/d/small", []byte("packed into a segment"))
		files["/d/zstd/text"] = s.store("/d/zstd/text", []byte(strings.Repeat("some text, ", 20_000)))
		files["/d/large"] = inproc.Content(40<<20, 20) // no request to a NameNode could carry it
		_, err := s.near.Upload(t.Context(), "/d/large", bytes.NewReader(files["/d/large"]), client.UploadOptions{ChunkSize: dfs.MaxChunkSize, Replication: new(1)})
		s.must(err)
		s.dfs(0, "", "ln", "/d/linked", "/d/link")
		s.dfs(0, "", "snapshot", "create", "/d", "monday")
		s.dfs(0, "restore point", "offsite", "run", "/d", vault)
		var victims []admin.Chunk
		for _, name := range []string{"linked", "moved", "former", "appended", "locked/object", "small", "zstd/text", "large"} {
			victims = append(victims, s.chunksOf("/d/" + name)[0])
		}
		old, err := locked.Stat(t.Context(), "object", "")
		s.must(err)
		for name, data := range maps.Clone(files) {
			files["/d/.snapshot/monday"+name[2:]] = data
		}
		delete(files, "/d/.snapshot/monday/large")

		files["/d/former"] = s.store("/d/former", []byte("only the first point has its predecessor"))
		files["/d/locked/object"] = s.store("/d/locked/object", []byte("a later version"))
		s.dfs(0, "restore point", "offsite", "run", "/d", vault)
		files["/d/edited"] = s.store("/d/edited", []byte("the work of today"))
		_, err = s.near.Append(t.Context(), "/d/appended", bytes.NewReader(inproc.Content(mendChunk, 30)), client.UploadOptions{})
		s.must(err)
		files["/d/appended"] = slices.Concat(files["/d/appended"], inproc.Content(mendChunk, 30))
		s.dfs(0, "", "rm", "--permanent", "/d/deleted")
		s.dfs(0, "", "mv", "/d/moved", "/elsewhere")
		files["/elsewhere"] = files["/d/moved"]
		files["/d/link"] = files["/d/linked"]
		delete(files, "/d/moved")
		delete(files, "/d/deleted")
		s.store("/d/new", inproc.Content(mendChunk, 40))
		s.destroy(append(victims, s.chunksOf("/d/new")...)...)
		s.scrub(9)
		before := s.names("/")

		virtual.Eventually(t, "the status gives the command", func() bool {
			status, err := admin.New(s.near).Status(t.Context())
			return err == nil && strings.Contains(fmt.Sprint(status.Findings), "`dfs offsite restore '"+vault+"' dfs:/d --mend-only`")
		})
		t.Setenv("DFS_KEY", inproc.NewKey(t, s.near, "writer", "write:/"))
		s.dfs(1, "only an admin", "offsite", "restore", vault, "dfs:/d", "--mend-only")
		t.Setenv("DFS_KEY", s.secret)
		s.dfs(2, "does not go with --force", "offsite", "restore", vault, "dfs:/d", "--mend-only", "--force")
		s.dfs(2, "needs a DST in the cluster", "offsite", "restore", vault, t.TempDir(), "--mend-only")
		foreseen := s.restored(1, vault, "dfs:/d", "--mend-only", "--dry-run")
		s.dfs(0, "would rewrite linked", "offsite", "restore", vault, "dfs:/d", "--dry-run", "--force")
		s.scrub(9)
		result := s.restored(1, vault, "dfs:/d", "--mend-only")
		if !slices.Equal(damagedPaths(result), []string{"/d/new"}) || !slices.Contains(result.Mended, "/elsewhere") || !slices.Contains(result.Mended, "(snapshot) /d/former") {
			t.Errorf("%+v", result)
		}
		if !slices.Equal(foreseen.Mended, result.Mended) || !slices.Equal(foreseen.Damaged, result.Damaged) {
			t.Errorf("the dry run has said %+v, and the run %+v", foreseen, result)
		}
		if after := s.names("/"); after != before {
			t.Errorf("there was\n%sand now there is\n%s", before, after)
		}
		s.expectAll(files)
		file, _, err := locked.Open(t.Context(), "object", old.VersionID)
		s.must(err)
		defer file.Close()
		var got bytes.Buffer
		if _, err := file.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), files["/d/.snapshot/monday/locked/object"]) {
			t.Errorf("the locked version has other bytes: %v", err)
		}
		s.dfs(0, "", "rm", "--permanent", "/d/new")
		s.awaitHealthy()
		s.dfs(0, "0 files mended, 0 still damaged", "offsite", "restore", vault, "dfs:/d", "--mend-only")
	})
}

// dropUnused replaces all points by the newest one as 0.10.0 wrote it: with only the used parts of chunks.
func (s *sites) dropUnused(vault string) {
	ctx, a := s.Context(), archive.Archive{Store: target.Local{Dir: vault}}
	points, err := a.List(ctx, archive.Points)
	s.must(err)
	pages, err := a.List(ctx, archive.Pages)
	s.must(err)
	point, err := a.ReadPoint(ctx, points.Sorted()[len(points)-1])
	s.must(err)
	writer := a.NewPageWriter(ctx, nil)
	for page, err := range a.ReadPages(ctx, pages, point.Pages) {
		s.must(err)
		for _, e := range page.Entries {
			e.Unused = nil
			s.must(writer.Add(&e))
		}
	}
	point.Pages, err = writer.Close(nil)
	s.must(err)
	point.Previous = point.ID
	s.must(a.PutPoint(ctx, point))
	for _, o := range points {
		s.must(a.Store.Delete(ctx, o))
	}
}

func TestAFileIsMendedThoughTheArchiveLacksItsChunk(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSiteOf(t, 3, inproc.OnNameNodes(func(config *namenode.Config) { config.CompactIdle = 30 * time.Second }))
		vault, files := t.TempDir(), make(map[string][]byte)
		s.dfs(0, "", "mkdir", "/d")
		for i := range 40 {
			line := inproc.Content(500, uint64(i))
			_, err := s.near.Append(t.Context(), "/d/log", bytes.NewReader(line), client.UploadOptions{})
			s.must(err)
			files["/d/log"] = append(files["/d/log"], line...)
		}
		s.dfs(0, "restore point", "offsite", "run", "/d", vault)
		archived := s.chunksOf("/d/log")
		virtual.Eventually(t, "the log is compacted", func() bool {
			time.Sleep(time.Second)
			return s.chunksOf("/d/log")[0].ID != archived[0].ID
		})
		files["/d/database"] = s.overwrite("/d/database", s.store("/d/database", inproc.Content(2*mendChunk, 1)), 1000, "before the run")
		s.dfs(0, "", "ln", "/d/database", "/d/link")
		s.dfs(0, "", "attr", "set", "/d/database", "content-type", "application/x-table")
		s.dfs(0, "", "snapshot", "create", "/d", "monday")
		s.dfs(0, "restore point", "offsite", "run", "/d", vault)
		s.dropUnused(vault)
		whole := s.chunksOf("/d/database")[0]
		files["/d/database"] = s.overwrite("/d/database", files["/d/database"], 5000, "after the run")
		files["/d/link"] = files["/d/database"]
		s.dfs(0, "", "attr", "set", "/d/database", "content-type", "application/x-table")
		before, err := s.near.Stat(t.Context(), "/d/database")
		s.must(err)
		s.destroy(whole, s.chunksOf("/d/log")[0])
		s.scrub(2)

		foreseen := s.restored(1, vault, "dfs:/d", "--mend-only", "--dry-run")
		result := s.restored(1, vault, "dfs:/d", "--mend-only")
		if !slices.Equal(result.Mended, []string{"/d/database", "/d/link", "/d/log"}) || !slices.Equal(damagedPaths(result), []string{"(snapshot) /d/database", "(snapshot) /d/link"}) {
			t.Errorf("%+v", result)
		}
		if !slices.Equal(foreseen.Mended, result.Mended) || !slices.Equal(foreseen.Damaged, result.Damaged) {
			t.Errorf("the dry run has said %+v, and the run %+v", foreseen, result)
		}
		s.expectAll(files)
		after, err := s.near.Stat(t.Context(), "/d/database")
		s.must(err)
		if kind, _ := after.Attributes.Get("content-type"); kind != "application/x-table" || after.Inode != before.Inode || !after.MTime.Equal(before.MTime) || after.Links != 2 {
			t.Errorf("it was %+v, and is %+v", before, after)
		}
		s.dfs(0, "", "snapshot", "rm", "/d", "monday")
		s.awaitHealthy()
	})
}

func TestAPlainRestoreMendsAndGoesOn(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		vault, files := t.TempDir(), make(map[string][]byte)
		s.dfs(0, "", "mkdir", "/d")
		s.store("/d/a-without-its-pack", inproc.Content(mendChunk, 9))
		s.dfs(0, "restore point", "offsite", "run", "/d", vault)
		packs, err := filepath.Glob(vault + "/packs/*")
		s.must(err)
		for i, name := range []string{"known", "unnoticed", "deleted"} {
			files["/d/"+name] = s.store("/d/"+name, inproc.Content(2*mendChunk, uint64(i)))
		}
		s.dfs(0, "restore point", "offsite", "run", "/d", vault)
		s.must(os.RemoveAll(packs[0]))
		s.dfs(0, "", "snapshot", "create", "/d", "monday")
		files["/d/.snapshot/monday/unnoticed"] = files["/d/unnoticed"]
		s.dfs(0, "", "rm", "/d/deleted")
		s.destroy(s.chunksOf("/d/a-without-its-pack")[0], s.chunksOf("/d/known")[1])
		s.scrub(2)
		s.destroy(s.chunksOf("/d/unnoticed")[0])

		result := s.restored(1, vault, "dfs:/d")
		if result.Failed != 1 || result.Files != 1 || result.Present != 2 || !slices.Contains(result.Mended, "/d/unnoticed") || !slices.Contains(damagedPaths(result), "/d/a-without-its-pack") {
			t.Errorf("%+v", result)
		}
		s.expectAll(files)

		// A key that is no admin cannot tell which bytes are lost, and replaces none.
		s.destroy(s.chunksOf("/d/known")[0])
		before := s.names("/d")
		t.Setenv("DFS_KEY", inproc.NewKey(t, s.near, "writer", "write:/d"))
		s.dfs(1, "an admin can repair the file with --mend-only", "offsite", "restore", vault, "dfs:/d/known", "--path", "known")
		if after := s.names("/d"); after != before {
			t.Errorf("there was\n%sand now there is\n%s", before, after)
		}
		t.Setenv("DFS_KEY", s.secret)
		s.scrub(2)
		s.dfs(0, "1 files mended", "offsite", "restore", vault, "dfs:/d/known", "--path", "known", "--mend-only")
		inproc.Expect(t, s.near, "/d/known", files["/d/known"])
		s.must(s.near.Remove(t.Context(), "/d/a-without-its-pack"))
	})
}

func TestARestoredSiteAnswersAsBeforeAndIsMendedFromTheOldArchive(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		vault := t.TempDir()
		s.dfs(0, "", "bucket", "create", "plain")
		s.dfs(0, "", "bucket", "create", "versioned", "--versioning")
		page := s.store("/s3/plain/index.html", inproc.Content(2*mendChunk, 1))
		s.store("/s3/versioned/style.css", []byte("old"))
		s.store("/s3/versioned/style.css", []byte("new"))
		s.store("/s3/plain/untyped.html", []byte("as S3 has stored it"))
		s.dfs(0, "", "attr", "set", "/s3/plain/untyped.html", dfs.AttrETag, "0123456789abcdef0123456789abcdef-1")
		headers := func() (all []string) {
			for _, bucket := range []string{"/s3/plain", "/s3/versioned"} {
				for o, err := range s.near.Bucket(bucket).List(t.Context(), client.ListObjectsOptions{Versions: true}) {
					s.must(err)
					o, err = s.near.Bucket(bucket).Stat(t.Context(), o.Key, o.VersionID)
					s.must(err)
					etag, stored := o.Attributes.Get(dfs.AttrETag)
					if !stored {
						etag = dfs.Attributes("").ETag(o.Version)
					}
					all = append(all, fmt.Sprintln(o.Key, etag, o.MTime.UTC(), s3meta.ContentType(o.Key, o.Attributes)))
				}
			}
			return all
		}
		before := headers()
		s.dfs(0, "restore point", "offsite", "run", "/", vault)

		s = nearSite(t)
		s.dfs(0, "3 files would be restored", "offsite", "restore", vault, "dfs:/", "--dry-run")
		if names := s.names("/"); strings.Contains(names, "plain") {
			t.Errorf("a dry run has made %s", names)
		}
		s.dfs(0, "0 failed", "offsite", "restore", vault, "dfs:/")
		if after := headers(); !slices.Equal(after, before) || !strings.Contains(after[0], "text/html") || !strings.Contains(after[1], s3meta.DefaultType) {
			t.Errorf("there was\n%sand now there is\n%s", before, after)
		}
		s.destroy(s.chunksOf("/s3/plain/index.html")[1])
		s.scrub(1)
		s.dfs(0, "1 files mended", "offsite", "restore", vault, "dfs:/", "--mend-only")
		inproc.Expect(t, s.near, "/s3/plain/index.html", page)
	})
}

func TestMendedShardsBringBackTheRestOfTheirStripe(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSiteOf(t, 3)
		vault, files := t.TempDir(), make(map[string][]byte)
		s.dfs(0, "", "mkdir", "/d")
		files["/d/archived"] = s.store("/d/archived", inproc.Content(mendChunk, 1))
		s.dfs(0, "restore point", "offsite", "run", "/d", vault)
		files["/d/later"] = s.store("/d/later", inproc.Content(mendChunk, 2))
		s.dfs(0, "", "policy", "set", "/d", "--redundancy", "2+1", "--encode-after", "0s", "--allow-weaker")
		s.dfs(0, "", "policy", "wait", "/d")
		s.destroy(s.chunksOf("/d")...)
		s.scrub(2)
		s.dfs(0, "2 files would be mended, 0 still damaged", "offsite", "restore", vault, "dfs:/d", "--mend-only", "--dry-run")
		s.dfs(0, "2 files mended, 0 still damaged", "offsite", "restore", vault, "dfs:/d", "--mend-only")
		s.expectAll(files)
		s.awaitHealthy()
	})
}

func (s *sites) trashed() (paths []string) {
	for item, err := range s.near.Trash(s.Context(), "/", true) {
		s.must(err)
		paths = append(paths, item.Path)
	}
	slices.Sort(paths)
	return paths
}

func TestWhatAForcedRestoreReplacesGoesToTheTrash(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		vault := t.TempDir()
		s.makeTree()
		s.dfs(0, "", "mkdir", "/data/versioned")
		s.dfs(0, "", "versions", "enable", "/data/versioned")
		s.store("/data/versioned/f", []byte("first"))
		s.store("/data/tagged", []byte("same bytes"))
		s.store("/data/edited", []byte("yesterday"))
		s.must(s.near.Truncate(t.Context(), "/data/sub/large", 3_000_000)) // which leaves a hole
		s.dfs(0, "restore point", "offsite", "run", "/data", vault)
		s.dfs(0, "0 failed", "offsite", "restore", vault, "dfs:/data", "--force")
		if paths := s.trashed(); len(paths) > 0 {
			t.Errorf("nothing was lost with %q", paths)
		}
		large := new(bytes.Buffer)
		_, err := s.near.Download(t.Context(), "/data/sub/large", large, client.DownloadOptions{})
		s.must(err)

		s.store("/data/edited", []byte("today"))
		s.store("/data/versioned/f", []byte("second"))
		s.dfs(0, "", "attr", "set", "/data/tagged", "color", "red")
		s.dfs(0, "", "ln", "-sf", "other", "/data/link")
		s.must(s.near.Truncate(t.Context(), "/data/sub/large", 5))
		_, err = s.near.Bucket("/data/bucket").Put(t.Context(), "b//c", strings.NewReader("today"), client.PutObjectOptions{Overwrite: true})
		s.must(err)
		before := s.names("/data")
		s.dfs(0, "would replace edited", "offsite", "restore", vault, "dfs:/data", "--force", "--dry-run")
		s.dfs(1, `"edited" is not restored`, "offsite", "restore", vault, "dfs:/data", "--dry-run")
		s.dfs(1, "a directory is in its place", "offsite", "restore", vault, "dfs:/data", "--path", "edited", "--force", "--dry-run")
		if after := s.names("/data"); after != before {
			t.Errorf("a dry run has changed\n%sto\n%s", before, after)
		}
		s.dfs(0, "0 failed", "offsite", "restore", vault, "dfs:/data", "--force")
		paths := s.trashed()
		if len(paths) != 6 || !strings.Contains(paths[0], dfs.AliasPrefix) || !slices.Equal(paths[1:], []string{"/data/edited", "/data/link", "/data/sub/large", "/data/sub/same", "/data/tagged"}) {
			t.Errorf("the trash has %q", paths)
		}
		if same, err := s.near.Stat(t.Context(), "/data/sub/same"); err != nil || same.Links != 2 || same.Holes == 0 {
			t.Errorf("the hard link is %+v: %v", same, err)
		}
		inproc.Expect(t, s.near, "/data/sub/same", large.Bytes())
		s.dfs(0, "", "mv", "/data/edited", "/data/restored")
		s.dfs(0, "", "trash", "restore", "/data/edited")
		s.expectAll(map[string][]byte{"/data/edited": []byte("today"), "/data/restored": []byte("yesterday"), "/data/versioned/f": []byte("first")})

		// A part of a versioned bucket gets one more version, and no staged name.
		s.store("/data/versioned/f", []byte("third"))
		s.dfs(0, "0 failed", "offsite", "restore", vault, "dfs:/data/versioned/f", "--path", "versioned/f", "--force")
		if versions := s.dfs(0, "", "versions", "ls", "/data/versioned"); strings.Contains(versions, "dfs-restore") {
			t.Errorf("the versions are\n%s", versions)
		}
	})
}

func TestTheTrashMakesNoForcedRestoreFailUnderAQuota(t *testing.T) {
	const size = 100_000
	for name, quota := range map[string]client.Quota{
		"no spare byte":     {Bytes: 5 * size},
		"room for two":      {Bytes: 7 * size},
		"room for all":      {Bytes: 9 * size},
		"one spare name":    {Files: 6},
		"no name, no bytes": {Bytes: 5 * size, Files: 5},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				s := nearSite(t)
				vault, files := t.TempDir(), make(map[string][]byte)
				s.dfs(0, "", "mkdir", "/d")
				for i := range 5 {
					name := fmt.Sprint("/d/f", i)
					files[name] = s.store(name, inproc.Content(size, uint64(i)))
				}
				s.must(s.near.SetQuota(t.Context(), "/d", quota))
				s.dfs(0, "restore point", "offsite", "run", "/d", vault)
				for night := range 3 {
					for i := range 4 {
						s.store(fmt.Sprint("/d/f", i), inproc.Content(size, uint64(10+night)))
					}
					s.dfs(0, "", "rm", "--permanent", "/d/f4")
					foreseen := s.restored(0, vault, "dfs:/d", "--force", "--dry-run")
					result := s.restored(0, vault, "dfs:/d", "--force")
					if result.Files != 5 || len(foreseen.SkippedTrash)+len(result.SkippedTrash) > 0 {
						t.Errorf("night %d: the dry run has said %+v, and the run %+v", night, foreseen, result)
					}
					s.expectAll(files)
					if paths := s.trashed(); len(paths) != 4*(night+1) || strings.Contains(s.names("/d"), "dfs-restore") {
						t.Fatalf("night %d: the trash has %q, and the directory\n%s", night, paths, s.names("/d"))
					}
				}
			})
		})
	}
}

func TestAFileThatAKeyMayNotMoveToTheTrashIsNamedFirst(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		vault := t.TempDir()
		s.dfs(0, "", "bucket", "create", "web")
		archived := s.store("/s3/web/page", []byte("yesterday"))
		s.dfs(0, "restore point", "offsite", "run", "/s3/web", vault)
		s.store("/s3/web/page", []byte("today"))
		policy := `{"Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::web/*"}]}`
		s.must(admin.New(s.near).SetBucketAccess(t.Context(), "/s3/web", "policy", policy))
		t.Setenv("DFS_KEY", inproc.NewKey(t, s.near, "writer", "write:/s3/web"))
		restore := []string{"offsite", "restore", vault, "dfs:/s3/web/page", "--path", "page", "--force"}
		s.dfs(0, `"/s3/web/page" would be replaced without the trash: this key may not`, append(restore, "--dry-run")...)
		s.dfs(0, `"/s3/web/page" will be replaced without the trash`, restore...)
		inproc.Expect(t, s.near, "/s3/web/page", archived)
	})
}
