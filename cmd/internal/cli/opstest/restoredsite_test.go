package opstest

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
	"github.com/dfs-go/dfs-go/offsite/site"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (s *sites) setLifecycle(c *client.Client, dir string, rules ...dfs.LifecycleRule) {
	entry, err := c.Stat(s.Context(), dir)
	s.must(err)
	s.must(c.SetAttributes(s.Context(), dir, client.AttributeChange{Set: s.attributes(dfs.AttrLifecycle, s3meta.EncodeLifecycle(entry.Inode, rules))}))
}

func (s *sites) lifecycle(dir string) []dfs.LifecycleRule {
	entry, err := s.near.Stat(s.Context(), dir)
	s.must(err)
	text, _ := entry.Attributes.Get(dfs.AttrLifecycle)
	return dfs.LifecycleOf(entry.Inode, text)
}

func TestARestoredSiteFitsAndSaysWhatItLacks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		ctx, vault, key := t.Context(), t.TempDir(), t.TempDir()+"/key"
		const chunk = 128 << 10
		content := inproc.Content(4*chunk, 1)
		s.must(s.near.MkdirAll(ctx, "/s3/b"))
		bucket := s.near.Bucket("/s3/b")
		s.must(bucket.SetVersioning(ctx, true))
		_, err := s.near.Upload(ctx, "/s3/b/log", bytes.NewReader(content), client.UploadOptions{ChunkSize: chunk})
		s.must(err)
		for i := range 3 {
			more := inproc.Content(chunk, uint64(2+i))
			_, err := s.near.Append(ctx, "/s3/b/log", bytes.NewReader(more), client.UploadOptions{})
			s.must(err)
			content = append(content, more...)
		}
		s.dfs(0, "", "cp", "/s3/b/log", "/copy")
		s.dfs(0, "", "mv", "/s3/b/log", "/s3/b/moved")
		s.dfs(0, "", "admin", "key", "new", dfs.SFTPHostKey)
		s.dfs(0, "", "offsite", "keygen", key)
		s.dfs(0, "", "admin", "config", "set", "trash-expiry", "30d")
		s.dfs(0, "", "admin", "config", "set", "backup-keep", "48")
		s.dfs(0, "restore point", "offsite", "run", "/", vault, "--encryption-key", key, "--with-keys")

		s = nearSite(t)
		s.dfs(0, "", "admin", "key", "new", dfs.SFTPHostKey)
		s.dfs(0, "", "admin", "config", "set", "backup-keep", "12")
		s.dfs(0, "are valid again", "offsite", "restore", vault, "dfs:/", "--encryption-key", key)
		s.dfs(0, "SFTP clients will report a changed key", "offsite", "restore", vault, "dfs:/", "--encryption-key", key)
		s.dfs(0, "30d", "admin", "config", "get", "trash-expiry")
		s.dfs(0, "12", "admin", "config", "get", "backup-keep")
		if policy, err := s.near.Policy(ctx, "/"); err != nil || policy.Bytes != int64(len(content)) {
			t.Errorf("%d bytes and their versions take %d, %v", len(content), policy.Bytes, err)
		}
		var sizes []int64
		for o, err := range s.near.Bucket("/s3/b").List(ctx, client.ListObjectsOptions{Versions: true}) {
			if s.must(err); o.DeleteMarker {
				continue
			}
			file, _, err := s.near.Bucket("/s3/b").Open(ctx, o.Key, o.VersionID)
			s.must(err)
			var got bytes.Buffer
			_, err = file.WriteTo(&got)
			s.must(err)
			s.must(file.Close())
			if sizes = append(sizes, o.Size/chunk); !bytes.Equal(got.Bytes(), content[:o.Size]) {
				t.Errorf("version %s of %s has other bytes", o.VersionID, o.Key)
			}
		}
		if !slices.Equal(sizes, []int64{7, 6, 5, 4, 7}) {
			t.Errorf("the versions have %v chunks", sizes)
		}

		lacksCopy := func() bool {
			status, err := admin.New(s.near).Status(ctx)
			s.must(err)
			return status.Has(health.NoOffsite)
		}
		if !lacksCopy() {
			t.Error("the status does not say that the site has no off-site copy")
		}
		if s.dfs(0, "restore point", "offsite", "run", "/", t.TempDir()); lacksCopy() {
			t.Error("the status still says so after a run")
		}
	})
}

