package admission

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Pace is how fast the bytes of a body or a response have to move. A transfer times out when no byte moves for
// Idle, or when it has taken longer than Grace plus one second for every Rate bytes that have moved.
type Pace struct {
	Idle  time.Duration // the longest pause
	Grace time.Duration // the time that a transfer has before any byte has moved
	Rate  int64         // bytes per second
	Wide  bool          // a long response is written in larger pieces while the client is fast; see widePieces
}

// Calls is the pace of bodies and responses that are kept in memory.
var Calls = Pace{Idle: 5 * time.Second, Grace: 10 * time.Second, Rate: 64 << 10}

// WorthReading is the longest body that is read only to be refused. That keeps the connection,
// and costs less than the handshake of the caller's next try.
const WorthReading = 64 << 10

// deadline is when the next byte must have moved, at the latest.
func (p Pace) deadline(started, now time.Time, moved int64) time.Time {
	allowed := started.Add(p.Grace + time.Duration(float64(moved)/float64(p.Rate)*float64(time.Second)))
	if idle := now.Add(p.Idle); idle.Before(allowed) {
		return idle
	}
	return allowed
}

// Body is the body of a request that has to come at a pace. Its zero value is none.
type Body struct {
	pace      Pace
	body      io.Reader
	control   *http.ResponseController
	ctx       context.Context // of the request
	limit     int64
	announced int64     // the Content-Length; -1 without one
	started   time.Time // moved forward by the time between two Reads
	set       time.Time // when the deadline was set
	lastRead  time.Time // when the last Read returned
	http2     bool      // its deadline also ends a body that nobody reads, so there is one only during a Read
	moved     int64
	finished  bool // the end has come
	account   *Account
	factor    int64
}

// Body returns the body of r, of at most limit bytes. Each byte that arrives takes
// factor bytes from the account, unless that is nil: for what it is copied to and
// decoded into. What is announced to be longer is refused at once. Whoever has it calls
// Finish in the end, before the response.
//
// Errors of Read: dfs.TooLarge, dfs.Timeout when it comes too slowly, those of the
// account, and dfs.Invalid when the caller ends in the middle.
func (p Pace) Body(w http.ResponseWriter, r *http.Request, limit int64, account *Account, factor int64) (Body, error) {
	if r.ContentLength > limit {
		return Body{}, dfs.Errorf(dfs.TooLarge, "the body is longer than %d bytes", limit)
	}
	b := Body{
		pace: p, body: r.Body, control: http.NewResponseController(w), ctx: r.Context(), limit: limit, announced: r.ContentLength,
		started: time.Now(), account: account, factor: factor, http2: r.ProtoMajor == 2,
	}
	if b.lastRead = b.started; b.http2 {
		return b, b.clearDeadline()
	}
	return b, b.allow(b.started)
}

// allow sets the read deadline to what the pace allows from now on.
func (b *Body) allow(now time.Time) error {
	b.set = now
	if err := b.control.SetReadDeadline(b.pace.deadline(b.started, now, b.moved)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return dfs.Errorf(dfs.Internal, "no deadline can be set for a body: %w", err)
	}
	return nil
}

func (b *Body) clearDeadline() error {
	if err := b.control.SetReadDeadline(time.Time{}); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return dfs.Errorf(dfs.Internal, "the deadline of a body cannot be cleared: %w", err)
	}
	return nil
}

// Read implements io.Reader. The time between two calls does not count against the sender.
func (b *Body) Read(data []byte) (int, error) {
	now := time.Now()
	b.started = b.started.Add(now.Sub(b.lastRead))
	if b.http2 || now.Sub(b.set) > b.pace.Idle/16 {
		if err := b.allow(now); err != nil {
			return 0, err
		}
	}
	if most := b.limit - b.moved + 1; int64(len(data)) > most {
		data = data[:most]
	}
	n, err := b.body.Read(data)
	b.moved, b.lastRead = b.moved+int64(n), time.Now()
	if b.moved > b.limit {
		return 0, dfs.Errorf(dfs.TooLarge, "the body is longer than %d bytes", b.limit)
	}
	if b.account != nil && n > 0 {
		if err := b.account.Take(b.ctx, int64(n)*b.factor); err != nil {
			return 0, err
		}
	}
	switch {
	case err == nil && b.http2:
		return n, b.clearDeadline()
	case err == nil:
		return n, nil
	case errors.Is(err, io.EOF):
		b.finished = true
		return n, io.EOF
	case errors.Is(err, os.ErrDeadlineExceeded):
		return n, dfs.Errorf(dfs.Timeout, "the body comes too slowly: %d bytes within %.0f seconds, and none recently; send at least %d bytes a second", b.moved, time.Since(b.started).Seconds(), b.pace.Rate)
	}
	return n, dfs.Errorf(dfs.Invalid, "the body ended after %d bytes: %w", b.moved, err)
}

