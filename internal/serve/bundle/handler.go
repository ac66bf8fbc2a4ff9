package bundle

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/batch/stack"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Handler answers bundles.
type Handler struct {
	// Next serves the requests of a bundle, at the same time unless there are many reads.
	// It must not take bundles itself.
	Next http.Handler
	// Pace is how fast a bundle has to come, and its answers have to be taken.
	Pace admission.Pace
	// Places bounds the bundles that are served at a time, if set. One is taken when a
	// bundle is here, and given back when all its requests have been served.
	Places *admission.Places
	// Budget bounds what bundles and answers take, if set.
	Budget *admission.Budget

	reads atomic.Int32 // under way in goroutines of their own
}

// maxReads is how many reads of all bundles are served at the same time. Beyond that, each bundle
// has one at a time.
const maxReads = MaxParts

// maxAnswers bounds the answers to the requests of one bundle. The first 4 KiB of each
// always have room.
const (
	maxAnswers     = 8 << 20  // bytes
	smallAnswer    = 4 << 10  // bytes
	togetherAtMost = 64 << 10 // bytes of answers that are sent at once, but for the last of them
)

// Serve answers a bundle. When it returns an error, none of its requests has been
// served, and nothing has been answered. Errors: dfs.Invalid, dfs.TooLarge,
// dfs.Timeout, dfs.OverLimit.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request) error {
	address := admission.Address(r.RemoteAddr)
	held := tally{}
	if h.Budget != nil {
		held.account = h.Budget.Open(address)
		held.bounded = true
		defer held.close()
	}
	parts, err := h.receive(w, r, &held)
	if err != nil {
		return err
	}
	leave := func() {}
	if h.Places != nil {
		if err := h.Places.Take(address); err != nil {
			return err
		}
		leave = func() { h.Places.Give(address) }
	}
	admission.ConnectionOf(r.Context()).Busy()
	ctx := context.WithValue(r.Context(), withinKey{}, true)
	reading, spent := context.WithCancel(ctx)
	defer spent()
	held.spent = spent
	served := make(chan *recorder, len(parts))
	var left atomic.Int64
	left.Store(int64(len(parts)))
	done := func(rec *recorder) {
		if left.Add(-1) == 0 {
			leave()
		}
		served <- rec
	}
	var queued []func()
	for i, part := range parts { // reply waits for all that begins here
		if part.Method != http.MethodGet {
			go func() { stack.Grow(); done(h.serve(part.WithContext(ctx), i, &held)) }()
		} else if read := func() { done(h.read(part.WithContext(reading), i, &held)) }; !h.begin(read) {
			queued = append(queued, read)
		}
	}
	if len(queued) > 0 {
		go inTurn(queued)
	}
	h.reply(w, served, len(parts))
	return nil
}

// begin starts a read beside the others, unless too many are under way. A few bytes of a bundle can
// ask for megabytes each, and thousands of goroutines that make those leave Raft no processor.
func (h *Handler) begin(read func()) bool {
	if h.reads.Add(1) > maxReads {
		h.reads.Add(-1)
		return false
	}
	go func() {
		defer h.reads.Add(-1)
		stack.Grow()
		read()
	}()
	return true
}

// inTurn does reads one after the other, and lets all others go first each time.
func inTurn(reads []func()) {
	for _, read := range reads {
		runtime.Gosched()
		read()
	}
}

// tally is what a bundle and its answers take.
type tally struct {
	mu      sync.Mutex
	bounded bool              // there is an account
	account admission.Account // guarded by mu
	answers int               // bytes of answers; guarded by mu
	made    atomic.Int64      // bytes of long answers, also of those that were dropped
	spent   func()            // says that the bundle has cost enough work
}

// take tells whether there is room for so many bytes more of an answer that then has
// size bytes.
func (t *tally) take(bytes, size int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	small := size <= smallAnswer
	if !small && t.answers+bytes > maxAnswers {
		return false
	}
	switch {
	case !t.bounded:
	case small:
		t.account.Owe(int64(bytes))
	case t.account.TryTake(int64(bytes)) != nil:
		return false
	}
	t.answers += bytes
	return true
}

// give says that bytes of an answer are not kept.
func (t *tally) give(bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.answers -= bytes
	if t.bounded {
		t.account.Give(int64(bytes))
	}
}

func (t *tally) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.account.Close()
}

// withinKey is in the context of requests that came in a bundle.
type withinKey struct{}

// Within tells whether a request that is being served came in a bundle.
func Within(ctx context.Context) bool { return ctx.Value(withinKey{}) != nil }

// ofSender are the headers of a bundle that say who sends it. They hold for its requests.
var ofSender = [...]string{"Authorization", "Forwarded", "X-Forwarded-For", "X-Real-Ip"}

func (h *Handler) receive(w http.ResponseWriter, r *http.Request, held *tally) ([]*http.Request, error) {
	switch {
	case r.Header.Get("Content-Type") != ContentType:
		return nil, dfs.Errorf(dfs.Invalid, "a bundle of requests has the Content-Type %s", ContentType)
	case r.ContentLength < 1:
		return nil, dfs.Errorf(dfs.Invalid, "a bundle of requests needs a Content-Length, and is not empty")
	case r.ContentLength > MaxBytes:
		return nil, dfs.Errorf(dfs.TooLarge, "a bundle has at most %d bytes, not %d", MaxBytes, r.ContentLength)
	}
	var account *admission.Account
	if held.bounded {
		account = &held.account
	}
	body, err := h.Pace.Body(w, r, MaxBytes, account, 2) // for what the requests are made of besides
	if err != nil {
		return nil, err
	}
	data, err := body.ReadAll() // kept by the requests
	if err != nil {
		return nil, err
	}
	r.Body = http.NoBody
	if err := body.Finish(w); err != nil {
		return nil, err
	}
	parts, err := parseRequests(data)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "%w", err)
	}
	for _, part := range parts {
		part.Host, part.RemoteAddr, part.TLS = r.Host, r.RemoteAddr, r.TLS
		for _, name := range ofSender {
			if value := r.Header[name]; value != nil && part.Header[name] == nil {
				part.Header[name] = value
			}
		}
	}
	return parts, nil
}