func TestNoRestoreOrImportBringsARuleThatDeletesMore(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		ctx, vault := t.Context(), t.TempDir()
		rule := dfs.LifecycleRule{ID: "r", Days: 20, UploadDays: 7}
		for _, dir := range []string{"/data/above/versioned", "/data/plain"} {
			inproc.Put(t, s.near, dir+"/f", []byte("f"))
		}
		s.must(s.near.Bucket("/data/above/versioned").SetVersioning(ctx, true))
		s.setLifecycle(s.near, "/data/above", rule)
		s.setLifecycle(s.near, "/data/plain", rule)
		s.dfs(0, "restore point", "offsite", "run", "/data", vault)
		s.dfs(0, "rules of /trial/above are left out", "offsite", "restore", vault, "dfs:/trial", "--files-only")
		s.dfs(0, "", "attr", "rm", "/data/plain", dfs.AttrLifecycle)
		s.dfs(0, "removed since the point", "offsite", "restore", vault, "dfs:/data")

		requests := s.farKey("importer", "own:/s3")
		for _, target := range []string{"/source", "/source/k"} {
			if response := requests.Do(ctx, "PUT", target, nil); !strings.HasPrefix(response.Result(), "200") {
				t.Fatal(response)
			}
		}
		s.must(s.far.Operator.Bucket("/s3/source").SetVersioning(ctx, true))
		s.setLifecycle(s.far.Operator, "/s3/source", rule)
		s.dfs(0, "would delete for good", "import", "s3://source", "/current", "--current-only")
		s.dfs(0, "", "import", "s3://source", "/all")
		for dir, want := range map[string][]dfs.LifecycleRule{
			"/trial/above": nil, "/trial/plain": {rule}, "/data/plain": nil, "/current": {{ID: "r", UploadDays: 7}}, "/all": {rule},
		} {
			if got := s.lifecycle(dir); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s has the rules %+v", dir, got)
			}
		}
	})
}

// The lines are far smaller than a chunk, so the versions part ways within what would be one.
func TestRestoredVersionsOfALogShareTheirChunks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := nearSite(t)
		ctx, vault := t.Context(), t.TempDir()
		s.must(s.near.MkdirAll(ctx, "/s3/b"))
		s.must(s.near.Bucket("/s3/b").SetVersioning(ctx, true))
		s.dfs(0, "", "policy", "set", "/s3/b", "--encode-after", "1h", "--redundancy", "2")
		content := inproc.Content(200<<10, 1)
		_, err := s.near.Upload(ctx, "/s3/b/log", bytes.NewReader(content), client.UploadOptions{})
		s.must(err)
		const lines, lineSize = 8, 1000
		for i := range lines {
			line := inproc.Content(lineSize, uint64(2+i))
			_, err := s.near.Append(ctx, "/s3/b/log", bytes.NewReader(line), client.UploadOptions{})
			s.must(err)
			content = append(content, line...)
		}
		s.dfs(0, "restore point", "offsite", "run", "/", vault)

		s = nearSite(t)
		s.dfs(0, "", "offsite", "restore", vault, "dfs:/")
		s.dfs(0, "1h0m0s (from /s3/b)", "policy", "show", "/s3/b")
		if policy, err := s.near.Policy(ctx, "/"); err != nil || policy.Bytes > int64(len(content)+lines*lineSize) {
			t.Errorf("%d bytes and their versions take %d, %v", len(content), policy.Bytes, err)
		}
		versions := 0
		for o, err := range s.near.Bucket("/s3/b").List(ctx, client.ListObjectsOptions{Versions: true}) {
			s.must(err)
			file, _, err := s.near.Bucket("/s3/b").Open(ctx, o.Key, o.VersionID)
			s.must(err)
			var got bytes.Buffer
			_, err = file.WriteTo(&got)
			s.must(err)
			s.must(file.Close())
			if !bytes.Equal(got.Bytes(), content[:len(content)-versions*lineSize]) {
				t.Errorf("version %s has other bytes", o.VersionID)
			}
			versions++
		}
		if versions != lines+1 {
			t.Errorf("%d versions are back", versions)
		}
	})
}

func TestRestoredVersionsOfOneKeyShareLogEntries(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const count = 300
		s := nearSite(t)
		ctx, vault := t.Context(), t.TempDir()
		s.must(s.near.MkdirAll(ctx, "/s3/b"))
		s.must(s.near.Bucket("/s3/b").SetVersioning(ctx, true))
		for range count {
			_, err := s.near.Bucket("/s3/b").Put(ctx, "key", strings.NewReader(""), client.PutObjectOptions{Overwrite: true})
			s.must(err)
		}
		_, err := s.near.Bucket("/s3/b").Delete(ctx, "key", client.DeleteObjectOptions{})
		s.must(err)
		versions := func() (all []string) {
			for o, err := range s.near.Bucket("/s3/b").List(ctx, client.ListObjectsOptions{Versions: true}) {
				s.must(err)
				all = append(all, fmt.Sprint(o.VersionID, o.Latest, o.DeleteMarker))
			}
			return all
		}
		want := versions()
		s.dfs(0, "restore point", "offsite", "run", "/", vault)

		s = nearSite(t)
		s.cluster.SlowDisk("nn1", 5*time.Millisecond)
		before, err := admin.New(s.near).Leader(ctx)
		s.must(err)
		s.dfs(0, "", "offsite", "restore", vault, "dfs:/")
		after, err := admin.New(s.near).Leader(ctx)
		s.must(err)
		if entries := after.AppliedIndex - before.AppliedIndex; entries > count/5 {
			t.Errorf("%d versions take %d log entries", count, entries)
		}
		if got := versions(); !slices.Equal(got, want) {
			t.Errorf("the versions are %v, want %v", got, want)
		}
	})
}

