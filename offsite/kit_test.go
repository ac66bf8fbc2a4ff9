package offsite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

const (
	day       = 24 * time.Hour
	testChunk = 16 << 10
	testKey   = "AGE-SECRET-KEY-1RUL8KLEDTCTYKXC7JKR0PSYHPRF7C3QY358GLPL5Z3L7SM40XQLQZDP3ZF" // of the golden archive
)

var (
	epoch     = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	errOutage = dfs.Errorf(dfs.Unavailable, "an outage")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type stored struct {
	data       []byte
	at, locked time.Time
}

// memory is an archive.Store and an archive.Locker with a clock of its own.
type memory struct {
	mu      sync.Mutex
	objects map[string]*stored
	now     time.Time
	put     int // bytes
	extends int
	before  func(op, path string) error // may fail a request
}

func (m *memory) begin(op, path string) error {
	if m.before != nil {
		if err := m.before(op, path); err != nil {
			return err
		}
	}
	m.mu.Lock()
	return nil
}

func (m *memory) List(_ context.Context, dir string) (all []archive.Object, _ error) {
	if err := m.begin("list", dir); err != nil {
		return nil, err
	}
	defer m.mu.Unlock()
	for path, o := range m.objects {
		if name, ok := strings.CutPrefix(path, dir+"/"); ok {
			all = append(all, archive.Object{Dir: dir, Name: name, Size: int64(len(o.data)), Stored: o.at})
		}
	}
	return all, nil
}

func (m *memory) Get(_ context.Context, o archive.Object, offset, length int64) ([]byte, error) {
	if err := m.begin("get", o.Path()); err != nil {
		return nil, err
	}
	defer m.mu.Unlock()
	if m.objects[o.Path()] == nil {
		return nil, dfs.Errorf(dfs.NotFound, "gone")
	}
	return bytes.Clone(m.objects[o.Path()].data[offset : offset+length]), nil
}

func (m *memory) Put(_ context.Context, o archive.Object, data []byte, until time.Time) error {
	if err := m.begin("put", o.Path()); err != nil {
		return err
	}
	defer m.mu.Unlock()
	if m.objects[o.Path()] != nil {
		return dfs.Errorf(dfs.Exists, "exists")
	}
	m.objects[o.Path()], m.put = &stored{bytes.Clone(data), m.now, until}, m.put+len(data)
	return nil
}

func (m *memory) Delete(_ context.Context, o archive.Object) error {
	if err := m.begin("delete", o.Path()); err != nil {
		return err
	}
	defer m.mu.Unlock()
	if s := m.objects[o.Path()]; s != nil && s.locked.After(time.Now()) {
		return dfs.Errorf(dfs.Locked, "locked")
	}
	delete(m.objects, o.Path())
	return nil
}

func (m *memory) CheckLock(context.Context) error { return nil }

func (m *memory) Extend(_ context.Context, o archive.Object, until time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects[o.Path()].locked, m.extends = until, m.extends+1
	return nil
}

func (m *memory) in(dir string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.objects)), func(path string) bool { return !strings.HasPrefix(path, dir+"/") })
}

// node is an entry of a tree. It is never changed, only replaced.
type node struct {
	archive.Entry
	extents []Extent
}

// tree is a Snapshot that behaves like a cluster: chunks never change, and only a rollback uses a number twice.
type tree struct {
	nodes  map[string]node
	chunks map[dfs.ChunkID][]byte
	next   uint64
	random *rand.ChaCha8
	read   atomic.Int64 // bytes
	before func(op, path string) error
}

func newTree() *tree {
	t := &tree{nodes: make(map[string]node), chunks: make(map[dfs.ChunkID][]byte), random: rand.NewChaCha8([32]byte{})}
	t.set("", node{Type: archive.Directory, Inode: t.id(), MTime: epoch})
	return t
}

func (t *tree) id() uint64 { t.next++; return t.next }

func (t *tree) set(path string, n node) {
	n.Path = path
	t.nodes[path] = n
	if _, there := t.nodes[n.Parent()]; !there {
		t.set(n.Parent(), node{Type: archive.Directory, Inode: t.id(), MTime: epoch})
	}
}

func (t *tree) chunk(size int) archive.Chunk {
	id := dfs.ChunkID(t.id())
	t.chunks[id] = make([]byte, size)
	_, _ = t.random.Read(t.chunks[id]) // never fails
	return archive.Chunk{ID: id, Size: int32(size), CRC32C: dfs.Checksum(0).Update(t.chunks[id])}
}

