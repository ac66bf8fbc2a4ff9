package inproc_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/model"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// stamps returns the permissions and the time of all in a local directory.
func stamps(t *testing.T, dir string) map[string]string {
	all, err := model.Describe(os.DirFS(filepath.Dir(dir)), filepath.Base(dir))
	if err != nil {
		t.Fatal(err)
	}
	for key := range all {
		info, err := os.Lstat(dir + key)
		if err != nil {
			t.Fatal(err)
		}
		all[key] += fmt.Sprint(info.Mode(), info.ModTime())
	}
	return all
}

// A tree goes up and comes down, interrupted half way each time.
func TestTreesResume(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		t.Setenv("XDG_CACHE_HOME", t.TempDir())
		_, c := inproc.Run(t, 1, 2)
		const size = 4 << 20
		source, back := t.TempDir(), t.TempDir()+"/back"
		if err := errors.Join(os.MkdirAll(source+"/d/empty", 0o750), os.WriteFile(source+"/d/big", inproc.Content(size, 1), 0o400), os.WriteFile(source+"/nothing", nil, 0o775), os.Symlink("/etc", source+"/link")); err != nil {
			t.Fatal(err)
		}
		options := transfer.Options{Preserve: true, Upload: client.UploadOptions{ChunkSize: 64 << 10}}
		for _, way := range []struct {
			move     mover
			from, to string
		}{{transfer.UploadTree, source, "/t"}, {transfer.DownloadTree, "/t", back}} {
			ctx, cancel := context.WithCancel(t.Context())
			first, safe := options, int64(0)
			first.Progress = func(n int64) {
				if safe += n; safe >= size/2 {
					cancel()
				}
			}
			_, err := way.move(ctx, c, way.from, way.to, first)
			if cancel(); !errors.Is(err, context.Canceled) {
				t.Fatalf("to %s, interrupted: %v", way.to, err)
			}
			for _, most := range []int64{size / 2, 0} {
				if summary, err := way.move(t.Context(), c, way.from, way.to, options); err != nil || summary.Bytes > most {
					t.Fatalf("to %s again: %+v, %v; want at most %d bytes", way.to, summary, err, most)
				}
			}
		}
		if got, want := stamps(t, back), stamps(t, source); !maps.Equal(got, want) {
			t.Errorf("%q came back; want %q", got, want)
		}
	})
}

// sealed returns pages that end in their own CRC-32C. All such pages of a size have the same.
func sealed(pages, size int, seed uint64) []byte {
	data := inproc.Content(pages*size, seed)
	for page := range slices.Chunk(data, size) {
		binary.LittleEndian.PutUint32(page[size-4:], uint32(dfs.ChecksumOf(page[:size-4])))
	}
	return data
}

