package model

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Twin is a remote directory and its local double. The local directory has "live", and beside it
// the doubles of one snapshot and of the trash.
type Twin struct {
	Client *client.Client
	Remote string
	Local  string
	Random *rand.Rand
	open   *operation // whose result is not known
}

// operation is one change, done both ways. Each does all or nothing.
type operation struct {
	name          string
	remote, local func() error
}

// ErrUnanswered ends a Step when the cluster does not say what came of it.
var ErrUnanswered = errors.New("no answer")

// Prepare makes both directories.
func (t *Twin) Prepare(ctx context.Context) error {
	return errors.Join(t.Client.MkdirAll(ctx, t.Remote), os.Mkdir(t.Local+"/live", 0o755))
}

// Step does one thing on both sides, and fails unless both agree whether it can be done.
func (t *Twin) Step(ctx context.Context) error {
	all := slices.Concat(t.writes(ctx), t.moves(ctx))
	o := all[t.Random.IntN(len(all))]
	remote := o.remote()
	if remote != nil && (ctx.Err() != nil || slices.Contains([]client.Code{client.ErrUnknownOutcome, client.ErrUnavailable, client.ErrTimeout}, client.CodeOf(remote))) {
		t.open = &o
		return fmt.Errorf("%s: %w: %w", o.name, ErrUnanswered, remote)
	}
	if local := o.local(); (local == nil) != (remote == nil) {
		return fmt.Errorf("%s: the sides differ: the cluster says %v, the kernel %v", o.name, remote, local)
	}
	return nil
}

// Compare fails unless both sides are the same. A Step without a response may have been done
// wholly, or not at all.
func (t *Twin) Compare(ctx context.Context) error {
	err := t.compare(ctx)
	if open := t.open; open != nil && err != nil {
		if err = cmp.Or(open.local(), t.compare(ctx)); err != nil {
			return fmt.Errorf("%s is neither done nor undone: %w", open.name, err)
		}
	}
	t.open = nil
	return err
}

func (t *Twin) compare(ctx context.Context) error {
	for local, remote := range map[string]string{"live": t.Remote, "snapshot": client.SnapshotPath(t.Remote, "s")} {
		want, errLocal := Describe(os.DirFS(t.Local), local)
		got, errRemote := Describe(t.Client.FS(ctx), remote[1:])
		if err := cmp.Or(errLocal, errRemote); err != nil {
			return err
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the sides differ: %s has\n%q; want\n%q", remote, got, want)
		}
	}
	return nil
}

// Describe returns what a directory has, by path within it: "dir", the target of a link, or the
// permissions and the checksum of a file. One that is missing has nothing, not even "".
func Describe(tree fs.FS, dir string) (map[string]string, error) {
	all := make(map[string]string)
	return all, fs.WalkDir(tree, dir, func(name string, entry fs.DirEntry, err error) error {
		switch key := strings.TrimPrefix(name, dir); {
		case entry == nil && errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
		case entry.IsDir():
			all[key] = "dir"
		case entry.Type() == fs.ModeSymlink:
			all[key], err = fs.ReadLink(tree, name)
		default:
			data, errRead := fs.ReadFile(tree, name)
			info, errInfo := entry.Info()
			if err = cmp.Or(errRead, errInfo); err == nil {
				all[key] = fmt.Sprint(info.Mode()&0o700, len(data), dfs.ChecksumOf(data))
			}
		}
		return err
	})
}

// place picks one of few paths, so that operations meet.
func (t *Twin) place() (remote, local string) {
	key := ""
	for range 1 + t.Random.IntN(3) {
		key += []string{"/a", "/a.b"}[t.Random.IntN(2)]
	}
	return t.Remote + key, t.Local + "/live" + key
}

// withParents makes the missing parents first, as the cluster does.
func withParents(name string, do func() error) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return do()
}

