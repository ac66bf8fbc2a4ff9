package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func stored(t *testing.T, f *fakeCluster, data []byte) {
	t.Helper()
	c := f.client()
	defer c.Close()
	store(t, c, "/file", data, client.UploadOptions{})
}

// clusterWith returns the client of a real cluster in which /file has data.
func clusterWith(t *testing.T, data []byte) *client.Client {
	t.Helper()
	c := draftCluster(t)
	store(t, c, "/file", data, client.UploadOptions{ChunkSize: chunkSize})
	return c
}

var badReplicas = map[string]func(http.ResponseWriter, *http.Request) bool{
	"corrupt":   respondWith(make([]byte, chunkSize)),
	"short":     respondWith(make([]byte, chunkSize-1)),
	"long":      respondWith(make([]byte, chunkSize+1)),
	"endless":   func(w http.ResponseWriter, _ *http.Request) bool { return endless(w) },
	"missing":   refuse(dfs.NotFound),
	"damaged":   refuse(dfs.Corrupt),
	"busy":      refuse(dfs.OverLimit),
	"stalled":   stalled,
	"hangs up":  func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) },
	"cut short": func(w http.ResponseWriter, _ *http.Request) bool { return cutShort(w) },
	"sends a byte now and then": func(w http.ResponseWriter, r *http.Request) bool {
		w.Header().Set("Content-Length", "1024")
		for range 1024 {
			_, _ = w.Write(make([]byte, 1))
			if http.NewResponseController(w).Flush() != nil {
				return false
			}
			select {
			case <-r.Context().Done():
				return false
			case <-time.After(50 * time.Millisecond):
			}
		}
		return false
	},
	"stalls in the middle": func(w http.ResponseWriter, r *http.Request) bool {
		w.Header().Set("Content-Length", "1024")
		_, _ = w.Write(make([]byte, 100))
		_ = http.NewResponseController(w).Flush()
		stallFor(r)
		return false
	},
}

func endless(w http.ResponseWriter) bool {
	for range 100 { // without a length
		_, _ = w.Write(make([]byte, chunkSize))
	}
	return false
}

func cutShort(w http.ResponseWriter) bool {
	w.Header().Set("Content-Length", "1024")
	_, _ = w.Write(make([]byte, 100))
	return false
}

// One good replica is enough. A node whose replica is not what it should be is told so, once for
// each chunk and download, and nobody else is.
func TestBadReplicas(t *testing.T) {
	data := randomBytes(6 * chunkSize)
	for name, bad := range badReplicas {
		reported := slices.Contains([]string{"corrupt", "short", "long", "endless"}, name) // not what the node says itself, or what breaks off
		for _, parallelism := range []int{0, 1} {
			t.Run(fmt.Sprintf("%s, parallelism %d", name, parallelism), func(t *testing.T) {
				virtual.Run(t, func(t *testing.T) {
					f := newFakeCluster(t, 3)
					stored(t, f, data)
					f.nodes[0].setBefore(bad)
					f.nodes[1].setBefore(bad)
					inproc.Expect(t, f.client(func(config *client.Config) { config.Parallelism = parallelism }), "/file", data)
					for i, want := range []bool{reported, reported, false} {
						told := f.nodes[i].suspicions()
						if want != (len(told) > 0) || len(slices.Compact(slices.Clone(told))) != len(told) {
							t.Errorf("%s was told of %v", f.nodes[i].id, told)
						}
					}
				})
			})
		}
	}
}

// Nothing of a bad chunk reaches the writer, and the error names the nodes.
func TestAllReplicasBad(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		data := randomBytes(3 * chunkSize)
		for name, want := range map[string]dfs.Code{"corrupt": dfs.Corrupt, "hangs up": dfs.Unavailable, "missing": dfs.Unavailable} {
			f := newFakeCluster(t, 3)
			stored(t, f, data)
			file, _ := f.file("/file")
			second := file.Chunks[1].ID.String()
			for _, n := range f.nodes {
				n.setBefore(func(w http.ResponseWriter, r *http.Request) bool {
					return !strings.HasSuffix(r.URL.Path, second) || badReplicas[name](w, r)
				})
			}
			c := f.client()
			var out lockedBuffer
			_, err := c.Download(t.Context(), "/file", &out, client.DownloadOptions{})
			got := out.bytes()
			if dfs.CodeOf(err) != want {
				t.Errorf("%s: got code %q (%v), want %q", name, dfs.CodeOf(err), err, want)
			}
			for _, word := range []string{second, "dn1", "dn2", "dn3"} {
				if !strings.Contains(err.Error(), word) {
					t.Errorf("%s: %q does not say %s", name, err, word)
				}
			}
			if len(got) > chunkSize || !bytes.Equal(got, data[:len(got)]) {
				t.Errorf("%s: %d bytes were written, some of them wrong or beyond the bad chunk", name, len(got))
			}
		}
	})
}

