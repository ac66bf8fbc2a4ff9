package client

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

const (
	manyFiles = 2 * frame.MaxItems // under way at once: one batch fills while another travels
	manyLarge = 4                  // of those, how many may be larger than 64 KiB
)

// UploadItem is one file for UploadMany.
type UploadItem struct {
	Path string
	// Open is called when the upload of the file begins. What it returns is closed afterwards.
	Open    func() (io.ReadCloser, error)
	Options UploadOptions
}

// DownloadItem is one file for DownloadMany.
type DownloadItem struct {
	Path string
	// Create is called when the file has been found. What it returns is closed afterwards, also
	// when the download fails half way, and a failure of Close is one of the file.
	Create func(Entry) (io.WriteCloser, error)
}

// UploadMany stores many files, each as Upload does. It keeps 128 under way, which fills the
// batches in which small files travel; only four of them are larger than 64 KiB, so memory
// stays that of four uploads and 8 MiB.
//
// It works while its result is ranged over, and yields each item once, in the order in which
// they end, with the Path of the item in the result. A file that fails stops no other. When ctx
// ends, no more items are taken, and the last thing yielded is an error with an empty Path.
// Nothing is yielded while items blocks, so items must not wait for results.
// To leave the loop interrupts the files under way, of which each is stored wholly or not at all.
func (c *Client) UploadMany(ctx context.Context, items iter.Seq[UploadItem]) iter.Seq2[UploadResult, error] {
	large := upload.NewBudget(manyLarge, manyLarge, manyLarge) // at least and at most manyLarge at once
	return many(ctx, items, func(ctx context.Context, item UploadItem) (UploadResult, error) {
		result, err := c.uploadItem(ctx, item, large)
		result.Path = item.Path
		return result, err
	})
}

func (c *Client) uploadItem(ctx context.Context, item UploadItem, large *upload.Budget) (UploadResult, error) {
	path, err := dfs.ParsePath(item.Path)
	if err != nil {
		return UploadResult{}, err
	}
	source, err := item.Open()
	if err != nil {
		return UploadResult{}, upload.Unreadable(err)
	}
	lent := &lentStream{move: source.Read, close: source.Close}
	defer lent.Close() // only read from
	return c.upload(ctx, path, lent, item.Options, large)
}

// DownloadMany is to Download what UploadMany is to Upload.
func (c *Client) DownloadMany(ctx context.Context, items iter.Seq[DownloadItem]) iter.Seq2[Entry, error] {
	large := make(waiting.Semaphore, manyLarge)
	return many(ctx, items, func(ctx context.Context, item DownloadItem) (Entry, error) {
		entry, err := c.downloadItem(ctx, item, large)
		entry.Path = item.Path
		return entry, err
	})
}

func (c *Client) downloadItem(ctx context.Context, item DownloadItem, large waiting.Semaphore) (Entry, error) {
	v, err := c.downloads.Open(ctx, item.Path)
	if err == nil && v.File.Size > upload.MaxSmall {
		v.Close() // during the wait the file may be replaced, and the access tokens may expire
		if err := large.Take(ctx); err != nil {
			return Entry{}, v.Interrupted(ctx, err)
		}
		defer large.Give()
		v, err = c.downloads.Open(ctx, item.Path)
	}
	if err != nil {
		return Entry{}, err
	}
	defer v.Close()
	entry := layoutOf(v.File).Entry()
	w, err := item.Create(entry)
	if err != nil {
		return entry, download.Unwritable(err)
	}
	lent := &lentStream{move: w.Write, close: w.Close}
	err = v.Write(ctx, lent, 0, v.File.Size, nil)
	return entry, cmp.Or(err, download.Unwritable(lent.Close()))
}

// lentStream wraps the caller's reader or writer so that it is never closed during a Read or Write. An interrupted
// transfer may return while such a call still blocks. Close then only sets a flag, and the blocked call closes the
// stream when it returns.
type lentStream struct {
	move  func([]byte) (int, error) // the Read or the Write of the stream
	close func() error
	state atomic.Uint32
}

// The bits of the state of a lentStream.
const (
	streamBusy = 1 << iota
	streamClosed
)

func (s *lentStream) Read(p []byte) (int, error) {
	if !s.state.CompareAndSwap(0, streamBusy) {
		return 0, fs.ErrClosed
	}
	n, err := s.move(p)
	if s.state.And(streamClosed)&streamClosed != 0 { // clears streamBusy; Close may have been called meanwhile
		err = cmp.Or(err, s.close())
	}
	return n, err
}

// Write can share the code of Read, because move decides the direction.
func (s *lentStream) Write(p []byte) (int, error) { return s.Read(p) }

func (s *lentStream) Close() error {
	if s.state.Or(streamClosed) != 0 { // closed already, or busy: then the blocked call closes it
		return nil
	}
	return s.close()
}

// many does work for manyFiles items at once. Items are taken, and results yielded, on the
// caller's goroutine.
func many[I, R any](ctx context.Context, items iter.Seq[I], work func(context.Context, I) (R, error)) iter.Seq2[R, error] {
	return func(yield func(R, error) bool) {
		var workers sync.WaitGroup
		defer workers.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		ended, running := make(chan frame.Result[R], manyFiles), 0
		// downTo yields the finished results, and waits until no more than most items are running. It returns false
		// if the caller has left the loop.
		downTo := func(most int) bool {
			for ; running > most || len(ended) > 0; running-- {
				if one := <-ended; !yield(one.Response, resultOf(one.Err)) {
					return false
				}
			}
			return true
		}
		for item := range items {
			running++
			workers.Go(func() {
				batch.GrowStack() // growing the stack now is cheaper than deep inside a request
				result, err := work(ctx, item)
				ended <- frame.Result[R]{Response: result, Err: err}
			})
			if !downTo(manyFiles - 1) {
				return
			}
			if ctx.Err() != nil {
				break
			}
		}
		if downTo(0) && ctx.Err() != nil {
			yield(*new(R), resultOf(waiting.Interrupted(ctx, "the transfer was interrupted; there may be files that were not begun")))
		}
	}
}