func (t *Twin) writes(ctx context.Context) []operation {
	c, size := t.Client, int64(t.Random.IntN(5000))
	remote, local := t.place()
	data := bytes.Repeat(fmt.Append(nil, t.Random.Uint64()), 1+t.Random.IntN(150))
	options := client.UploadOptions{ChunkSize: dfs.MinChunkSize, Overwrite: true, Late: true}
	write := func(flag int, offset int64) error {
		f, err := os.OpenFile(local, os.O_WRONLY|flag, 0o644)
		if err != nil {
			return err
		}
		_, err = f.Seek(offset, io.SeekStart)
		return errors.Join(err, second(f.Write(data)), f.Close())
	}
	return []operation{
		{"put " + remote, func() error { return second(c.Upload(ctx, remote, bytes.NewReader(data), options)) },
			func() error { return withParents(local, func() error { return write(os.O_CREATE|os.O_TRUNC, 0) }) }}, // the mode stays
		{"append " + remote, func() error { return second(c.Append(ctx, remote, bytes.NewReader(data), options)) },
			func() error { return withParents(local, func() error { return write(os.O_CREATE|os.O_APPEND, 0) }) }},
		{"write into " + remote, func() error { return second(c.Splice(ctx, remote, size, int64(len(data)), bytes.NewReader(data))) }, func() error { return write(0, size) }},
		{"truncate " + remote, func() error { return c.Truncate(ctx, remote, size) }, func() error { return os.Truncate(local, size) }},
		{"mkdir " + remote, func() error { return c.Mkdir(ctx, remote) }, func() error { return os.Mkdir(local, 0o755) }},
		{"link beside " + remote, func() error { return c.Symlink(ctx, "a", remote+"-link", client.SymlinkOptions{}) },
			func() error { return withParents(local, func() error { return os.Symlink("a", local+"-link") }) }},
		{"truncate through " + remote, func() error { return c.Truncate(ctx, remote+"-link", size) }, func() error { return os.Truncate(local+"-link", size) }},
		{"chmod " + remote, func() error {
			set, err := client.Preserving(0o755, time.Now())
			return cmp.Or(err, c.SetAttributes(ctx, remote, client.AttributeChange{Set: set}))
		}, func() error { return os.Chmod(local, 0o755) }},
	}
}

func (t *Twin) moves(ctx context.Context) []operation {
	c, snapshot, trash := t.Client, t.Local+"/snapshot", t.Local+"/trash"
	from, localFrom := t.place()
	to, localTo := t.place()
	return []operation{
		{"rename " + from + " " + to, func() error { return c.RenameWith(ctx, from, to, client.Placing{Replace: true}) }, func() error { return syscall.Rename(localFrom, localTo) }},
		{"copy " + from + " " + to, func() error { return c.CopyAll(ctx, from, to, client.Placing{}) }, func() error { return place(localFrom, localTo, copyAll) }},
		{"remove " + from, func() error { return c.Remove(ctx, from) }, func() error { return os.Remove(localFrom) }},
		{"trash " + from, func() error { return c.Delete(ctx, from, client.DeleteOptions{Recursive: true}) },
			func() error { return place(localFrom, trashed(trash, 1), os.Rename) }},
		{"restore to " + to, func() error { return t.restore(ctx, to) }, func() error { return place(trashed(trash, 0), localTo, os.Rename) }},
		{"take a snapshot", func() error { return c.TakeSnapshot(ctx, t.Remote, "s") }, func() error { return place(t.Local+"/live", snapshot, copyAll) }},
		{"delete the snapshot", func() error { return c.DeleteSnapshot(ctx, t.Remote, "s") }, func() error { return errors.Join(second(os.Stat(snapshot)), os.RemoveAll(snapshot)) }},
	}
}

// trashed names the last thing in the local trash, or so many behind it.
func trashed(trash string, behind int) string {
	entries, _ := os.ReadDir(trash) // it is missing while it is empty
	return fmt.Sprint(trash, "/", len(entries)+behind)
}

func (t *Twin) restore(ctx context.Context, to string) error {
	last := "none"
	for item, err := range t.Client.Trash(ctx, t.Remote, false) {
		if err != nil {
			return err
		}
		last = item.ID
	}
	return t.Client.Restore(ctx, last, to)
}

func second[T any](_ T, err error) error { return err }

// place brings something that exists to a path that is free.
func place(from, to string, bring func(from, to string) error) error {
	if second(os.Lstat(from)) != nil || second(os.Lstat(to)) == nil || strings.HasPrefix(to, from+"/") {
		return fs.ErrInvalid
	}
	return withParents(to, func() error { return bring(from, to) })
}

func copyAll(from, to string) error { return exec.Command("cp", "-a", from, to).Run() }
