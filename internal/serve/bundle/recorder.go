package bundle

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
)

// maxAnswers bounds the answers to the requests of one bundle. The first 4 KiB of each
// always have room.
const (
	maxAnswers  = 8 << 20 // bytes
	smallAnswer = 4 << 10 // bytes
)

// tally is what a bundle and its answers take.
type tally struct {
	account admission.Account
	answers int  // bytes of answers
	spent   bool // an answer has had no room, so no further read is served
}

// take tells whether there is room for so many bytes more of an answer that then has
// size bytes.
func (t *tally) take(bytes, size int) bool {
	switch {
	case size <= smallAnswer:
		t.account.Owe(int64(bytes))
	case size > maxAnswer || t.answers+bytes > maxAnswers:
		return false
	case t.account.TryTake(int64(bytes)) != nil:
		return false
	}
	t.answers += bytes
	return true
}

// give says that bytes of an answer are not kept.
func (t *tally) give(bytes int) {
	t.answers -= bytes
	t.account.Give(int64(bytes))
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
	if !r.held.take(size-r.room, size) {
		return false
	}
	r.body, r.room = slices.Grow(r.body, size-len(r.body)), size
	return true
}

// drop replaces the answer by the advice to ask alone.
func (r *recorder) drop() {
	r.held.spent = true
	r.held.give(r.room)
	r.status, r.header, r.body, r.room = statusTooLong, make(http.Header), nil, 0
}

// Flush implements http.Flusher: there is nothing to flush.
func (r *recorder) Flush() {}

// SetReadDeadline is for http.ResponseController: the body is here already.
func (r *recorder) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline is for http.ResponseController: the bundle has one.
func (r *recorder) SetWriteDeadline(time.Time) error { return nil }
