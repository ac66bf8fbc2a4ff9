package client_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// uploadSource uploads a local file, and lets change happen when the first chunk
// is on its way.
func uploadSource(t *testing.T, f *fakeCluster, local string, change func()) error {
	t.Helper()
	source, err := f.client().OpenSource(t.Context(), local)
	succeeds(t, err)
	defer source.Close()
	var once sync.Once
	if source.Size() <= 0 { // no DataNode may be asked
		once.Do(change)
	}
	for _, node := range f.nodes {
		node.setBefore(func(http.ResponseWriter, *http.Request) bool {
			once.Do(change)
			return true
		})
	}
	options := client.UploadOptions{Size: source.Size(), ChunkSize: chunkSize, Check: source.Check}
	_, err = f.client().Upload(t.Context(), "/file", source, options)
	return err
}

func appendTo(local string, data []byte) error {
	f, err := os.OpenFile(local, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// A file that changes while it is read is neither what it was nor what it is:
// nothing of it is stored, and that is said.
func TestSourceThatChanges(t *testing.T) {
	for name, test := range map[string]struct {
		size   int
		change func(local string) error
		says   string
	}{
		"shrinks":                 {40 * chunkSize, func(local string) error { return os.Truncate(local, chunkSize) }, "it had 40960 bytes and has 1024 now"},
		"grows":                   {40 * chunkSize, func(local string) error { return appendTo(local, []byte("more")) }, "and has 40964 now"},
		"grows when all was read": {3 * chunkSize, func(local string) error { return os.Truncate(local, 4*chunkSize) }, "and has 4096 now"},
		"is written to": {40 * chunkSize, func(local string) error {
			f, err := os.OpenFile(local, os.O_WRONLY, 0)
			if err == nil {
				_, err = f.WriteAt([]byte("other"), 39*chunkSize)
			}
			if err == nil {
				err = f.Close()
			}
			return err
		}, "somebody wrote to it"},
		"is written to in secret": {40 * chunkSize, func(local string) error {
			info, err := os.Stat(local)
			if err == nil {
				err = os.WriteFile(local, bytes.Repeat([]byte("x"), 40*chunkSize), 0o600)
			}
			if err == nil {
				err = os.Chtimes(local, time.Time{}, info.ModTime())
			}
			return err
		}, "somebody changed it"},
		"is replaced": {40 * chunkSize, func(local string) error {
			other := local + ".new"
			if err := os.WriteFile(other, randomBytes(40*chunkSize), 0o600); err != nil {
				return err
			}
			return os.Rename(other, local)
		}, "another file has its name"},
		"is removed": {40 * chunkSize, os.Remove, "another file has its name now, or none"},
		"is small":   {100, func(local string) error { return os.Truncate(local, 10) }, "it had 100 bytes and has 10 now"},
		"was empty":  {0, func(local string) error { return os.WriteFile(local, []byte("new"), 0o600) }, "it had 0 bytes and has 3 now"},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				f := newStockCluster(t, 3)
				local := filepath.Join(t.TempDir(), "source")
				succeeds(t, os.WriteFile(local, randomBytes(test.size), 0o600))
				past := time.Now().Add(-time.Hour) // or a write within the same tick of the clock shows in nothing
				succeeds(t, os.Chtimes(local, past, past))
				err := uploadSource(t, f, local, func() {
					if err := test.change(local); err != nil {
						t.Error(err)
					}
				})
				if dfs.CodeOf(err) != dfs.Conflict || !strings.Contains(err.Error(), test.says) || !strings.Contains(err.Error(), local) {
					t.Errorf("got %v, want %q", err, test.says)
				}
				assertNothingStored(t, f)
				f.mu.Lock()
				defer f.mu.Unlock()
				if len(f.files) != 0 {
					t.Errorf("there is a file: %v", f.files)
				}
			})
		})
	}
}

// A file that somebody goes on writing to must not keep an upload for ever.
func TestSourceThatKeepsGrowing(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		local := filepath.Join(t.TempDir(), "log")
		for name, size := range map[string]int{"some": 40 * chunkSize, "none": 0} {
			succeeds(t, os.WriteFile(local, randomBytes(size), 0o600))
			source, err := f.client().OpenSource(t.Context(), local)
			succeeds(t, err)
			endless := readerFunc(func(p []byte) (int, error) { // what it gives is never the end
				if err := appendTo(local, randomBytes(len(p))); err != nil {
					t.Error(err)
				}
				return source.Read(p)
			})
			_, err = f.client().Upload(t.Context(), "/file", endless, client.UploadOptions{Size: source.Size(), ChunkSize: chunkSize, Check: source.Check})
			if dfs.CodeOf(err) != dfs.Conflict {
				t.Errorf("%s: got %v", name, err)
			}
			if err := source.Close(); err != nil {
				t.Error(err)
			}
		}
		assertNothingStored(t, f)
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// What stays as it is is stored, also what is no file.
func TestSources(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := draftCluster(t)
		dir := t.TempDir()
		plain := filepath.Join(dir, "plain")
		succeeds(t, os.WriteFile(plain, randomBytes(20*chunkSize), 0o600))
		link := filepath.Join(dir, "link")
		succeeds(t, os.Symlink(plain, link))
		sources := []string{plain, link, os.DevNull}
		if runtime.GOOS == "linux" {
			sources = append(sources, "/proc/self/limits", "/proc/version", "/sys/kernel/mm/transparent_hugepage/enabled")
		}
		for _, local := range sources {
			want, err := os.ReadFile(local)
			if err != nil {
				t.Logf("%s: %v", local, err)
				continue
			}
			source, err := c.OpenSource(t.Context(), local)
			succeeds(t, err)
			_, err = c.Upload(t.Context(), local, source, client.UploadOptions{Size: source.Size(), ChunkSize: chunkSize, Check: source.Check})
			succeeds(t, errors.Join(err, source.Close()))
			inproc.Expect(t, c, local, want)
		}
		if _, err := c.OpenSource(t.Context(), dir); dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), dir+" is a directory") {
			t.Errorf("got %v", err)
		}
		if _, err := c.OpenSource(context.Background(), filepath.Join(dir, "none")); dfs.CodeOf(err) != dfs.NotFound {
			t.Errorf("got %v", err)
		}
	})
}
