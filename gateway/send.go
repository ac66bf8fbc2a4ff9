package gateway

import (
	"bytes"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A download borrows buffers to read ahead while its client is fast. It gives them back as soon as the
// client turns out slow, and goes on with a buffer of leanBytes. Every leanRound bytes, it borrows again if the
// client has become fast.
const (
	slowRate   = 1 << 20     // bytes a second
	rateWindow = time.Second // of waiting for the client, after which its rate is measured
	leanRound  = 16 << 20    // bytes
	freeLayout = 64 << 10    // bytes for a file's list of chunks that every download is guaranteed
)

// errSlowClient ends a round of a download.
var errSlowClient = errors.New("the client is slow")

// Send responds with a range of a file. The status is written only with the first bytes, so that a file that cannot
// be read still gets an error response.
func (x *Exchange) Send(status int, file *client.File, offset, length int64) error {
	if length <= dfs.BlockSize { // in one piece, which needs no goroutine to watch it
		body := shortBodies.Get().(*bytes.Buffer)
		defer shortBodies.Put(body)
		body.Reset()
		if err := file.WriteRange(body, offset, length, length); err != nil {
			return retryableIfGone(err)
		}
		return x.sendWhole(status, body.Bytes())
	}
	if err := x.admitDownload(int64(file.Entry().Chunks) * ChunkRecord); err != nil {
		return err
	}
	w := &download{x: x, status: status}
	defer w.start.Do(func() { w.abandoned = true }) // keeps a late Write from sending the status
	for w.sent < length {
		if err := w.round(file, offset+w.sent, length-w.sent); err != nil {
			return retryableIfGone(err)
		}
	}
	return nil
}

// admitDownload waits for a transfer slot, and moves the memory of the file's list of chunks (layout bytes) from
// the request's account to the reserve of transfers. If it stayed in the account, slow downloads would use up the
// budget that listings need.
func (x *Exchange) admitDownload(layout int64) error {
	if err := x.gateway.admitTransfer(x.Context, x.Address, x.Defer); err != nil {
		return err
	}
	if beyond := layout - freeLayout; beyond > 0 {
		if !x.gateway.reserve.await(x.Context, beyond) {
			return errNoMemory
		}
		x.Defer(func() { x.gateway.reserve.release(beyond) })
	}
	x.Account.Give(layout)
	return nil
}

// retryableIfGone turns "not found" during a download into an error that clients retry: the content is gone, but the
// path may well have a newer file.
func retryableIfGone(err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return dfs.Errorf(dfs.Unavailable, "%w", err)
	}
	return err
}

// download is the writer of a response's body. It works in rounds, each of which is one File.WriteRange with a
// fixed amount of memory. A round that fails may leave a goroutine behind that still calls Write.
type download struct {
	x         *Exchange
	status    int
	start     sync.Once // either the first Write sends the status, or the end of Send sets abandoned
	abandoned bool      // Send has returned before anything was written

	sent     int64 // bytes, in all rounds
	borrowed bool  // this round has more than leanBytes
	slow     bool  // the client was below slowRate when last measured

	// The current window, in which the client's rate is measured.
	windowTime  time.Duration // spent waiting for the client
	windowBytes int64
}

// round sends bytes from offset on. With borrowed memory, it sends all that are left, unless the client turns out
// slow. Otherwise it sends at most leanRound bytes.
func (w *download) round(file *client.File, offset, left int64) error {
	memory := int64(leanBytes)
	if !w.slow {
		var giveBack func()
		memory, giveBack = w.x.gateway.borrowForDownload(left)
		defer giveBack()
	}
	w.borrowed = memory > leanBytes && left > leanBytes
	if !w.borrowed {
		left = min(left, leanRound)
	}
	err := file.WriteRange(w, offset, left, memory)
	if errors.Is(err, errSlowClient) {
		return nil
	}
	return err
}

// Write sends p in pieces, and measures the client's rate. It fails with errSlowClient to make the round give its
// borrowed memory back.
func (w *download) Write(p []byte) (written int, _ error) {
	w.start.Do(func() { w.x.WriteHeader(w.status) })
	if w.abandoned {
		return 0, net.ErrClosed
	}
	for written < len(p) {
		if w.slow && w.borrowed {
			return written, errSlowClient
		}
		began := time.Now()
		n, err := w.x.Write(p[written:min(len(p), written+leanBytes)])
		written += n
		w.sent += int64(n)
		if err != nil {
			return written, err
		}
		w.measure(int64(n), time.Since(began))
	}
	return written, nil
}

// measure records that the client has received some bytes in some time, and updates w.slow at the end of a window.
func (w *download) measure(bytes int64, took time.Duration) {
	w.windowBytes += bytes
	w.windowTime += took
	if w.windowTime >= rateWindow || w.windowBytes >= leanRound {
		w.slow = float64(w.windowBytes) < slowRate*w.windowTime.Seconds()
		w.windowBytes = 0
		w.windowTime = 0
	}
}
