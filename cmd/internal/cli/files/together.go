package files

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	filesAtOnce = 32
	bytesAtOnce = 8 << 20
	alone       = bytesAtOnce // the size of an argument beside which nothing else runs

	probeTimeout = 5 * time.Second
)

// bulk is a subcommand that works on many files at once, which then share requests, log entries and fsyncs.
type bulk struct {
	r *subcommand.Run
	c *client.Client

	dry        bool // its checks build on each other, so it takes one file at a time
	transfers  bool // it moves the bytes of its files
	downloads  bool // a file whose DataNodes are down is no outage
	noProgress bool

	outage atomic.Bool
}

// A lookup returns the file that an argument stands for. Anything else, like a directory or a link, may
// lie on the way to what another argument means, and so runs alone.
type lookup[T any] func(context.Context, T) (client.Entry, error)

// task is the work on one argument.
type task struct {
	output *subcommand.Buffered
	done   chan error
}

// together is subcommand.Each that works on several files at once. Output and errors keep the order of the
// arguments. The first runs alone, since it may make the directory of the others. After an interrupt or an
// outage, no further one begins.
func together[T any](ctx context.Context, b *bulk, args []T, look lookup[T], work func(*subcommand.Run, T) error) error {
	if len(args) == 1 {
		return work(b.r, args[0])
	}
	sizes, err := sizesOf(ctx, b, args, look)
	if err != nil {
		return err
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	var running []task
	var load int64
	var stopped error
	bar := stretchBar{bulk: b}
	next, begun := 0, 0 // the arguments that are told of and begun
	err = subcommand.Each(context.WithoutCancel(ctx), b.r, args, func(arg T) error {
		i := next
		next++
		if i >= begun {
			if stopped = cmp.Or(stopped, b.stopBefore(ctx, arg)); stopped != nil {
				return nil
			}
			if sizes[i] == alone {
				begun++
				return b.noteOutage(ctx, work(b.r, arg))
			}
		}
		for begun == i || i > 0 && begun < len(args) && load+weightOf(sizes[begun]) <= bytesAtOnce && b.stopBefore(ctx, arg) == nil {
			t, arg := task{b.r.Buffered(), make(chan error, 1)}, args[begun]
			workers.Go(func() { t.done <- b.noteOutage(ctx, work(t.output.Run, arg)) })
			running, load = append(running, t), load+weightOf(sizes[begun])
			begun++
		}
		bar.show(ctx, sizes[i:])
		t := running[0]
		err := <-t.done
		running, load = running[1:], load-weightOf(sizes[i])
		bar.advance(sizes[i], err != nil || !t.output.Empty())
		return cmp.Or(t.output.Flush(), err)
	})
	bar.drop()
	return cmp.Or(stopped, err)
}

func weightOf(size int64) int64 { return max(size, bytesAtOnce/filesAtOnce) }

// sizesOf returns the bytes that each argument moves, or alone. It fails only in an outage.
func sizesOf[T any](ctx context.Context, b *bulk, args []T, look lookup[T]) ([]int64, error) {
	sizes, inodes := make([]int64, len(args)), make([]uint64, len(args))
	group, looking := errgroup.WithContext(ctx)
	group.SetLimit(filesAtOnce)
	for i, arg := range args {
		if sizes[i] = alone; b.dry || looking.Err() != nil {
			continue
		}
		group.Go(func() error {
			file, err := look(looking, arg)
			if unanswered(err) && ctx.Err() == nil {
				b.outage.Store(true)
				return err
			}
			if err == nil && file.Type == client.TypeFile {
				if sizes[i], inodes[i] = 0, file.Inode; b.transfers {
					sizes[i] = min(file.Size, alone)
				}
			}
			return nil
		})
	}
	err := group.Wait()
	seen := make(map[uint64]bool)
	for i, inode := range inodes {
		if inode != 0 && seen[inode] {
			sizes[i] = alone
		}
		seen[inode] = true
	}
	return sizes, err
}

func unanswered(err error) bool { return dfs.Unanswered(err) || dfs.CodeOf(err) == dfs.UnknownOutcome }

// noteOutage returns err.
func (b *bulk) noteOutage(ctx context.Context, err error) error {
	cause := err
	if b.downloads && unanswered(err) {
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		_, cause = b.c.Stat(probe, "/")
	}
	if unanswered(cause) {
		b.outage.Store(true)
	}
	return err
}

// stopBefore returns why the work on an argument must not begin, or nil.
func (b *bulk) stopBefore(ctx context.Context, arg any) error {
	switch {
	case ctx.Err() != nil:
		return dfs.Errorf(dfs.Unavailable, "interrupted before %v", arg)
	case b.outage.Load():
		return dfs.Errorf(dfs.Unavailable, "stopped before %v, because the cluster is unavailable", arg)
	}
	return nil
}

// eachPath is the function of that name for a change. A pattern is expanded when all before it is done.
func (b *bulk) eachPath(ctx context.Context, args []string, expand func(*subcommand.Run, string) ([]dfs.Path, error), work func(*subcommand.Run, dfs.Path) error) error {
	named := func(ctx context.Context, arg string) (client.Entry, error) {
		if anyWildcard(arg) && !b.r.NoGlob {
			return client.Entry{}, nil
		}
		return b.source(ctx, arg)
	}
	matched := func(ctx context.Context, path dfs.Path) (client.Entry, error) { return b.c.Lstat(ctx, path.String()) }
	return together(ctx, b, args, named, func(r *subcommand.Run, arg string) error {
		switch paths, err := expand(r, arg); {
		case err != nil:
			return err
		case len(paths) == 1:
			return work(r, paths[0])
		default:
			return together(ctx, b, paths, matched, work)
		}
	})
}

// source is the lookup of a path in the cluster, as it was typed.
func (b *bulk) source(ctx context.Context, arg string) (client.Entry, error) {
	path, _, err := remoteSource(arg)
	if err != nil {
		return client.Entry{}, err
	}
	return b.c.Lstat(ctx, path.String())
}

// replacing is the lookup of a file that may replace what has its name in a directory.
func (b *bulk) replacing(ctx context.Context, file client.Entry, location remoteLocation, name string) (client.Entry, error) {
	to, err := location.of(name)
	if err != nil {
		return client.Entry{}, err
	}
	old, err := b.c.Lstat(ctx, to.String())
	if err == nil && old.Type != client.TypeFile {
		return client.Entry{}, nil
	}
	return file, unlessMissing(err)
}

// stretchBar is the one progress bar of files that follow each other. What runs alone draws its own.
type stretchBar struct {
	*bulk
	bar  *progress
	left int // files
}

// show begins a bar for the first of these files and those that follow it, unless there is one.
func (s *stretchBar) show(ctx context.Context, sizes []int64) {
	if s.bar != nil || !s.transfers || s.noProgress || s.r.JSON || s.r.Verbose || !showsProgress(s.r) {
		return
	}
	var bytes int64
	for s.left = 0; s.left < len(sizes) && sizes[s.left] != alone; s.left++ {
		bytes += sizes[s.left]
	}
	s.bar = newProgress(ctx, s.r, fmt.Sprintf("%d files", s.left), bytes)
}

// advance counts a file. The bar makes way if something is printed of it.
func (s *stretchBar) advance(size int64, prints bool) {
	s.bar.add(size)
	if s.left--; prints {
		s.drop()
	} else if s.left == 0 {
		s.bar.end(nil)
		s.bar = nil
	}
}

func (s *stretchBar) drop() {
	s.bar.end(context.Canceled)
	s.bar = nil
}