// firstBuffer is how much memory a body gets before any of it comes.
const firstBuffer = 4 << 10

// ReadAll reads the body to its end. Memory grows with what arrives, and not with what
// was announced.
func (b *Body) ReadAll() ([]byte, error) {
	most := b.limit + 1 // with room to see the end
	if b.announced >= 0 {
		most = min(most, b.announced+1)
	}
	data := make([]byte, 0, min(most, firstBuffer))
	for {
		if len(data) == cap(data) {
			data = append(make([]byte, 0, max(min(most, 2*int64(cap(data))), int64(cap(data))+1)), data...)
		}
		n, err := b.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		switch {
		case errors.Is(err, io.EOF) && b.moved < b.announced:
			return nil, dfs.Errorf(dfs.Invalid, "the body ended after %d of %d bytes", b.moved, b.announced)
		case errors.Is(err, io.EOF):
			return data, nil
		case err != nil:
			return nil, err
		}
	}
}

// Moved returns how many bytes have come.
func (b *Body) Moved() int64 { return b.moved }

// Finish is called when nobody reads the body any more. If the body was read to its end, Finish clears the read
// deadline, because the server goes on reading to notice a disconnect. Otherwise the connection is closed after the
// response.
func (b *Body) Finish(w http.ResponseWriter) error {
	if !b.finished {
		TurnAway(w)
		return nil
	}
	return b.clearDeadline()
}

// linger is how long the rest of an unwanted body is read and discarded. To close the connection at once could keep
// a client that is still sending from receiving the response.
const linger = time.Second

// TurnAway has the connection end with the response that follows, without waiting for the
// rest of the body. After the response comes Linger.
func TurnAway(w http.ResponseWriter) {
	w.Header().Set("Connection", "close")
	// It fails only when the connection is closed.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(linger))
}

// Linger is called after the response of a call that was turned away. It reads on for a
// second at most, as closing a connection on which more comes would take the response away
// from the caller.
func Linger(w http.ResponseWriter, r *http.Request) {
	if http.NewResponseController(w).Flush() == nil {
		_, _ = io.Copy(io.Discard, r.Body) // until it ends or the deadline
	}
}

// Response is a response that has to be taken at a pace.
type Response struct {
	pace    Pace
	w       io.Writer
	control *http.ResponseController
	started time.Time
	set     time.Time // when the deadline was set
	moved   int64
	fast    int64 // bytes that have moved since a piece took longer than fastPiece
	wide    bool  // the deadline is that of a wide piece
}

const (
	// pieces is how much of a response is written at a time, so that the time for one is short.
	pieces = 64 << 10

	// Wide pieces take fewer system calls. A caller gets them once it has taken provenBytes, which is
	// more than its socket holds, and no piece of those has taken longer than fastPiece.
	widePieces  = 256 << 10
	provenBytes = 4 << 20
	fastPiece   = time.Second
)

// Response returns a writer for the body of a response.
func (p Pace) Response(w http.ResponseWriter) *Response {
	return &Response{pace: p, w: w, control: http.NewResponseController(w), started: time.Now()}
}

// Restart begins the time anew, for a response of which a part comes later.
func (a *Response) Restart() { a.started, a.set, a.moved = time.Now(), time.Time{}, 0 }

// Write implements io.Writer. Errors: dfs.Timeout when the caller does not take it, or
// what the connection says.
func (a *Response) Write(data []byte) (int, error) {
	written := 0
	for written < len(data) {
		now := time.Now()
		pace, piece := a.pace, pieces
		wide := pace.Wide && a.fast >= provenBytes
		if wide { // the caller may turn slow during this piece, and is still not cut off at the pace's rate
			piece = widePieces
			pace.Idle += (widePieces - pieces) * time.Second / time.Duration(pace.Rate)
		}
		if a.set.IsZero() || now.Sub(a.set) > a.pace.Idle/16 || wide != a.wide {
			a.set, a.wide = now, wide
			if err := a.control.SetWriteDeadline(pace.deadline(a.started, now, a.moved)); err != nil && !errors.Is(err, http.ErrNotSupported) {
				return written, dfs.Errorf(dfs.Internal, "no deadline can be set for a response: %w", err)
			}
		}
		n, err := a.w.Write(data[written:min(len(data), written+piece)])
		written += n
		a.moved += int64(n)
		a.fast += int64(n)
		if pace.Wide && time.Since(now) > fastPiece {
			a.fast = 0
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return written, dfs.Errorf(dfs.Timeout, "the client does not read the response: %d bytes within %.0f seconds, and none recently", a.moved, time.Since(a.started).Seconds())
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