// read is serve for a request that changes nothing. Its context ends when the bundle has made as
// many bytes as it may send. The caller is then told to ask alone, where it has to take what it asks for.
func (h *Handler) read(part *http.Request, index int, held *tally) *recorder {
	rec := &recorder{answer: answer{index: index}, held: held}
	if part.Context().Err() == nil {
		rec = h.serve(part, index, held)
	}
	if part.Context().Err() != nil && rec.status/100 != 2 {
		rec.drop()
	}
	return rec
}

// serve answers one request. What it panics with cuts off that one.
func (h *Handler) serve(part *http.Request, index int, held *tally) (rec *recorder) {
	rec = &recorder{answer: answer{index: index, header: make(http.Header, 6)}, held: held}
	defer func() {
		if p := recover(); p != nil {
			report(part.Context(), p)
			held.give(rec.room)
			rec.answer = answer{index: index, status: statusCutOff}
		}
	}()
	h.Next.ServeHTTP(rec, part)
	rec.WriteHeader(http.StatusOK) // unless it has a status
	return rec
}

// report does with a panic what the server does with one.
func report(ctx context.Context, p any) {
	server, ok := ctx.Value(http.ServerContextKey).(*http.Server)
	if ok && server.ErrorLog != nil && p != http.ErrAbortHandler {
		server.ErrorLog.Printf("panic serving a request of a bundle: %v\n%s", p, debug.Stack())
	}
}

// reply sends the answers as they come. Those that are finished at the same moment
// go together. It returns when all requests have been served.
func (h *Handler) reply(w http.ResponseWriter, served <-chan *recorder, left int) {
	var out []byte
	var broken error // the caller is gone, or does not take the answers
	to, control := h.Pace.Answer(w), http.NewResponseController(w)
	w.Header().Set("Content-Type", ContentType)
	for flushed := false; left > 0; {
		out = (<-served).append(out[:0])
		left--
		runtime.Gosched()
		for more := true; more && left > 0 && len(out) < togetherAtMost; {
			select {
			case rec := <-served:
				out = rec.append(out)
				left--
			default:
				more = false
			}
		}
		if broken != nil {
			continue
		}
		if !flushed && left == 0 {
			w.Header().Set("Content-Length", strconv.Itoa(len(out)))
		}
		to.Restart()
		if _, broken = to.Write(out); broken == nil && left > 0 {
			broken = control.Flush()
			flushed = true
		}
	}
}

// recorder is the http.ResponseWriter of a request in a bundle.
type recorder struct {
	answer
	held *tally
	room int // bytes that are taken from held for the body
}

// Header implements http.ResponseWriter.
func (r *recorder) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter.
func (r *recorder) WriteHeader(status int) {
	switch {
	case r.status != 0 || status < 200: // said already, or news on the way
	case status > 999: // none of HTTP
		r.status = http.StatusInternalServerError
	default:
		r.status = status
	}
}

var errTooLong = errors.New("the response is too long for a bundle")

// Write implements http.ResponseWriter.
func (r *recorder) Write(p []byte) (int, error) {
	if r.status == 0 {
		r.status = http.StatusOK
	}
	if r.status == http.StatusNoContent || r.status == http.StatusNotModified {
		return 0, http.ErrBodyNotAllowed
	}
	size := len(r.body) + len(p)
	if size > smallAnswer && r.held.made.Add(int64(len(p))) > maxAnswers {
		r.held.spent()
	}
	if r.status == statusTooLong || size > r.room && !r.grow(max(size, r.announced())) {
		r.drop()
		return 0, errTooLong
	}
	r.body = append(r.body, p...)
	return len(p), nil
}

// announced returns the Content-Length of the answer, 0 when it has none.
func (r *recorder) announced() int {
	if values := r.header["Content-Length"]; len(values) == 1 {
		if length, err := strconv.Atoi(values[0]); err == nil {
			return length
		}
	}
	return 0
}

// grow makes room for a body of size bytes, and tells whether there is any. An answer that
// says its length gets all of it at once: growing piece by piece makes five times as much
// garbage, and is work in vain when the last piece has no room.
func (r *recorder) grow(size int) bool {
	if size > maxAnswer {
		return false
	}
	if !r.held.take(size-r.room, size) {
		r.held.spent()
		return false
	}
	r.body, r.room = slices.Grow(r.body, size-len(r.body)), size
	return true
}

// drop replaces the answer by the advice to ask alone.
func (r *recorder) drop() {
	r.held.give(r.room)
	r.status, r.header, r.body, r.room = statusTooLong, make(http.Header), nil, 0
}

// Flush implements http.Flusher: there is nothing to flush.
func (r *recorder) Flush() {}

// SetReadDeadline is for http.ResponseController: the body is here already.
func (r *recorder) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline is for http.ResponseController: the bundle has one.
func (r *recorder) SetWriteDeadline(time.Time) error { return nil }
