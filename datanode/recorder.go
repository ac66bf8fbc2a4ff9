package datanode

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/datanode/enrolment"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// recorder wraps a ResponseWriter. It records the status, and sets deadlines so that a body that does not
// arrive or a response that is not read cannot hold a connection for ever. It implements ReadFrom to keep
// sendfile working.
type recorder struct {
	http.ResponseWriter
	status int // 0 until the header is written
	body   *body
	cork   *corked        // buffers output, so that a header and a small body go out in one write
	limit  time.Duration  // for the rest of the body, and for the response; transfers extend it piece by piece
	pass   enrolment.Pass // the result of authorizing the request
}

// record wraps the writer and the body of a request. The handler must use the request that it returns.
func record(w http.ResponseWriter, r *http.Request, limit time.Duration) (*recorder, *http.Request) {
	control := http.NewResponseController(w)
	// Clear the deadline of the previous response on this connection.
	_ = control.SetWriteDeadline(time.Time{}) // fails only when the connection is closed
	rec := &recorder{ResponseWriter: w, body: &body{done: true}, cork: corkOf(r), limit: limit}
	if r.Body == nil || r.Body == http.NoBody {
		return rec, r
	}
	_ = control.SetReadDeadline(time.Now().Add(limit)) // fails only when the connection is closed
	rec.body = &body{ReadCloser: r.Body, left: r.ContentLength, control: control}
	// Replace the body only in a copy of the request, because net/http inspects the original body after the handler.
	r = r.WithContext(r.Context())
	r.Body = rec.body
	return rec, r
}

// WriteHeader implements http.ResponseWriter.
func (r *recorder) WriteHeader(status int) {
	if r.status == 0 {
		r.status = status
		if !r.body.done {
			admission.TurnAway(r.ResponseWriter) // else net/http would wait for the rest of the body before it answers
		}
		control := http.NewResponseController(r.ResponseWriter)
		_ = control.SetWriteDeadline(time.Now().Add(r.limit)) // fails only when the connection is closed
		// Buffering begins only now, because an earlier "100 Continue" must reach the client at once.
		r.cork.hold()
	}
	r.ResponseWriter.WriteHeader(status)
}

// Sign implements protocol.Signer.
func (r *recorder) Sign(status int, body []byte) {
	if signature := r.pass.Signature; !signature.IsZero() {
		r.Header().Set(protocol.HeaderResponseMAC, signature.OfResponse(status, body))
	}
}

// finish flushes the response to the connection.
func (r *recorder) finish() {
	_ = http.NewResponseController(r.ResponseWriter).Flush() // fails when the caller is gone
	_ = r.cork.release()                                     // the same
}

// Write implements http.ResponseWriter.
func (r *recorder) Write(p []byte) (int, error) {
	if r.status == 0 {
		r.WriteHeader(http.StatusOK)
	}
	return r.ResponseWriter.Write(p)
}

// ReadFrom implements io.ReaderFrom.
func (r *recorder) ReadFrom(src io.Reader) (int64, error) {
	if r.status == 0 {
		r.WriteHeader(http.StatusOK)
	}
	return io.Copy(r.ResponseWriter, src)
}

// Unwrap lets http.ResponseController reach the connection.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// body wraps the body of a request, and clears the read deadline once the whole body has arrived. Net/http
// keeps reading to notice a disconnect, and the old deadline would cut off a request that takes longer.
type body struct {
	io.ReadCloser
	control *http.ResponseController
	left    int64 // negative when the length is not known
	done    bool
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.left -= int64(n)
	if !b.done && (b.left == 0 || errors.Is(err, io.EOF)) {
		b.done = true
		_ = b.control.SetReadDeadline(time.Time{}) // fails only when the connection is closed
	}
	return n, err
}