// lockedBuffer is for downloads that fail: a Write of theirs may still be under
// way when they return.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) bytes() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.b.Bytes())
}

// Who waits for a replica is told so, once, and what for.
func TestWaitingIsNoticed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 2)
		stored(t, f, randomBytes(3*chunkSize))
		file, _ := f.file("/file")
		second := file.Chunks[1].ID.String()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var notices, since atomic.Int64 // tries of the second chunk since the first notice
		for _, n := range f.nodes {
			n.setBefore(func(w http.ResponseWriter, r *http.Request) bool {
				if !strings.HasSuffix(r.URL.Path, second) {
					return true
				}
				if notices.Load() > 0 && since.Add(1) > 4 {
					cancel()
				}
				return refuse(dfs.NotFound)(w, r)
			})
		}
		c := f.client(func(config *client.Config) {
			config.Notice = func(message string) {
				if strings.Contains(message, second) { // not of a NameNode that is slow
					notices.Add(1)
				}
			}
		})
		if _, err := c.Download(ctx, "/file", io.Discard, client.DownloadOptions{}); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		if n := notices.Load(); n != 1 {
			t.Errorf("%d notices that it waits", n)
		}
	})
}

// Replicas that are bad now and good later are waited for, and new locations
// are learnt.
func TestWaitsForAReplica(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		data := randomBytes(4 * chunkSize)
		f := newFakeCluster(t, 4)
		stored(t, f, data)
		moved := f.nodes[3] // holds nothing so far
		for _, n := range f.nodes[:3] {
			maps.Copy(moved.chunks, n.chunks)
			n.Close()
		}
		reads := 0
		f.setBefore(func(_ http.ResponseWriter, r *http.Request) bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			if reads++; reads == 3 {
				file := f.files["/file"]
				for i := range file.Chunks {
					file.Chunks[i].Locations = []protocol.Target{{ID: moved.id, URL: moved.URL}}
				}
			}
			return true
		})
		inproc.Expect(t, f.client(), "/file", data)
	})
}

func TestReplacedDuringTheDownload(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		stored(t, f, randomBytes(2*chunkSize))
		first := true
		f.setBefore(func(w http.ResponseWriter, r *http.Request) bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			if r.Method == http.MethodGet && !first {
				delete(f.files, "/file")
			}
			first = false
			return true
		})
		f.nodes[0].setBefore(refuse(dfs.NotFound))
		f.nodes[1].setBefore(refuse(dfs.NotFound))
		f.nodes[2].setBefore(refuse(dfs.NotFound))
		_, err := f.client().Download(t.Context(), "/file", new(bytes.Buffer), client.DownloadOptions{})
		if dfs.CodeOf(err) != dfs.NotFound || !strings.Contains(err.Error(), "replaced or removed") {
			t.Errorf("got %v", err)
		}
	})
}

// A description that does not add up must not make the client allocate.
func TestImpossibleFiles(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for name, file := range map[string]protocol.File{
			"directory":               {Type: protocol.TypeDirectory},
			"huge chunk":              {Size: 1 << 40, Chunks: []protocol.LocatedChunk{{ID: 1, Size: 1 << 40}}},
			"negative chunk":          {Size: -5, Chunks: []protocol.LocatedChunk{{ID: 1, Size: -5}}},
			"empty chunk":             {Chunks: []protocol.LocatedChunk{{ID: 1}}},
			"wrong sum":               {Size: 7, Chunks: []protocol.LocatedChunk{{ID: 1, Size: 5}}},
			"no chunks":               {Size: 7},
			"larger than they can be": {Size: 2000, ChunkSize: 1024, Chunks: []protocol.LocatedChunk{{ID: 1, Size: 2000}}},
			"one chunk twice":         {Size: 10, Chunks: []protocol.LocatedChunk{{ID: 1, Size: 5}, {ID: 1, Size: 5}}},
			"too many chunks":         {Size: dfs.MaxChunksPerFile + 1, Chunks: ones(dfs.MaxChunksPerFile + 1)},
		} {
			f := newFakeCluster(t, 1)
			var err error
			if f.raw, err = json.Marshal(file); err != nil {
				t.Fatal(err)
			}
			_, err = f.client().Download(t.Context(), "/file", new(bytes.Buffer), client.DownloadOptions{})
			if code := dfs.CodeOf(err); code != dfs.Internal && code != dfs.IsDirectory {
				t.Errorf("%s: got %v", name, err)
			}
		}
	})
}

