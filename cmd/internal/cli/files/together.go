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
// so runs alone. An argument whose lookup fails runs alone, too.
type lookup[T any] func(context.Context, T) (client.Entry, error)

// runAlone is what a lookup returns to make its argument run alone: an entry that is no regular file.
var runAlone client.Entry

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
	startNext := func() {
		t := task{output: b.r.Buffered(), done: make(chan error, 1)}
		arg := args[toStart]
		workers.Go(func() { t.done <- b.noteOutage(ctx, work(t.output.Run, arg)) })
		running = append(running, t)
		load += weightOf(sizes[toStart])
		toStart++
	}
	nextFits := func() bool { return toStart < len(args) && load+weightOf(sizes[toStart]) <= bytesAtOnce }
	// Each must not stop at an interrupt, because the tasks that are running by then still have to be reported.
	err = subcommand.Each(context.WithoutCancel(ctx), b.r, args, func(arg T) error {
		i := toReport
		toReport++
		if i >= toStart { // argument i is not started yet, so nothing is running
			stopped = cmp.Or(stopped, b.stopBefore(ctx, arg))
			if stopped != nil {
				return nil
			}
			if sizes[i] == alone {
				toStart++
				return b.noteOutage(ctx, work(b.r, arg))
			}
			startNext()
		}
		if i > 0 { // nothing runs beside the first argument
			for nextFits() && b.stopBefore(ctx, arg) == nil {
				startNext()
			}
		}
		bar.show(ctx, sizes[i:])
		oldest := running[0] // the task of argument i
		err := <-oldest.done
		running = running[1:]
		load -= weightOf(sizes[i])
		prints := err != nil || !oldest.output.Empty()
		bar.advance(sizes[i], prints)
		return cmp.Or(oldest.output.Flush(), err)
	})
	bar.drop()
	return cmp.Or(stopped, err)
}

// weightOf returns how much of bytesAtOnce a file takes. Its minimum limits small files to filesAtOnce at a
// time.
func weightOf(size int64) int64 { return max(size, bytesAtOnce/filesAtOnce) }

// sizesOf looks up the arguments, and returns how many bytes each transfers: 0 if the subcommand transfers nothing.
// An argument that must run alone gets the constant alone instead. That applies in a dry run, to anything but a
// regular file, to a transfer of bytesAtOnce or more, and to a hard link of an earlier argument. sizesOf fails only
// in an outage.
func sizesOf[T any](ctx context.Context, b *bulk, args []T, look lookup[T]) ([]int64, error) {
	sizes, inodes := make([]int64, len(args)), make([]uint64, len(args))
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(filesAtOnce)
	for i, arg := range args {
		sizes[i] = alone // unless the lookup finds a regular file
		if b.dry || groupCtx.Err() != nil {
			continue
		}
		group.Go(func() error {
			file, err := look(groupCtx, arg)
			if unanswered(err) && ctx.Err() == nil {
				b.outage.Store(true)
				return err
			}
			if err == nil && file.Type == client.TypeFile {
				inodes[i] = file.Inode
				sizes[i] = 0
				if b.transfers {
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
func (b *bulk) eachPath(ctx context.Context, args []string, pathsOf func(*subcommand.Run, string) ([]dfs.Path, error), work func(*subcommand.Run, dfs.Path) error) error {
	lookUpArg := func(ctx context.Context, arg string) (client.Entry, error) {
		if anyWildcard(arg) && !b.r.NoGlob { // it may be a pattern
			return runAlone, nil
		}
		return b.source(ctx, arg)
	}
	lookUpMatch := func(ctx context.Context, p dfs.Path) (client.Entry, error) { return b.c.Lstat(ctx, p.String()) }
	return together(ctx, b, args, lookUpArg, func(r *subcommand.Run, arg string) error {
		switch paths, err := pathsOf(r, arg); {
		case err != nil:
			return err
		case len(paths) == 1:
			return work(r, paths[0])
		default:
			return together(ctx, b, paths, lookUpMatch, work)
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
// returns file unchanged, or runAlone if something other than a regular file is at the target.
func (b *bulk) replacing(ctx context.Context, file client.Entry, location remoteLocation, name string) (client.Entry, error) {
	to, err := location.of(name)
	if err != nil {
		return client.Entry{}, err
	}
	old, err := b.c.Lstat(ctx, to.String())
	if err == nil && old.Type != client.TypeFile {
		return runAlone, nil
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
	wanted := s.transfers && !s.noProgress && !s.r.JSON && !s.r.Verbose
	if s.bar != nil || !wanted || !showsProgress(s.r) {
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
	s.left--
	if prints {
		s.drop()
	} else if s.left == 0 {
		s.bar.end(nil)
		s.bar = nil
	}
}

// drop removes the bar from the terminal.
func (s *stretchBar) drop() {
	s.bar.end(context.Canceled) // any error erases the bar
	s.bar = nil
}