// What an earlier try has left is used only where it is the same bytes.
func TestResumeComparesTheBytes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		const chunk = 64 << 10
		data, other, dir := sealed(32, chunk, 1), sealed(32, chunk, 2), t.TempDir()
		if dfs.ChecksumOf(data) != dfs.ChecksumOf(other) {
			t.Fatal("the test needs two contents with one CRC-32C")
		}
		interrupting := func() (context.Context, func(int64)) {
			ctx, cancel := context.WithCancel(t.Context())
			var done atomic.Int32
			return ctx, func(int64) {
				if done.Add(1) == 12 {
					cancel()
				}
			}
		}
		ctx, progress := interrupting()
		options := client.UploadOptions{ChunkSize: chunk, Journal: t.TempDir() + "/journal", Progress: progress}
		_, first := c.Upload(ctx, "/f", bytes.NewReader(data), options)
		copy(data, other[:6*chunk])
		var throttled int64
		options.Throttle = func(_ context.Context, n int64) error { throttled += n; return nil }
		if result, err := c.Upload(t.Context(), "/f", bytes.NewReader(data), options); first == nil || err != nil || result.Resumed < 6*chunk || throttled != result.Size-result.Resumed {
			t.Fatalf("%v, then %+v, %v, with %d bytes throttled", first, result, err, throttled)
		}
		inproc.Expect(t, c, "/f", data)

		for _, test := range []struct {
			name        string
			meanwhile   func(partial string)
			kept, slack int64 // chunks that were fetched ahead may be written after the interruption
		}{
			{"nothing happens", func(string) {}, 12 * chunk, 8 * chunk},
			{"the partial file is damaged", func(partial string) { inproc.Flip(t, partial, 3*chunk) }, 3 * chunk, 0},
			{"the file is replaced", func(string) {
				data = sealed(32, chunk, 3)
				if _, err := c.Upload(t.Context(), "/f", bytes.NewReader(data), client.UploadOptions{ChunkSize: chunk, Overwrite: true}); err != nil {
					t.Fatal(err)
				}
			}, 0, 0},
		} {
			ctx, progress = interrupting()
			_, first = c.DownloadFile(ctx, "/f", dir+"/f", client.DownloadOptions{KeepPartial: true, Progress: progress})
			partials, _ := filepath.Glob(dir + "/.dfs-*")
			if first == nil || len(partials) != 1 {
				t.Fatalf("%s: the interrupted download ended with %v and left %q", test.name, first, partials)
			}
			test.meanwhile(partials[0])
			var kept int64
			_, err := c.DownloadFile(t.Context(), "/f", dir+"/f", client.DownloadOptions{Resumed: func(n int64) { kept = n }})
			if got, _ := os.ReadFile(dir + "/f"); err != nil || kept < test.kept || kept > test.kept+test.slack || !bytes.Equal(got, data) {
				t.Errorf("%s: it came back different: %v, with %d bytes kept", test.name, err, kept)
			}
		}
	})
}

// mover is one of the functions of package transfer.
type mover func(context.Context, *client.Client, string, string, transfer.Options) (transfer.Summary, error)

func mirroring() transfer.Options {
	return transfer.Options{Existing: transfer.Overwrite, Preserve: true, Delete: true}
}

func TestTreesDoNotTakeTheCRCForIdentity(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		source, back := t.TempDir(), t.TempDir()
		for i, test := range []struct {
			seed     uint64
			mtime    time.Time
			checksum bool
			copied   int64
		}{
			{1, time.Unix(1000, 1), false, 1},
			{2, time.Unix(1000, 2), false, 1}, // within the same second
			{3, time.Unix(1000, 2), true, 1},
			{3, time.Unix(2000, 0), false, 0},
			{3, time.Unix(2000, 0), true, 0},
		} {
			data := sealed(1, 8192, test.seed)
			must(t, os.WriteFile(source+"/f", data, 0o644), os.Chtimes(source+"/f", test.mtime, test.mtime))
			options := mirroring()
			options.Checksum = test.checksum
			for _, way := range []struct {
				move     mover
				from, to string
			}{{transfer.UploadTree, source, "/a"}, {transfer.CopyTree, "/a", "/b"}, {transfer.DownloadTree, "/b", back}} {
				if summary, err := way.move(t.Context(), c, way.from, way.to, options); err != nil || summary.Copied != test.copied {
					t.Fatalf("step %d to %s: %+v, %v; want %d copied", i, way.to, summary, err, test.copied)
				}
			}
			if got, err := os.ReadFile(back + "/f"); err != nil || !bytes.Equal(got, data) {
				t.Fatalf("step %d: the copy is stale: %v", i, err)
			}
		}
		must(t, os.WriteFile(source+"/f", sealed(1, 8192, 4), 0o644))
		got, err := transfer.Compare(t.Context(), c, transfer.Location{Path: source}, transfer.Location{Path: "/a", Remote: true}, transfer.CompareOptions{})
		if err != nil || got != (transfer.Comparison{Differ: 1}) {
			t.Errorf("Compare: %+v, %v", got, err)
		}
	})
}