// A user may do this, and so does the restore: an object moves to an alias when a key below it arrives.
func TestRestoreOutlivesTheFileWhoseChunksItWouldShare(t *testing.T) {
	changes := map[string]func(*sites) error{
		"moved to an alias": func(s *sites) error {
			_, err := s.near.Bucket("/data").Put(s.Context(), "donor//below", strings.NewReader("x"), client.PutObjectOptions{})
			return err
		},
		"deleted": func(s *sites) error {
			return s.near.Delete(s.Context(), "/data/donor", client.DeleteOptions{})
		},
		"appended to": func(s *sites) error {
			_, err := s.near.Append(s.Context(), "/data/donor", strings.NewReader("x"), client.UploadOptions{})
			return err
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				const half = 100_000
				s := nearSite(t)
				content := inproc.Content(2*half, 1)
				read := func(ranges []archive.Range) offsite.Content {
					return func(yield func(offsite.Range, error) bool) {
						for _, r := range ranges {
							if !yield(offsite.Range{At: r.At, Data: content[r.At : r.At+r.Size]}, nil) {
								return
							}
						}
					}
				}
				ranges := []archive.Range{{Size: half}, {At: half, Size: half}}
				written := time.Now().UTC()
				donor := &archive.Entry{Path: "donor", Type: archive.File, Size: half, MTime: written, Content: ranges[:1]}
				longer := &archive.Entry{Path: "longer", Type: archive.File, Size: 2 * half, MTime: written, Content: ranges}

				to := &site.Destination{Client: s.near, Path: "/data", Warn: func(message string) { t.Error(message) }}
				s.must(to.Start(t.Context(), new(archive.Point), false, func(err error) { t.Error(err) }))
				_, err := to.Begin(t.Context(), &archive.Entry{Type: archive.Directory}, nil)
				s.must(err)
				s.must(to.Write(t.Context(), donor, read(donor.Content), offsite.Keep))

				changeAndRead := func(ranges []archive.Range) offsite.Content {
					if len(ranges) == 1 { // the second half, which is read after the donor was opened
						if err := change(s); err != nil {
							t.Error(err)
						}
					}
					return read(ranges)
				}
				s.must(to.WriteFrom(t.Context(), longer, offsite.Source{Read: changeAndRead, Origins: []offsite.Origin{{Donor: donor}, {}}}, offsite.Keep))
				inproc.Expect(t, s.near, "/data/longer", content)
			})
		})
	}
}

func TestLastModifiedAfterAnOffsiteRestore(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		s, ctx := noSites(t).serve(t), t.Context()
		secret := s.bed.Key("app", "own:/s3")
		app := s.as("app", secret)
		s.put(app, "/plain", "")
		s.put(app, "/versioned", "")
		s.must(s.near.Bucket("/s3/versioned").SetVersioning(ctx, true))
		var objects []string
		for _, bucket := range []string{"/plain/", "/versioned/"} {
			for _, key := range []string{"put", "an//alias", "sparse"} {
				s.put(app, bucket+key, "archived")
				objects = append(objects, bucket+key)
			}
			s.must(s.near.Truncate(ctx, "/s3"+bucket+"sparse", 9000))
		}
		inproc.Put(t, s.near, "/s3/plain/linked", []byte("archived"))
		s.must(s.near.Link(ctx, "/s3/plain/linked", "/s3/plain/link", client.LinkOptions{}))
		objects = append(objects, "/plain/linked", "/plain/link")
		times := func() map[string]time.Time {
			all := make(map[string]time.Time)
			for _, object := range objects {
				at, err := http.ParseTime(app.Do(ctx, http.MethodHead, object, nil).Header.Get("Last-Modified"))
				s.must(err)
				all[object] = at
			}
			time.Sleep(2 * time.Second)
			return all
		}
		archived := times()
		s.dfs(0, "", "offsite", "run", "/", "archive")
		for _, object := range objects {
			s.put(app, object, "later")
		}
		later := times()
		for _, object := range objects {
			app.Do(ctx, http.MethodDelete, object, nil)
		}
		s.dfs(0, "8 files restored", "offsite", "restore", "archive", "dfs:/")
		for object, at := range times() {
			if !at.After(later[object]) {
				t.Errorf("in its own cluster, %s has gone from %s to %s", object, later[object], at)
			}
		}

		s = noSites(t).serve(t)
		app = s.as("app", s.bed.Key("app", "own:/s3"))
		s.dfs(0, "8 files restored", "offsite", "restore", "archive", "dfs:/")
		for object, at := range times() {
			if archived[object].Sub(at).Abs() > time.Second { // the link may be of the second after its file
				t.Errorf("in another cluster, %s is of %s, and was of %s", object, at, archived[object])
			}
		}
	})
}
