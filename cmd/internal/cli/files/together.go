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
	// filesAtOnce and bytesAtOnce bound the work that runs concurrently. See weightOf.
	filesAtOnce = 32
	bytesAtOnce = 8 << 20
	alone       = bytesAtOnce // as the size of an argument: it takes the whole budget, so nothing runs beside it

	// probeTimeout bounds the request by which noteOutage checks that the NameNodes respond.
	probeTimeout = 5 * time.Second
)

// bulk is a subcommand that works on many files at once, which then share requests, log entries and fsyncs.
type bulk struct {
	r *subcommand.Run
	c *client.Client

	dry        bool // --dry-run: each check builds on the earlier ones, so files go one at a time
	transfers  bool // the subcommand uploads or downloads, so the sizes of files count
	downloads  bool // the subcommand downloads: a file whose DataNodes are down is no outage
	noProgress bool

	outage atomic.Bool // the cluster has stopped responding, so no further argument is started
}

// A lookup returns the file that an argument stands for, so that together can schedule it. Only regular files
// run concurrently. Anything else, like a directory or a link, may be part of the path of another argument, and
// so runs alone. A lookup returns an empty Entry to make an argument run alone; an error has that effect, too.
type lookup[T any] func(context.Context, T) (client.Entry, error)

// task is the work on one argument, in a goroutine. Its output is buffered until the earlier arguments are
// printed.
type task struct {
	output *subcommand.Buffered
	done   chan error
}

// together calls work for each argument, like subcommand.Each, but works on several files at once. Output and
// errors keep the order of the arguments. The first argument runs alone, since it may create the directory that
// the others go into. After an interrupt or an outage, no further argument is started.
//
// The arguments pass through a sliding window. Each step starts as many further arguments as fit into
// bytesAtOnce, then waits for the oldest running one and prints its result.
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
	var running []task // started and not yet reported, oldest first
	var load int64     // the sum of their weights
	var stopped error  // why the remaining arguments are skipped
	bar := stretchBar{bulk: b}
	toReport, toStart := 0, 0 // indexes in args: the next argument to report, and the next to start
	err = subcommand.Each(context.WithoutCancel(ctx), b.r, args, func(arg T) error {
		i := toReport
		toReport++
		if i >= toStart { // argument i is not started yet, so nothing is running
			if stopped = cmp.Or(stopped, b.stopBefore(ctx, arg)); stopped != nil {
				return nil
			}
			if sizes[i] == alone {
				toStart++
				return b.noteOutage(ctx, work(b.r, arg))
			}
		}
		// Start argument i if it is not running yet. Then, unless i is the first argument, start the following
		// ones for as long as they fit into the budget and there is no reason to stop.
		for toStart == i || i > 0 && toStart < len(args) && load+weightOf(sizes[toStart]) <= bytesAtOnce && b.stopBefore(ctx, arg) == nil {
			t, arg := task{b.r.Buffered(), make(chan error, 1)}, args[toStart]
			workers.Go(func() { t.done <- b.noteOutage(ctx, work(t.output.Run, arg)) })
			running, load = append(running, t), load+weightOf(sizes[toStart])
			toStart++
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

// weightOf returns how much of bytesAtOnce a file takes. Its minimum limits small files to filesAtOnce at a
// time.
func weightOf(size int64) int64 { return max(size, bytesAtOnce/filesAtOnce) }

// sizesOf returns for each argument the bytes that it transfers (0 if the subcommand transfers nothing), or the
// constant alone if it must run alone. That is so in a dry run, for anything but a regular file, for a file of
// bytesAtOnce or more, and for a further name of a file that came earlier. sizesOf fails only in an outage.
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
		if inode != 0 && seen[inode] { // 0: a local file, or one that was not looked up
			sizes[i] = alone
		}
		seen[inode] = true
	}
	return sizes, err
}

// unanswered tells whether a request got no response, so that the cluster may be down.
func unanswered(err error) bool { return dfs.Unanswered(err) || dfs.CodeOf(err) == dfs.UnknownOutcome }

// noteOutage records an outage if err, the result of one argument, shows that the cluster does not respond. It
// returns err unchanged. A download also gets no response if only the DataNodes of its file are down, so there
// it is an outage only if the NameNodes do not respond to a Stat either.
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

// eachPath calls work for each path that the arguments stand for, like the function eachPath in paths.go, but on
// several files at once. It is for subcommands that change files. A pattern runs alone, so it is expanded only
// when all earlier arguments are done; its matches then run concurrently.
func (b *bulk) eachPath(ctx context.Context, args []string, expand func(*subcommand.Run, string) ([]dfs.Path, error), work func(*subcommand.Run, dfs.Path) error) error {
	named := func(ctx context.Context, arg string) (client.Entry, error) {
		if anyWildcard(arg) && !b.r.NoGlob {
			return client.Entry{}, nil // it may be a pattern: run it alone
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

// replacing completes the lookup of a file that goes to location under name, and may replace what is there. It
// returns file, or an empty Entry (run alone) if something other than a regular file has that name.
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

// stretchBar is the shared progress bar of a stretch: consecutive arguments that run concurrently. An argument
// that runs alone draws its own bar.
type stretchBar struct {
	*bulk
	bar  *progress
	left int // files of the stretch that are not finished
}

// show starts a bar, unless one is shown already. It covers sizes up to the first argument that runs alone.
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

// advance counts a finished file. If the file has output or an error to print, the bar is removed to make way.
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
