package download

import (
	"sync/atomic"
	"time"
)

const (
	longStream  = 64 // pieces; a shorter stream is over before much is known of its reader
	firstPieces = 16 // not evaluated: connections are made then, and buffers touched for the first time
	hungryShare = 3  // a reader is hungry when it waits for more than a third of the time
)

// appetite measures how much the reader of a long stream waits, and saves one read-ahead buffer if it seldom does.
// A reader that writes to a pipe, a disk or a network is mostly slower than the DataNodes, so what is fetched ahead
// of it only takes memory. The reader calls took; anybody may call ahead.
type appetite struct {
	sated atomic.Bool // the reader seldom waits

	long   bool
	pieces int           // that the reader has taken
	began  time.Time     // when it had the first
	waited time.Duration // since then
}

// expect says how many pieces the stream has.
func (a *appetite) expect(pieces int) {
	a.long = pieces > longStream
	a.sated.Store(a.long)
}

// took notes when the reader asked for a piece, and when it got it.
func (a *appetite) took(requestedAt, got time.Time) {
	if a.pieces++; a.pieces == 1 {
		a.began = got
		return
	}
	a.waited += got.Sub(requestedAt)
	if a.long && a.pieces > firstPieces {
		a.sated.Store(hungryShare*a.waited <= got.Sub(a.began))
	}
}

// ahead returns how many of the buffers that are allowed are of use. With fewer than three, a
// reader would wait whenever one fetch is late.
func (a *appetite) ahead(allowed int) int {
	if allowed > 3 && a.sated.Load() {
		return allowed - 1
	}
	return allowed
}
