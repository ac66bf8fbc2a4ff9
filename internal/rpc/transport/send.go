package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// bodyError marks a failure to read the request's body, as opposed to a failure of the connection. It has no Unwrap,
// so that errors.Is cannot mistake the one for the other.
type bodyError struct{ err error }

func (e *bodyError) Error() string { return e.err.Error() }

// exposeBodyError turns a bodyError into an error that wraps its cause, and returns any other error unchanged.
func exposeBodyError(err error) error {
	if b, ok := err.(*bodyError); ok {
		return fmt.Errorf("the body of the request: %w", b.err)
	}
	return err
}

// send writes the request. An error is a *bodyError, or an error of the connection. The body is sent with as few
// copies as possible: the kernel sends a file, and an io.WriterTo writes its own buffers.
func (x *exchange) send(body io.Reader) error {
	buffer := x.t.buffers.Get().(*[writeBuffer]byte)
	defer x.t.buffers.Put(buffer)
	out := &outgoing{x: x, pending: appendHead(buffer[:0], x.request), left: x.request.ContentLength}
	var err error
	switch source := body.(type) {
	case nil: // no body
	case *os.File:
		_, err = out.ReadFrom(source)
	case io.WriterTo:
		_, err = source.WriteTo(out)
	default:
		err = out.copy(body)
	}
	if err == nil && out.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err == nil {
		err = out.flush()
	}
	switch {
	case out.connErr != nil: // checked first, because it makes the copy of the body fail too
		return out.connErr
	case err != nil:
		return &bodyError{err}
	}
	x.sentAll = true
	return nil
}

var errTooLong = errors.New("it is longer than was announced")

// expectEOF returns errTooLong if body still has a byte. It is called when the announced length has been read.
func expectEOF(body io.Reader) error {
	if n, _ := io.ReadFull(body, make([]byte, 1)); n > 0 {
		return errTooLong
	}
	return nil
}

// outgoing writes a request to its connection. It buffers the head and small pieces of the body, to save writes.
type outgoing struct {
	x       *exchange
	pending []byte // buffered, and not yet written to the connection
	left    int64  // bytes that the body has yet to supply
	connErr error  // the first error of the connection
}

// Write implements io.Writer for bodies that are an io.WriterTo. A last piece that fits is appended to pending. Any
// other piece is sent at once, together with pending and without a copy.
func (o *outgoing) Write(p []byte) (int, error) {
	if int64(len(p)) > o.left {
		return 0, errTooLong
	}
	o.left -= int64(len(p))
	fits := len(o.pending)+len(p) <= cap(o.pending)
	if o.left == 0 && fits {
		o.pending = append(o.pending, p...)
		return len(p), nil
	}
	if len(o.pending) == 0 {
		n, err := o.x.c.stream.Write(p)
		return n, o.wrote(int64(n), err)
	}
	both := net.Buffers{o.pending, p}
	o.pending = o.pending[:0]
	n, err := both.WriteTo(o.x.c.stream)
	if err := o.wrote(n, err); err != nil {
		return 0, err
	}
	return len(p), nil
}

// ReadFrom implements io.ReaderFrom, so that the kernel can send files. The source is either the whole body, or one
// piece of the body in an io.LimitedReader. A source that is no file goes through copy.
//
// The server must never get a complete request from a file that is longer than announced. So if the source is a whole
// file, its last byte is held back from the kernel and goes through copy, which checks that the file ends there.
func (o *outgoing) ReadFrom(source io.Reader) (int64, error) {
	forKernel, isPiece := source.(*io.LimitedReader)
	if !isPiece {
		forKernel = &io.LimitedReader{R: source, N: max(o.left-1, 0)}
	}
	if _, isFile := forKernel.R.(syscall.Conn); !isFile {
		return o.copyAndCount(source)
	}
	if forKernel.N > o.left {
		return 0, errTooLong
	}
	if err := o.flush(); err != nil {
		return 0, err
	}
	n, err := io.Copy(o.x.c.stream, forKernel) // with TLS, this copies through a buffer instead
	o.left -= n
	// io.Copy does not say which side failed. Any error but a hang-up or an interruption is taken for the file's.
	fileFailed := err != nil && !hungUp(err) && !errors.Is(err, os.ErrDeadlineExceeded)
	if fileFailed {
		o.x.sent += n
		return n, err
	}
	if err := o.wrote(n, err); err != nil {
		return n, err
	}
	if isPiece {
		return n, nil
	}
	if o.left > 1 { // the file is shorter than announced, which send reports
		return n, nil
	}
	heldBack, err := o.copyAndCount(source)
	return n + heldBack, err
}

