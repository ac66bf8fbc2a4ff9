package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/mounts"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// Shelf is where backups are kept: a Directory, or a bucket. Each backup has a name
// without a slash.
type Shelf interface {
	// List returns the names that begin with prefix, in any order.
	List(ctx context.Context, prefix string) ([]string, error)
	// Open returns the content of one.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// Put stores the output of write, reads it back and passes it to check, and keeps it only if check returns nil.
	// A partial backup is never visible under the name.
	Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error
	// Remove removes one.
	Remove(ctx context.Context, name string) error
}

// ErrUnreachable is wrapped by the errors of a Shelf that say nothing about the backup itself, which may be good.
var ErrUnreachable = errors.New("the backups cannot be reached")

// Directory is a Shelf in a directory, which is made when it is missing, unless its disk is not mounted.
type Directory string

// unfinished is the end of the name of a file that is being written.
const unfinished = ".tmp"

func (d Directory) path(name string) string { return filepath.Join(string(d), name) }

// checkMounted fails if the directory belongs on a disk that is not mounted.
func (d Directory) checkMounted() error { return mounts.Tables(os.ReadFile).Check(string(d)) }

// List is part of Shelf. It also lists what is left of a Put that was not finished.
func (d Directory) List(_ context.Context, prefix string) (names []string, err error) {
	if err := d.checkMounted(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(string(d))
	for _, entry := range entries {
		if entry.Type().IsRegular() && strings.HasPrefix(entry.Name(), prefix) {
			names = append(names, entry.Name())
		}
	}
	return names, err
}

// Open is part of Shelf.
func (d Directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	file, err := owner.OpenFile(d.path(name), MaxSize)
	switch {
	case err == nil:
		return file, nil
	case errors.Is(err, fs.ErrNotExist), dfs.CodeOf(err) == dfs.Corrupt:
		return nil, err
	}
	// The backup may be good, and for example belong to another user. Private adds ErrUnreachable without its text.
	return nil, fmt.Errorf("%w%w", err, dfs.Private(ErrUnreachable, ""))
}

// Put is part of Shelf. The file gets its name only after the check.
func (d Directory) Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error {
	if err := d.checkMounted(); err != nil {
		return err
	}
	temporary := name + unfinished
	err := durable.Write(d.path(temporary), write)
	if err == nil {
		err = Look(ctx, d, temporary, check)
	}
	if err == nil {
		err = os.Rename(d.path(temporary), d.path(name))
	}
	if err != nil {
		return errors.Join(err, d.Remove(ctx, temporary))
	}
	return durable.SyncDir(string(d))
}

// Remove is part of Shelf.
func (d Directory) Remove(_ context.Context, name string) error { return durable.Remove(d.path(name)) }

// Look opens a backup on a shelf and passes it to read, which need not read to the end. If ctx ends meanwhile, the
// error wraps ErrUnreachable.
func Look(ctx context.Context, shelf Shelf, name string, read func(io.Reader) error) error {
	content, err := shelf.Open(ctx, name)
	if err != nil {
		return err
	}
	defer content.Close() // only read from
	err = read(dfs.ContextReader(ctx, bufio.NewReaderSize(content, bufferSize)))
	if err != nil && ctx.Err() != nil { // read has mistaken the interruption for damage
		cause := errors.Join(ErrUnreachable, ctx.Err())
		return dfs.Errorf(dfs.Unavailable, "the reading of %s was interrupted%w", name, dfs.Private(cause, ""))
	}
	return err
}
