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
	nameSet      int    // numbers the set of file names that Meta works on; see Renew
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

// Put returns a Work that uploads files of size bytes. A nil replication means the cluster's default.
func (f *Field) Put(size int64, replication *int) Work {
	return func(ctx context.Context, i int64) (int64, error) {
		_, err := f.c.Upload(ctx, f.path("files", i), f.content(i, size), client.UploadOptions{Size: size, Replication: replication})
		return size, err
	}
}

// Get returns a Work that downloads, in turn, the first count files that Put has stored, and discards their bytes.
func (f *Field) Get(count int64) Work {
	return func(ctx context.Context, i int64) (int64, error) {
		file, err := f.c.Download(ctx, f.path("files", i%count), io.Discard, client.DownloadOptions{})
		return file.Size, err
	}
}

// GetRange is like Get, but reads only up to length bytes, at scattered offsets. size is the size of the files.
func (f *Field) GetRange(count, size, length int64) Work {
	return func(ctx context.Context, i int64) (int64, error) {
		const stride = 7919 * 4096 // a prime number of pages
		lastOffset := max(size-length, 0)
		at := int64(uint64(i*stride) % uint64(lastOffset+1))
		return f.c.ReadRange(ctx, f.path("files", i%count), io.Discard, at, length)
	}
}

// MetaKinds are the operations on the namespace that Meta knows.
func MetaKinds() []string { return []string{"mkdir", "create", "stat", "list", "rename", "delete"} }

// Renew switches Meta to a new set of file names. Call it after rename or delete, which use up the present set.
func (f *Field) Renew() { f.nameSet++ }

// Meta returns a Work for one of MetaKinds. mkdir makes directories, and create makes empty files. stat, list,
// rename and delete work on those files, rename and delete on each only once. made is the number of files that
// create has made; mkdir and create ignore it.
func (f *Field) Meta(kind string, made int64) (Work, error) {
	if !slices.Contains(MetaKinds(), kind) {
		return nil, dfs.Errorf(dfs.Invalid, "there is no operation %.40q: choose among %v", kind, MetaKinds())
	}
	return func(ctx context.Context, i int64) (int64, error) {
		names := fmt.Sprintf("names%d", f.nameSet)
		var name string
		switch kind {
		case "mkdir":
			name = f.path("directories", i)
		case "create":
			name = f.path(names, i)
		default: // one of the files that create has made
			name = f.path(names, i%max(made, 1))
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