func (t *tree) write(path string, size int) {
	n := node{Type: archive.File, Size: int64(size), Inode: t.id(), Version: t.id(), Replication: 3, ChunkSize: testChunk}
	n.MTime = epoch.Add(time.Duration(n.Inode) * time.Minute)
	for at := 0; at < size; at += testChunk {
		n.extents = append(n.extents, Extent{int64(at), t.chunk(min(testChunk, size-at)), 0, int32(min(testChunk, size-at))})
	}
	t.set(path, n)
}

// patch overwrites 100 bytes in the first extent, and appends a hole.
func (t *tree) patch(path string) {
	n := t.nodes[path]
	if len(n.extents) > 0 && n.extents[0].Size > 300 {
		e := n.extents[0]
		n.extents = slices.Concat([]Extent{{e.At, e.Chunk, e.From, 100}, {e.At + 100, t.chunk(150), 50, 100}, {e.At + 200, e.Chunk, e.From + 200, e.Size - 200}}, n.extents[1:])
	}
	n.Size, n.Version, n.MTime = n.Size+5000, t.id(), n.MTime.Add(time.Hour)
	t.set(path, n)
}

func (t *tree) copy(from, to string) {
	n := t.nodes[from]
	n.Inode, n.Version = t.id(), t.id()
	t.set(to, n)
}

func (t *tree) rename(from, to string) {
	n := t.nodes[from]
	delete(t.nodes, from)
	t.set(to, n)
}

func (t *tree) symlink(path, target string) {
	attributes := must(dfs.NewAttributes(map[string]string{dfs.AttrTarget: target}))
	t.set(path, node{Type: archive.Symlink, Inode: t.id(), MTime: epoch, Attributes: attributes})
}

func (t *tree) content(n node) []byte {
	data := make([]byte, n.Size)
	for _, e := range n.extents {
		copy(data[e.At:], t.chunks[e.Chunk.ID][e.From:e.From+e.Size])
	}
	return data
}

func (t *tree) fault(op, path string) error {
	if t.before == nil {
		return nil
	}
	return t.before(op, path)
}

func (t *tree) Walk(context.Context) iter.Seq2[*archive.Entry, error] {
	return func(yield func(*archive.Entry, error) bool) {
		for _, path := range slices.Sorted(maps.Keys(t.nodes)) {
			if err := t.fault("walk", path); !yield(new(t.nodes[path].Entry), err) || err != nil {
				return
			}
		}
	}
}

func (t *tree) Open(_ context.Context, e *archive.Entry) (File, error) {
	return openFile{t, t.nodes[e.Path]}, t.fault("open", e.Path)
}

type openFile struct {
	*tree
	node
}

func (f openFile) ReadAt(p []byte, at int64) (int, error) {
	if err := f.fault("read", f.Path); err != nil {
		return 0, err
	}
	f.read.Add(int64(len(p)))
	return copy(p, f.content(f.node)[at:]), nil
}

func (f openFile) ReadChunk(p []byte, chunk archive.Chunk, from int64) error {
	f.read.Add(int64(len(p)))
	copy(p, f.chunks[chunk.ID][from:])
	return f.fault("read unused", f.Path)
}

func (f openFile) Extents() ([]Extent, error) { return f.extents, nil }
func (openFile) Close() error                 { return nil }

// picture is what a tree has at each path.
type picture map[string]string

func describe(kind string, mtime time.Time, content []byte) string {
	return fmt.Sprintf("%s %s %s", kind, mtime.UTC().Format(time.RFC3339), content)
}

func (t *tree) picture() picture {
	all := make(picture)
	for path, n := range t.nodes {
		target, _ := n.Attributes.Get(dfs.AttrTarget)
		all[path] = describe(n.Type, n.MTime, append(t.content(n), target...))
	}
	return all
}

