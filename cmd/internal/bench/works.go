package bench

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// DefaultPerDirectory is how many names a directory gets. It avoids both extremes: one huge directory, and very
// many small ones.
const DefaultPerDirectory = 1000

// Field is the directory that a measurement works in.
type Field struct {
	c            *client.Client
	root         string
	data         []byte // random, for files to be cut from
	nameSet      int    // numbers the current set of names; rename and delete use a set up (see Renew)
	perDirectory int64
}

// NewField makes a directory of its own below parent. Remove removes it.
func NewField(ctx context.Context, c *client.Client, parent string) (*Field, error) {
	root := path.Join(parent, "bench-"+dfs.RandomHex()[:8])
	if err := c.MkdirAll(ctx, root); err != nil {
		return nil, err
	}
	f := &Field{c: c, root: root, data: make([]byte, 8<<20), perDirectory: DefaultPerDirectory}
	var seed [32]byte
	_, _ = rand.NewChaCha8(seed).Read(f.data) // never fails
	return f, nil
}

// Root returns the directory.
func (f *Field) Root() string { return f.root }

// SetPerDirectory lets each directory have count names instead of
// DefaultPerDirectory. It is to be called before any Work is made.
func (f *Field) SetPerDirectory(count int64) { f.perDirectory = max(count, 1) }

// Part returns a Field in the subdirectory name, so that its files do not collide with others. The subdirectory
// is created with its first file.
func (f *Field) Part(name string) *Field {
	return &Field{c: f.c, root: f.root + "/" + name, data: f.data, perDirectory: f.perDirectory}
}

// Remove removes everything that was made.
func (f *Field) Remove(ctx context.Context) error { return f.c.RemoveAll(ctx, f.root) }

// path returns ROOT/kind/DIR/i for the i-th name of a kind. Each DIR takes perDirectory names.
func (f *Field) path(kind string, i int64) string {
	return fmt.Sprintf("%s/%s/%d/%d", f.root, kind, i/f.perDirectory, i)
}

// content returns size bytes for file i. Each file starts at another offset of f.data (7919 is a prime), so that
// their contents differ.
func (f *Field) content(i, size int64) io.Reader {
	at := int(uint64(i*7919) % uint64(len(f.data)))
	return io.LimitReader(&cycle{data: f.data, at: at}, size)
}

// cycle reads data from the offset at, round and round without end.
type cycle struct {
	data []byte
	at   int
}

func (c *cycle) Read(p []byte) (int, error) {
	n := copy(p, c.data[c.at:])
	c.at = (c.at + n) % len(c.data)
	return n, nil
}

// Put stores files of size bytes. A nil replication means the cluster's default.
func (f *Field) Put(size int64, replication *int) Work {
	return func(ctx context.Context, i int64) (int64, error) {
		_, err := f.c.Upload(ctx, f.path("files", i), f.content(i, size), client.UploadOptions{Size: size, Replication: replication})
		return size, err
	}
}

// Get reads files, of which Put has stored count, and throws the bytes away.
func (f *Field) Get(count int64) Work {
	return func(ctx context.Context, i int64) (int64, error) {
		file, err := f.c.Download(ctx, f.path("files", i%count), io.Discard, client.DownloadOptions{})
		return file.Size, err
	}
}

// GetRange reads up to length bytes of files, of which Put has stored count,
// from places all over them.
func (f *Field) GetRange(count, size, length int64) Work {
	return func(ctx context.Context, i int64) (int64, error) {
		at := int64(uint64(i*7919*4096) % uint64(max(size-length, 0)+1)) // a prime number of pages further each time
		return f.c.ReadRange(ctx, f.path("files", i%count), io.Discard, at, length)
	}
}

// MetaKinds are the operations on the namespace that Meta knows.
func MetaKinds() []string { return []string{"mkdir", "create", "stat", "list", "rename", "delete"} }

// Renew lets create begin with new names: rename and delete have used up the
// old ones.
func (f *Field) Renew() { f.nameSet++ }

// Meta is an operation on the namespace: mkdir makes directories, create empty
// files; stat, list, rename and delete work on files that create has made,
// rename and delete on each only once. Made is how many there are.
func (f *Field) Meta(kind string, made int64) (Work, error) {
	if !slices.Contains(MetaKinds(), kind) {
		return nil, dfs.Errorf(dfs.Invalid, "there is no operation %.40q: choose among %v", kind, MetaKinds())
	}
	return func(ctx context.Context, i int64) (int64, error) {
		names := fmt.Sprintf("names%d", f.nameSet)
		name := f.path(names, i%max(made, 1))
		switch kind {
		case "mkdir":
			name = f.path("directories", i)
		case "create":
			name = f.path(names, i)
		}
		return 0, f.meta(ctx, kind, name)
	}, nil
}

func (f *Field) meta(ctx context.Context, kind, name string) error {
	switch kind {
	case "mkdir":
		return f.c.MkdirAll(ctx, name)
	case "create":
		_, err := f.c.Upload(ctx, name, f.content(0, 0), client.UploadOptions{})
		return err
	case "list":
		for _, err := range f.c.List(ctx, path.Dir(name)) {
			if err != nil {
				return err
			}
		}
		return nil
	case "rename":
		return f.c.Rename(ctx, name, name+".moved")
	case "delete":
		return f.c.Remove(ctx, name)
	}
	_, err := f.c.Stat(ctx, name) // the kind "stat"
	return err
}
