package download

import (
	"sync/atomic"
	"time"
)

const (
	longStream   = 64 // pieces; a shorter stream is over before much is known of its reader
	firstPieces  = 16 // these decide nothing: connections are made then, and buffers touched for the first time
	waitFraction = 3  // a reader seldom waits if it does so for at most a third of the time
)

// appetite measures how much the reader of a long stream waits, and saves one read-ahead buffer if it seldom does.
// A reader that writes to a pipe, a disk or a network is mostly slower than the DataNodes, so what is fetched ahead
// of it only takes memory. Only the reader calls recordWait; any goroutine may call usefulBuffers.
type appetite struct {
	seldomWaits atomic.Bool

	long   bool          // the stream has more than longStream pieces
	pieces int           // how many the reader has taken
	began  time.Time     // when the reader got the first piece
	waited time.Duration // in total since then
}

// expect says how many pieces the stream has. The reader of a long stream is at first assumed to wait seldom.
func (a *appetite) expect(pieces int) {
	a.long = pieces > longStream
	a.seldomWaits.Store(a.long)
}

// recordWait notes when the reader asked for a piece, and when it got it.
func (a *appetite) recordWait(requestedAt, got time.Time) {
	a.pieces++
	if a.pieces == 1 {
		a.began = got
		return
	}
	a.waited += got.Sub(requestedAt)
	if a.long && a.pieces > firstPieces {
		a.seldomWaits.Store(waitFraction*a.waited <= got.Sub(a.began))
	}
}

// usefulBuffers returns how many of the allowed buffers the stream should use. It never saves down to fewer than
// three, because the reader would then wait whenever one fetch is late.
func (a *appetite) usefulBuffers(allowed int) int {
	if allowed > 3 && a.seldomWaits.Load() {
		return allowed - 1
	}
	return allowed
}