// ones are chunks of one byte.
func ones(count int) []protocol.LocatedChunk {
	chunks := make([]protocol.LocatedChunk, count)
	for i := range chunks {
		chunks[i] = protocol.LocatedChunk{ID: dfs.ChunkID(i + 1), Size: 1}
	}
	return chunks
}

// gate is a writer that waits.
type gate struct {
	bytes.Buffer
	open chan struct{}
}

func (g *gate) Write(p []byte) (int, error) {
	<-g.open
	return g.Buffer.Write(p)
}

// A slow output bounds what is fetched ahead, and many at once bound it more.
func TestDownloadMemoryIsBounded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		data := randomBytes(30 * chunkSize)
		f := newFakeCluster(t, 1)
		stored(t, f, data)
		const parallelism = 3
		c := f.client(func(config *client.Config) { config.Parallelism = parallelism })
		outs := make([]*gate, 7)
		var wg sync.WaitGroup
		gets := func() int { _, n := f.nodes[0].counts(); return n }
		want := 0
		for i := range outs {
			out := &gate{open: make(chan struct{})}
			outs[i] = out
			wg.Go(func() {
				if _, err := c.Download(t.Context(), "/file", out, client.DownloadOptions{}); err != nil {
					t.Error(err)
				}
			})
			if i < 4 {
				want += parallelism
			} else {
				want += 2
			}
			time.Sleep(time.Second)
			if n := gets(); n != want {
				t.Errorf("%d chunks were fetched ahead by %d downloads, want %d", n, i+1, want)
			}
		}
		for _, out := range outs {
			close(out.open)
		}
		wg.Wait()
		for _, out := range outs {
			if !bytes.Equal(out.Bytes(), data) {
				t.Error("the bytes differ")
			}
		}
	})
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestOutputThatFails(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := clusterWith(t, randomBytes(20*chunkSize))
		_, err := c.Download(t.Context(), "/file", fullDisk{}, client.DownloadOptions{})
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v", err)
		}
	})
}

func TestDownloadFile(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		data := randomBytes(5*chunkSize + 7)
		c := clusterWith(t, data)
		path := "/file"
		dir := t.TempDir()
		local := filepath.Join(dir, "new")
		var size, progress int64
		options := client.DownloadOptions{Start: func(n int64) { size = n }, Progress: func(n int64) { progress += n }}
		if _, err := c.DownloadFile(t.Context(), path, local, options); err != nil {
			t.Fatal(err)
		}
		if size != int64(len(data)) || progress != size {
			t.Errorf("size %d, progress %d, want %d", size, progress, len(data))
		}
		link := filepath.Join(dir, "link")
		old := filepath.Join(dir, "old")
		succeeds(t, os.WriteFile(old, []byte("old"), 0o640))
		succeeds(t, os.Symlink(old, link))
		if _, err := c.DownloadFile(t.Context(), path, link, client.DownloadOptions{}); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{local, old} {
			if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%s: %d bytes, %v", name, len(got), err)
			}
		}
		if info, err := os.Lstat(link); err != nil || info.Mode()&os.ModeSymlink == 0 {
			t.Error("the symbolic link was replaced")
		}
		if info, err := os.Stat(old); err != nil || info.Mode().Perm() != 0o640 {
			t.Errorf("the mode changed: %v", info.Mode())
		}
		assertNoTemporaries(t, dir)
		if _, err := c.DownloadFile(t.Context(), path, os.DevNull, client.DownloadOptions{}); err != nil {
			t.Error(err)
		}
		if info, err := os.Stat(os.DevNull); err != nil || info.Mode().IsRegular() {
			t.Fatal("the null device was replaced")
		}
	})
}

func assertNoTemporaries(t *testing.T, dir string) {
	t.Helper()
	left, err := filepath.Glob(filepath.Join(dir, ".*"))
	if err != nil || len(left) != 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}
}