// copyAndCount is copy that also returns the number of bytes read.
func (o *outgoing) copyAndCount(source io.Reader) (int64, error) {
	before := o.left
	err := o.copy(source)
	return before - o.left, err
}

// copy reads the body to its end through the pending buffer. A short body is collected into as few writes as
// possible. A long body may still be being produced, so each piece is sent as soon as it is read.
func (o *outgoing) copy(body io.Reader) error {
	short := o.left <= PromptBody
	for o.left > 0 {
		used := len(o.pending)
		room := int(min(int64(cap(o.pending)-used), o.left))
		n, err := body.Read(o.pending[used : used+room])
		o.pending = o.pending[:used+n]
		o.left -= int64(n)
		if errors.Is(err, io.EOF) {
			return nil // an io.WriterTo may go on with another source; send checks the total length
		}
		if err != nil {
			return err
		}
		if o.left == 0 {
			break // the last piece stays pending until the body is known to end here
		}
		if !short || len(o.pending) == cap(o.pending) {
			if err := o.flush(); err != nil {
				return err
			}
		}
	}
	return expectEOF(body)
}

// flush writes what is pending.
func (o *outgoing) flush() error {
	if len(o.pending) == 0 {
		return nil
	}
	n, err := o.x.c.stream.Write(o.pending)
	o.pending = o.pending[:0]
	return o.wrote(int64(n), err)
}

// wrote counts bytes that went into the connection, and keeps its first error. It returns err.
func (o *outgoing) wrote(n int64, err error) error {
	o.x.sent += n
	if err != nil && o.connErr == nil {
		o.connErr = err
	}
	return err
}

// isOurs tells whether this package controls a header, and so ignores the caller's value for it.
func isOurs(key string) bool {
	switch textproto.CanonicalMIMEHeaderKey(key) {
	case "Host", "Content-Length", "Transfer-Encoding", "Trailer", "Connection":
		return true
	}
	return false
}

// appendHead appends the request line and the header of a request, which has
// been checked, to b.
func appendHead(b []byte, r *http.Request) []byte {
	method := r.Method
	if method == "" {
		method = http.MethodGet
	}
	b = append(b, method...)
	b = append(b, ' ')
	b = append(b, r.URL.RequestURI()...)
	b = append(b, " HTTP/1.1\r\nHost: "...)
	b = append(b, hostOf(r)...)
	b = append(b, "\r\n"...)
	if wantsClose(r) {
		b = append(b, "Connection: close\r\n"...)
	}
	expectsBody := method == http.MethodPost || method == http.MethodPut || method == http.MethodPatch
	if r.ContentLength > 0 || expectsBody {
		b = append(b, "Content-Length: "...)
		b = strconv.AppendInt(b, r.ContentLength, 10)
		b = append(b, "\r\n"...)
	}
	for key, values := range r.Header {
		if isOurs(key) {
			continue
		}
		for _, value := range values {
			b = append(b, key...)
			b = append(b, ": "...)
			b = append(b, value...)
			b = append(b, "\r\n"...)
		}
	}
	return append(b, "\r\n"...)
}

func hostOf(r *http.Request) string {
	if r.Host != "" {
		return r.Host
	}
	return r.URL.Host
}

// checkHead refuses characters that would change the meaning of the request on the wire, such as a line break.
func checkHead(r *http.Request) error {
	// URL.Path needs no check, because it is escaped when it is sent.
	if hasUnprintable(hostOf(r)) || hasUnprintable(r.URL.RawQuery) || hasUnprintable(r.URL.Opaque) {
		return errors.New("host and query of a request must not contain control characters or spaces")
	}
	for key, values := range r.Header {
		if !isToken(key) {
			return fmt.Errorf("the header %.40q has no valid name", key)
		}
		for _, value := range values {
			if !isValue(value) {
				return fmt.Errorf("the header %s must not contain control characters", key)
			}
		}
	}
	return nil
}

// hasUnprintable tells whether s has a space or an ASCII control character.
func hasUnprintable(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r == 0x7f })
}

// wantsClose tells whether the connection is to be closed after the response.
func wantsClose(r *http.Request) bool { return r.Close || hasConnectionOption(r.Header, "close") }