func pictureOf(t *testing.T, dir string) picture {
	t.Helper()
	all := make(picture)
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		switch path, mtime := strings.TrimPrefix(name+"/", dir+"/"), must(d.Info()).ModTime(); d.Type() {
		case fs.ModeDir:
			all[path] = describe(archive.Directory, mtime, nil)
		case fs.ModeSymlink:
			all[strings.TrimSuffix(path, "/")] = describe(archive.Symlink, mtime, []byte(must(os.Readlink(name))))
		default:
			all[strings.TrimSuffix(path, "/")] = describe(archive.File, mtime, must(os.ReadFile(name)))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func expectPicture(t *testing.T, got, want picture) {
	t.Helper()
	for _, path := range slices.Concat(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
		if got[path] != want[path] {
			t.Fatalf("%q is %.60q, and should be %.60q", path, got[path], want[path])
		}
	}
}

// rig is a tree and its archive.
type rig struct {
	t *testing.T
	*tree
	store   *memory
	archive archive.Archive
	origin  archive.Origin
	options RunOptions
}

func newRig(t *testing.T) *rig {
	store := &memory{objects: make(map[string]*stored), now: epoch}
	return &rig{t, newTree(), store, archive.Archive{Store: store}, archive.Origin{Cluster: "c", Dir: "/d"}, RunOptions{
		MaxDelete: 20, Began: func() {}, Warn: func(m string) { t.Log(m) }, Progress: new(Progress), packBytes: 100 << 10, checkpointEvery: 1,
	}}
}

// bothWays runs a test with and without encryption.
func bothWays(t *testing.T, test func(*testing.T, *rig)) {
	t.Run("plain", func(t *testing.T) { test(t, newRig(t)) })
	t.Run("encrypted", func(t *testing.T) {
		r := newRig(t)
		r.archive.Key = must(archive.ParseKey(testKey))
		test(t, r)
	})
}

func (r *rig) fill(files, size int) {
	for i := range files {
		r.write(fmt.Sprintf("d%d/f%d", i%3, i), size)
	}
}

func (r *rig) try() (*archive.Point, error) {
	r.store.put, r.origin.Time = 0, r.store.now
	r.read.Store(0)
	point, err := Run(r.t.Context(), r.archive, r.origin, r.tree, r.options)
	if err == nil {
		r.options.Known = point.ID
	}
	return point, err
}

// saveMachines returns a function that rolls the cluster back to its present state. It then gives
// the same numbers out again, for other bytes.
func (r *rig) saveMachines() (rollBack func()) {
	nodes, chunks, next, known := maps.Clone(r.nodes), maps.Clone(r.chunks), r.next, r.options.Known
	return func() {
		r.nodes, r.chunks, r.next, r.options.Known = maps.Clone(nodes), maps.Clone(chunks), next, known
	}
}

func (r *rig) run() *archive.Point {
	r.t.Helper()
	point, err := r.try()
	if err != nil {
		r.t.Fatal(err)
	}
	return point
}

// restore also returns the failures of single files.
func (r *rig) restore(dir string, options RestoreOptions) (Restored, error) {
	var failures []error
	options.Progress, options.Failed = new(Progress), func(err error) { failures = append(failures, err) }
	to := &Local{Path: dir, Warn: r.options.Warn}
	defer to.Close()
	result, err := Restore(r.t.Context(), &r.archive, to, options)
	return result, errors.Join(append(failures, err)...)
}

func (r *rig) expect(point string, want picture) {
	r.t.Helper()
	dir := r.t.TempDir()
	if _, err := r.restore(dir, RestoreOptions{Point: point}); err != nil {
		r.t.Fatal(err)
	}
	expectPicture(r.t, pictureOf(r.t, dir), want)
}

func (r *rig) verify(options VerifyOptions) (found []Damage) {
	r.t.Helper()
	options.Progress, options.Warn, options.Found = new(Progress), r.options.Warn, func(d Damage) { found = append(found, d) }
	if _, err := Verify(r.t.Context(), &r.archive, options); err != nil {
		r.t.Fatal(err)
	}
	return found
}

func (r *rig) prune(options PruneOptions) (Pruned, error) {
	options.Now, options.Progress, options.Warn = r.store.now, new(Progress), r.options.Warn
	return Prune(r.t.Context(), &r.archive, options)
}

func expectError(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("the error is %v, and should say %q", err, words)
	}
}

// failEvery fails the requests of one kind whose paths have a prefix.
func failEvery(kind, prefix string) func(op, path string) error {
	return func(op, path string) error {
		if op == kind && strings.HasPrefix(path, prefix) {
			return errOutage
		}
		return nil
	}
}

// failFrom fails the nth request and all after it, as when the process is killed there.
func failFrom(n int64) (fault func(op, path string) error, reached func() bool) {
	var count atomic.Int64
	return func(string, string) error {
		if count.Add(1) > n {
			return errOutage
		}
		return nil
	}, func() bool { return count.Load() > n }
}

// twice is a store that finds each object there already, perhaps with other content.
type twice struct {
	*memory
	forged bool
}

func (s twice) Put(ctx context.Context, o archive.Object, data []byte, until time.Time) error {
	first := data
	if s.forged {
		first = make([]byte, len(data))
	}
	_ = s.memory.Put(ctx, o, first, until) // the response is lost
	return s.memory.Put(ctx, o, data, until)
}