func TestDownloadFileThatFails(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 1)
		stored(t, f, randomBytes(5*chunkSize))
		c := f.client()
		path := "/file"
		dir := t.TempDir()
		precious := filepath.Join(dir, "precious")
		succeeds(t, os.WriteFile(precious, []byte("precious"), 0o600))
		for local, want := range map[string]dfs.Code{
			dir:                               dfs.IsDirectory,
			filepath.Join(dir, "no", "where"): dfs.NotFound,
			filepath.Join(precious, "below"):  "",
		} {
			_, err := c.DownloadFile(t.Context(), path, local, client.DownloadOptions{})
			if err == nil || want != "" && dfs.CodeOf(err) != want {
				t.Errorf("%s: got %v, want %s", local, err, want)
			}
		}
		f.nodes[0].setBefore(respondWith(make([]byte, chunkSize)))
		if _, err := c.DownloadFile(t.Context(), path, precious, client.DownloadOptions{}); dfs.CodeOf(err) != dfs.Corrupt {
			t.Errorf("got %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		f.nodes[0].setBefore(func(w http.ResponseWriter, r *http.Request) bool { cancel(); return stalled(w, r) })
		if _, err := c.DownloadFile(ctx, path, precious, client.DownloadOptions{}); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		if got, err := os.ReadFile(precious); err != nil || string(got) != "precious" {
			t.Errorf("what was there before is now %q, %v", got, err)
		}
		assertNoTemporaries(t, dir)
	})
}

// The temporary file has a name that fits beside the longest there can be, and
// is never open to more eyes than what it replaces. Its owner may write it, to resume.
func TestTemporaryFile(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := clusterWith(t, randomBytes(3*chunkSize))
		dir := t.TempDir()
		for _, length := range []int{1, 241, 242, 255} {
			local := filepath.Join(dir, strings.Repeat("n", length))
			for _, permissions := range []fs.FileMode{0, 0o600, 0o400, 0o666} {
				if permissions != 0 {
					succeeds(t, os.Chmod(local, permissions))
				}
				meanwhile := fs.FileMode(0o777)
				options := client.DownloadOptions{Progress: func(int64) {
					if names, err := filepath.Glob(filepath.Join(dir, ".dfs-*")); err == nil && len(names) == 1 {
						if info, err := os.Stat(names[0]); err == nil {
							meanwhile = info.Mode().Perm()
						}
					}
				}}
				if _, err := c.DownloadFile(t.Context(), "/file", local, options); err != nil {
					t.Fatal(length, err)
				}
				info, err := os.Stat(local)
				succeeds(t, err)
				if permissions != 0 && (meanwhile != 0o600 || info.Mode().Perm() != permissions) {
					t.Errorf("of %v: %v meanwhile, %v after", permissions, meanwhile, info.Mode().Perm())
				}
			}
		}
		assertNoTemporaries(t, dir)
	})
}

func TestDanglingLinks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := clusterWith(t, randomBytes(10))
		dir := t.TempDir()
		for name, target := range map[string]string{"relative": "new", "absolute": filepath.Join(dir, "other"), "chain": "loop", "loop": "chain", "to-loop": "relative-2", "relative-2": "nothing"} {
			succeeds(t, os.Symlink(target, filepath.Join(dir, name)))
		}
		path := "/file"
		for link, place := range map[string]string{"relative": "new", "absolute": "other"} {
			if _, err := c.DownloadFile(t.Context(), path, filepath.Join(dir, link), client.DownloadOptions{}); err != nil {
				t.Fatal(link, err)
			}
			if info, err := os.Lstat(filepath.Join(dir, place)); err != nil || !info.Mode().IsRegular() {
				t.Errorf("%s: %v", link, err)
			}
			if info, err := os.Lstat(filepath.Join(dir, link)); err != nil || info.Mode()&fs.ModeSymlink == 0 {
				t.Errorf("the link %s was replaced: %v", link, err)
			}
		}
		for _, link := range []string{"chain", "to-loop"} {
			if _, err := c.DownloadFile(t.Context(), path, filepath.Join(dir, link), client.DownloadOptions{}); err == nil {
				t.Errorf("%s led somewhere", link)
			}
		}
		assertNoTemporaries(t, dir)
	})
}

// A directory that files may be made in but that may not be listed is no reason
// to say that a download failed.
func TestDirectoryThatCannotBeListed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		if os.Geteuid() == 0 {
			t.Skip("root may list every directory")
		}
		c := clusterWith(t, randomBytes(10))
		dir := t.TempDir()
		succeeds(t, os.Chmod(dir, 0o300))
		if _, err := c.DownloadFile(t.Context(), "/file", filepath.Join(dir, "new"), client.DownloadOptions{}); err != nil {
			t.Error(err)
		}
		succeeds(t, os.Chmod(dir, 0o700))
	})
}

// A Write that blocks must not keep a download that was given up.
func TestCancelWhileTheOutputBlocks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := clusterWith(t, randomBytes(3*chunkSize))
		path := "/file"
		reader, writer := io.Pipe()
		defer reader.Close() // ends the Write that was left alone
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			_, _ = reader.Read(make([]byte, 1)) // the rest of the chunk stays in the Write
			cancel()
		}()
		if _, err := c.Download(ctx, path, writer, client.DownloadOptions{}); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
}

