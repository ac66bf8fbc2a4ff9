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

// UploadMany stores many files, each as Upload does. It keeps 128 uploads in flight, which fills the batches in
// which small files travel. Only four of them may be larger than 64 KiB, so it needs the memory of four uploads and
// 8 MiB.
//
// It works while its result is ranged over, and yields one result for each item, with the item's Path, in the order
// of completion. A file that fails stops no other. When ctx ends, no more items are taken, and the last thing yielded
// is an error with an empty Path. Nothing is yielded while the iterator items blocks, so that iterator must not wait
// for results. Leaving the loop interrupts the uploads in flight; each of their files is stored wholly or not at all.
func (c *Client) UploadMany(ctx context.Context, items iter.Seq[UploadItem]) iter.Seq2[UploadResult, error] {
	// With these arguments each upload costs 1, whatever its size, so the budget is a semaphore with manyLarge slots.
	large := upload.NewBudget(manyLarge, manyLarge, manyLarge)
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
		// A large file must wait for a slot. It is opened again afterwards, because during the wait the file may be
		// replaced, and the access tokens may expire.
		v.Close()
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
	closeErr := lent.Close()
	return entry, cmp.Or(err, download.Unwritable(closeErr))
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
	streamBusy   = 1 << iota // a Read or Write is running
	streamClosed             // Close has been called
)

func (s *lentStream) Read(p []byte) (int, error)  { return s.transfer(p) }
func (s *lentStream) Write(p []byte) (int, error) { return s.transfer(p) }

// transfer calls move, and then closes the stream if Close was called meanwhile.
func (s *lentStream) transfer(p []byte) (int, error) {
	if !s.state.CompareAndSwap(0, streamBusy) {
		return 0, fs.ErrClosed
	}
	n, err := s.move(p)
	previous := s.state.And(streamClosed) // clears streamBusy
	if previous&streamClosed != 0 {
		err = cmp.Or(err, s.close())
	}
	return n, err
}

func (s *lentStream) Close() error {
	previous := s.state.Or(streamClosed)
	if previous != 0 { // the stream is closed already, or the running transfer will close it
		return nil
	}
	return s.close()
}

// many calls work for each item, for up to manyFiles items at once, and yields the results. Items are taken, and
// results yielded, on the caller's goroutine.
func many[I, R any](ctx context.Context, items iter.Seq[I], work func(context.Context, I) (R, error)) iter.Seq2[R, error] {
	return func(yield func(R, error) bool) {
		var workers sync.WaitGroup
		defer workers.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		results := make(chan frame.Result[R], manyFiles)
		pending := 0 // items that were begun, and whose results are not yet yielded
		// drainTo yields all results that are ready, and waits for more while over limit items are pending. It
		// returns false if the caller has left the loop.
		drainTo := func(limit int) bool {
			for pending > limit || len(results) > 0 {
				result := <-results
				pending--
				if !yield(result.Response, resultOf(result.Err)) {
					return false
				}
			}
			return true
		}
		for item := range items {
			pending++
			workers.Go(func() {
				batch.GrowStack() // growing the stack now is cheaper than deep inside a request
				result, err := work(ctx, item)
				results <- frame.Result[R]{Response: result, Err: err}
			})
			if !drainTo(manyFiles - 1) { // make room for the next item
				return
			}
			if ctx.Err() != nil {
				break
			}
		}
		if drainTo(0) && ctx.Err() != nil {
			var none R
			err := waiting.Interrupted(ctx, "the transfer was interrupted; there may be files that were not begun")
			yield(none, resultOf(err))
		}
	}
}
