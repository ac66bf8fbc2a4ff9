package opstest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
	"github.com/dfs-go/dfs-go/offsite/site"
	"github.com/dfs-go/dfs-go/offsite/target"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// racedDestination calls a function after a restore has examined a file, and before it writes the file.
type racedDestination struct {
	*site.Destination
	beforeWrite func(*archive.Entry)
}

func (d racedDestination) WriteFrom(ctx context.Context, e *archive.Entry, source offsite.Source, how offsite.Replacing) error {
	d.beforeWrite(e)
	return d.Destination.WriteFrom(ctx, e, source, how)
}

func (d racedDestination) Link(ctx context.Context, e *archive.Entry, to string, how offsite.Replacing) error {
	d.beforeWrite(e)
	return d.Destination.Link(ctx, e, to, how)
}

func TestAnEditDuringAForcedRestoreGoesToTheTrash(t *testing.T) {
	const archived, edit = "archived", "a later edit"
	put := func(s *sites, key string) error {
		_, err := s.near.Upload(s.Context(), "/d/"+key, strings.NewReader(edit), client.UploadOptions{Overwrite: true})
		return err
	}
	putObject := func(s *sites, key string) error {
		options := client.PutObjectOptions{Overwrite: true}
		_, err := s.near.Bucket("/d").Put(s.Context(), key, strings.NewReader(edit), options)
		return err
	}
	add := func(s *sites, key string) error {
		_, err := s.near.Append(s.Context(), "/d/"+key, strings.NewReader(edit), client.UploadOptions{})
		return err
	}
	for name, c := range map[string]struct {
		key    string
		change func(s *sites, key string) error
		kept   string
	}{
		"overwritten":   {"plain", put, edit},
		"appended to":   {"plain", add, archived + edit},
		"created":       {"deleted", put, edit},
		"with holes":    {"sparse", put, edit},
		"hard link":     {"second", put, edit},
		"symbolic link": {"link", put, edit},
		"alias":         {"a//b", putObject, edit},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				s, ctx, vault := nearSite(t), t.Context(), t.TempDir()
				s.dfs(0, "", "mkdir", "/d")
				for _, key := range []string{"plain", "deleted", "sparse", "first", "a//b"} {
					_, err := s.near.Bucket("/d").Put(ctx, key, strings.NewReader(archived), client.PutObjectOptions{})
					s.must(err)
				}
				s.must(s.near.Truncate(ctx, "/d/sparse", 3_000_000))
				s.must(s.near.Link(ctx, "/d/first", "/d/second", client.LinkOptions{}))
				s.must(s.near.Symlink(ctx, "plain", "/d/link", client.SymlinkOptions{}))
				s.dfs(0, "restore point", "offsite", "run", "/d", vault)
				s.must(s.near.Remove(ctx, "/d/deleted"))

				change := sync.OnceValue(func() error { return c.change(s, c.key) })
				to := racedDestination{&site.Destination{Client: s.near, Path: "/d", Force: true, Warn: func(message string) { t.Error(message) }}, func(e *archive.Entry) {
					if e.Path == c.key || e.Key != nil && e.Parent()+*e.Key == c.key {
						if err := change(); err != nil {
							t.Error(err)
						}
					}
				}}
				options := offsite.RestoreOptions{Force: true, Failed: func(err error) { t.Error(err) }, Progress: new(offsite.Progress)}
				_, err := offsite.Restore(ctx, &archive.Archive{Store: target.Local{Dir: vault}}, to, options)
				s.must(err)

				s.dfs(0, "7 already there, 0 failed", "offsite", "restore", vault, "dfs:/d", "--dry-run")
				if paths := s.trashed(); len(paths) != 1 || strings.Contains(s.names("/d"), "dfs-restore") {
					t.Fatalf("the trash has %q, and the directory\n%s", paths, s.names("/d"))
				}
				for item, err := range s.near.Trash(ctx, "/", true) {
					s.must(err)
					s.must(s.near.Restore(ctx, item.ID, "/kept"))
				}
				inproc.Expect(t, s.near, "/kept", []byte(c.kept))
			})
		})
	}
}

const editedSize = 100_000

// editedUnderQuota archives four files in /d under one quota in bytes, edits all, and sets another quota.
func editedUnderQuota(t *testing.T, archived, live int64) (s *sites, vault string) {
	s, vault = nearSite(t), t.TempDir()
	storeAll := func(seed int) {
		for i := range 4 {
			s.store(fmt.Sprint("/d/f", i), inproc.Content(editedSize, uint64(seed+i)))
		}
	}
	s.dfs(0, "", "mkdir", "/d")
	storeAll(0)
	s.must(s.near.SetQuota(t.Context(), "/d", client.Quota{Bytes: archived}))
	s.dfs(0, "restore point", "offsite", "run", "/d", vault)
	storeAll(10)
	s.must(s.near.SetQuota(t.Context(), "/d", client.Quota{Bytes: live}))
	return s, vault
}

func TestTheLeftoversOfAKilledRestoreCostNoEdit(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, vault := editedUnderQuota(t, 6*editedSize, 6*editedSize)
		clean := s.restored(0, vault, "dfs:/d", "--force", "--dry-run")
		for _, name := range []string{"/d/f0", "/d/f3"} {
			s.store(offsite.Partial(name), inproc.Content(editedSize, 20))
		}
		before := s.names("/d")
		foreseen := s.restored(0, vault, "dfs:/d", "--force", "--dry-run")
		if after := s.names("/d"); after != before {
			t.Errorf("a dry run has changed\n%sto\n%s", before, after)
		}
		result := s.restored(0, vault, "dfs:/d", "--force")
		if !slices.Equal(foreseen.SkippedTrash, clean.SkippedTrash) || !slices.Equal(result.SkippedTrash, clean.SkippedTrash) {
			t.Errorf("the dry run has said %+v, and the run %+v; without leftovers it was %+v", foreseen, result, clean)
		}
		if paths := s.trashed(); len(paths) != 4 || strings.Contains(s.names("/d"), "dfs-restore") {
			t.Errorf("the trash has %q, and the directory\n%s", paths, s.names("/d"))
		}
	})
}

func TestAForcedRestoreKeepsEditsWhenTheQuotaHasChanged(t *testing.T) {
	const tight, wide = 4 * editedSize, 8 * editedSize
	for name, c := range map[string]struct{ archived, live int64 }{
		"the point raises it": {wide, tight},
		"the point lowers it": {tight, wide},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				s, vault := editedUnderQuota(t, c.archived, c.live)
				expectQuota := func(bytes int64) {
					t.Helper()
					if usage, err := s.near.Usage(t.Context(), "/d"); err != nil || usage.Quota.Bytes != bytes {
						t.Errorf("the quota is %+v, and not %d bytes: %v", usage.Quota, bytes, err)
					}
				}
				if foreseen := s.restored(0, vault, "dfs:/d", "--force", "--dry-run"); len(foreseen.SkippedTrash) > 0 {
					t.Errorf("the dry run gives up %+v", foreseen.SkippedTrash)
				}
				expectQuota(c.live)
				s.dfs(0, "0 failed", "offsite", "restore", vault, "dfs:/d", "--force")
				if paths := s.trashed(); len(paths) != 4 {
					t.Errorf("the trash has %q", paths)
				}
				expectQuota(c.archived)
			})
		})
	}
}