// Nor must the opening of a pipe that nobody uses. It blocks in the kernel, so this runs in real time.
func TestCancelWhileAPipeIsOpened(t *testing.T) {
	f := newFakeCluster(t, 1)
	stored(t, f, randomBytes(chunkSize))
	for _, reading := range []bool{true, false} {
		fifo := filepath.Join(t.TempDir(), "fifo")
		succeeds(t, syscall.Mkfifo(fifo, 0o600))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c := f.client(func(config *client.Config) {
			config.Notice = func(message string) {
				if strings.HasPrefix(message, fifo) {
					cancel()
				}
			}
		})
		var err error
		if reading {
			_, err = c.OpenSource(ctx, fifo)
		} else {
			_, err = c.DownloadFile(ctx, "/file", fifo, client.DownloadOptions{})
		}
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		both, err := os.OpenFile(fifo, os.O_RDWR, 0) // ends the opening that was left alone
		succeeds(t, err)
		if err := both.Close(); err != nil {
			t.Error(err)
		}
	}
}

func entryName(n int) string { return fmt.Sprintf("n%09d", n) }

func TestListGoesThroughThePages(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, test := range []struct{ entries, perPage int }{{3, 1}, {50_000, 1000}} {
			f := newFakeCluster(t, 1)
			f.setBefore(func(w http.ResponseWriter, r *http.Request) bool {
				first, _ := strconv.Atoi(r.URL.Query().Get(protocol.QueryCursor)) // none is the first page
				var listing protocol.Listing
				for i := range test.perPage {
					listing.Entries = append(listing.Entries, protocol.Entry{Name: entryName(first + i)})
				}
				if next := first + test.perPage; next < test.entries {
					listing.Cursor = strconv.Itoa(next)
				}
				protocol.WriteJSON(w, http.StatusOK, listing)
				return false
			})
			count := 0
			for entry, err := range f.client().List(t.Context(), "/") {
				if err != nil || entry.Name != entryName(count) {
					t.Fatalf("%+v: entry %d is %q, %v", test, count, entry.Name, err)
				}
				count++
			}
			if count != test.entries {
				t.Errorf("%+v: %d entries", test, count)
			}
		}
	})
}

// A listing comes to its end, whatever a NameNode says.
func TestListingsThatDoNotEnd(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		entry := func(n int) protocol.Entry { return protocol.Entry{Name: entryName(n)} }
		for name, page := range map[string]func(n int) protocol.Listing{
			"the cursor stays": func(int) protocol.Listing { return protocol.Listing{Cursor: "same"} },
			"nothing comes":    func(n int) protocol.Listing { return protocol.Listing{Cursor: entry(n).Name} },
			"the same comes again": func(n int) protocol.Listing {
				return protocol.Listing{Entries: []protocol.Entry{entry(1)}, Cursor: entry(n).Name}
			},
			"it goes back": func(n int) protocol.Listing {
				return protocol.Listing{Entries: []protocol.Entry{entry(1000 - n)}, Cursor: entry(n).Name}
			},
			"one at a time": func(n int) protocol.Listing {
				return protocol.Listing{Entries: []protocol.Entry{entry(n)}, Cursor: entry(n).Name}
			},
			"the same in a page": func(n int) protocol.Listing { return protocol.Listing{Entries: []protocol.Entry{entry(n), entry(n)}} },
		} {
			f := newFakeCluster(t, 1)
			asked := 0
			f.setBefore(func(w http.ResponseWriter, _ *http.Request) bool {
				asked++
				protocol.WriteJSON(w, http.StatusOK, page(asked))
				return false
			})
			var last error
			for _, err := range f.client().List(t.Context(), "/") {
				if last = err; asked > 1000 {
					break
				}
			}
			if dfs.CodeOf(last) != dfs.Internal || asked > 100 {
				t.Errorf("%s: got %v after %d pages", name, last, asked)
			}
		}
	})
}

func TestNewRefuses(t *testing.T) {
	good := []string{"http://localhost:8000"}
	for _, config := range []client.Config{
		{}, {NameNodes: []string{"x"}}, {NameNodes: good, Parallelism: -1}, {NameNodes: good, Parallelism: 65},
		{NameNodes: good, Timeout: -1}, {NameNodes: good, StallTimeout: -1}, {NameNodes: good, Patience: -1},
	} {
		if _, err := client.New(config); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%+v: got %v", config, err)
		}
	}
	if !errors.Is(func() error { _, err := client.New(client.Config{NameNodes: good}); return err }(), nil) {
		t.Error("a good configuration is refused")
	}
}