// The source changes between the scan and the copying.
func TestTreesInUse(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		secrets := t.TempDir()
		must(t, os.WriteFile(secrets+"/f", []byte("secret"), 0o600))
		for name, test := range map[string]struct {
			change          func(source string) error
			stored          string // as d/f
			failed, deleted int64
		}{
			"a file vanishes":      {func(s string) error { return os.Remove(s + "/d/f") }, "old", 0, 1},
			"a directory vanishes": {func(s string) error { return os.RemoveAll(s + "/d") }, "old", 0, 1},
			"an editor saves": {func(s string) error {
				return errors.Join(os.WriteFile(s+"/d/f~", []byte("saved"), 0o644), os.Rename(s+"/d/f~", s+"/d/f"))
			}, "saved", 0, 1},
			"a link replaces the file": {func(s string) error {
				return errors.Join(os.Remove(s+"/d/f"), os.Symlink(secrets+"/f", s+"/d/f"))
			}, "old", 1, 1},
			"a link replaces the directory": {func(s string) error {
				return errors.Join(os.Rename(s+"/d", s+"/e"), os.Symlink(secrets, s+"/d"))
			}, "old", 1, 1},
			"the whole source vanishes": {func(s string) error { return os.Rename(s, s+".away") }, "old", 1, 0},
		} {
			source, target := t.TempDir()+"/source", "/"+name
			inproc.Put(t, c, target+"/d/f", []byte("old"))
			inproc.Put(t, c, target+"/gone", []byte("gone"))
			must(t, os.MkdirAll(source+"/d", 0o755), os.WriteFile(source+"/d/f", []byte("newer"), 0o644))
			options := mirroring()
			options.Start = func(int64) { must(t, test.change(source)) }
			summary, err := transfer.UploadTree(t.Context(), c, source, target, options)
			if summary.Failed != test.failed || summary.Deleted != test.deleted || (err == nil) != (test.failed == 0) {
				t.Errorf("%s: %+v, %v", name, summary, err)
			}
			inproc.Expect(t, c, target+"/d/f", []byte(test.stored))
		}

		back := t.TempDir()
		inproc.Put(t, c, "/busy/kept", []byte("kept"))
		inproc.Put(t, c, "/busy/temporary", []byte("temporary"))
		must(t, os.WriteFile(back+"/gone", nil, 0o644))
		options := mirroring()
		options.Start = func(int64) { must(t, c.Remove(t.Context(), "/busy/temporary")) }
		if got, err := transfer.DownloadTree(t.Context(), c, "/busy", back, options); err != nil || got != (transfer.Summary{Copied: 1, Bytes: 4, Deleted: 1, Skipped: 1}) {
			t.Errorf("a file vanishes from the cluster: %+v, %v", got, err)
		}
	})
}

// Without owners, the set-ID bits of a file come back only for the owner it had.
func TestTreesKeepSetIDBitsOfTheSameOwner(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		source, back := t.TempDir(), t.TempDir()
		const mode = 0o755 | fs.ModeSetuid
		for _, name := range []string{"/mine", "/theirs"} {
			must(t, os.WriteFile(source+name, []byte("program"), 0o755), os.Chmod(source+name, mode))
		}
		_, errUpload := transfer.UploadTree(t.Context(), c, source, "/t", mirroring())
		other, errOwner := client.NewAttributes(map[string]string{"uid": fmt.Sprint(os.Geteuid() + 1)})
		must(t, errUpload, errOwner, c.SetAttributes(t.Context(), "/t/theirs", client.AttributeChange{Set: other}))
		options := mirroring()
		options.NoOwner = true
		for range 2 {
			_, err := transfer.DownloadTree(t.Context(), c, "/t", back, options)
			mine, errMine := os.Stat(back + "/mine")
			theirs, errTheirs := os.Stat(back + "/theirs")
			if must(t, err, errMine, errTheirs); mine.Mode() != mode || theirs.Mode() != 0o755 {
				t.Errorf("the modes came back as %v and %v", mine.Mode(), theirs.Mode())
			}
			options.Report = func(step transfer.Step) { t.Errorf("the second run did %+v", step) }
		}
	})
}
