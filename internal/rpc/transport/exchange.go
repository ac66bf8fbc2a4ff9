package transport

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"os"
	"syscall"
	"time"
)

// PromptBody is the largest body, in bytes, that is sent completely before the response is read. It fits into the
// buffers of a socket, so a server that does not read it cannot block the sender.
const PromptBody = 64 << 10

const (
	maxDrain     = 16 << 10               // bytes of an unread body that Close discards in order to reuse the connection
	drainTimeout = 20 * time.Millisecond  // how long Close waits for those bytes
	gatherTime   = 500 * time.Millisecond // how long a large read waits for the low-water mark; see readMany
)

// exchange is one request and its response on one connection. Once the response header has arrived, the exchange
// also serves as the response's Body. All work runs on the caller's goroutine, with two exceptions: the
// context.AfterFunc that interrupts the connection (the "watch"), and reading the header during a large upload.
type exchange struct {
	t         *Transport
	c         *conn
	request   *http.Request
	reader    *bufio.Reader // nil when the exchange is over
	stopWatch func() bool   // nil if the context can never end

	sent        int64 // bytes of the request that were written to the connection
	sentAll     bool  // the whole request was written
	responded   bool  // at least one byte of the response has arrived
	hasDeadline bool  // the exchange has set a deadline on the connection, which end must clear before a reuse

	response http.Response
	frame    frame     // where the body ends, and whether the connection can be reused
	chunks   io.Reader // decodes a chunked body
	err      error     // once set, every Read returns it
}

// run sends the request with this body, and returns the response as soon as its header has arrived.
func (x *exchange) run(body io.ReadCloser) (*http.Response, error) {
	if body == http.NoBody {
		body = nil
	}
	x.reader = x.t.readers.Get().(*bufio.Reader)
	x.reader.Reset(x.c.stream)
	ctx := x.request.Context()
	if ctx.Done() != nil {
		x.stopWatch = context.AfterFunc(ctx, x.c.interrupt)
	}
	head, err := x.sendAndReadHead(body)
	closeBody(body)
	if err == nil {
		err = x.buildResponse(head)
	}
	if err != nil {
		x.end(incomplete)
		return nil, x.causeOr(exposeBodyError(err))
	}
	return &x.response, nil
}

// causeOr returns the context's cause in place of err if the context has ended.
func (x *exchange) causeOr(err error) error {
	if ctx := x.request.Context(); ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// sendAndReadHead sends the request, and reads the head of the response.
func (x *exchange) sendAndReadHead(body io.Reader) (*head, error) {
	if x.request.ContentLength > PromptBody {
		return x.sendWhileReading(body)
	}
	sendErr := x.send(body)
	if sendErr != nil && !hungUp(sendErr) {
		return nil, sendErr
	}
	// A server that hung up during the send may have responded with the reason, so read in that case too.
	head, readErr := x.readHead()
	if readErr != nil && sendErr != nil {
		return nil, sendErr
	}
	return head, readErr
}

// sendWhileReading sends a large body while another goroutine reads the head of the response, because a server that
// rejects the request early may never read the rest of the body.
func (x *exchange) sendWhileReading(body io.Reader) (*head, error) {
	var head *head
	var readErr error
	readDone := make(chan struct{})
	x.hasDeadline = true
	go func() { // ends with the response, or with the connection; waited for below
		defer close(readDone)
		head, readErr = x.readHead()
		_ = x.c.tcp.SetWriteDeadline(past) // interrupts the send; fails only when the connection is closed
	}()
	sendErr := x.send(body)
	if errors.As(sendErr, new(*bodyError)) {
		_ = x.c.tcp.SetReadDeadline(past) // interrupts the read: an incomplete request gets no response
	}
	<-readDone
	switch {
	case readErr == nil:
		return head, nil
	case sendErr == nil:
		return nil, readErr
	case errors.Is(sendErr, os.ErrDeadlineExceeded): // the read failed first, and interrupted the send
		return nil, readErr
	}
	return nil, sendErr
}

// hungUp tells whether an error says that the other side has closed the connection.
func hungUp(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
}

// mayRepeat tells whether a request that failed on a kept connection may be sent
// once more. It is called when run has failed.
func (x *exchange) mayRepeat(err error) bool {
	r := x.request
	if x.responded || r.Context().Err() != nil {
		return false
	}
	closedByServer := hungUp(err) || errors.Is(err, io.EOF)
	if !closedByServer {
		return false
	}
	hasBody := r.Body != nil && r.Body != http.NoBody
	if hasBody && r.GetBody == nil {
		return false
	}
	if x.sent == 0 { // the server has seen nothing of it
		return true
	}
	switch r.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	_, idempotent := r.Header["Idempotency-Key"]
	return idempotent
}

// readHead waits for the head of the final response, and skips informational (1xx) responses before it.
func (x *exchange) readHead() (*head, error) {
	if _, err := x.reader.Peek(1); err != nil {
		return nil, err
	}
	x.responded = true
	budget := x.t.maxHead // for all heads together, so that it also bounds the number of informational responses
	for {
		text, err := readBlock(x.reader, &budget)
		if err != nil {
			return nil, err
		}
		head, err := parseHead(text)
		switch {
		case err != nil:
			return nil, err
		case head.status == http.StatusSwitchingProtocols:
			return nil, errors.New("the server changes to another protocol, which nobody asked for")
		case head.status >= 200:
			return head, nil
		}
		// An informational response has no body, but invalid framing headers are refused in it too.
		if _, err := head.framing(x.request.Method); err != nil {
			return nil, err
		}
	}
}

// buildResponse sets x.frame and x.response from the parsed head. If the response has no body, it ends the exchange.
func (x *exchange) buildResponse(head *head) (err error) {
	if x.frame, err = head.framing(x.request.Method); err != nil {
		return err
	}
	if wantsClose(x.request) {
		x.frame.closeAfter = true
	}
	x.response = http.Response{
		Status: head.text, StatusCode: head.status, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: head.minor,
		Header: head.fields, ContentLength: x.frame.announced, Close: x.frame.closeAfter, Request: x.request, Body: x,
	}
	if head.minor == 0 {
		x.response.Proto = "HTTP/1.0"
	}
	switch {
	case x.frame.chunked:
		x.response.TransferEncoding = []string{"chunked"}
		x.chunks = httputil.NewChunkedReader(x.reader)
	case x.frame.left == 0:
		x.response.Body = http.NoBody
		x.end(complete)
	}
	return nil
}

// Read implements io.Reader for the body of the response, and ends the exchange at the end of the body or at an
// error. A large read goes straight from the connection into p. To save wake-ups, it may wait up to gatherTime for
// enough bytes to fill p (at most maxLow, or the rest of the body).
func (x *exchange) Read(p []byte) (n int, err error) {
	switch {
	case x.err != nil:
		return 0, x.err
	case len(p) == 0:
		return 0, nil
	case x.frame.chunked:
		n, err = x.readChunked(p)
	case x.frame.left == unknownLength: // the body ends with the connection
		n, err = x.reader.Read(p)
	default:
		n, err = x.readCounted(p)
	}
	if err != nil {
		if errors.Is(err, io.EOF) {
			x.end(complete)
		} else {
			x.end(incomplete)
			err = x.causeOr(err)
		}
		x.err = err
	}
	return n, err
}

// readCounted reads from a body with a Content-Length. It returns io.EOF together with the last byte, so that the
// connection is released without a further Read.
func (x *exchange) readCounted(p []byte) (int, error) {
	p = p[:min(int64(len(p)), x.frame.left)]
	var n int
	var err error
	// If the read must go to the socket, try to raise the low-water mark. wakeAt leaves c.low at 0 for a small read.
	if x.reader.Buffered() == 0 && x.c.wakeAt(len(p)) && x.c.low > 0 {
		n, err = x.readMany(p)
	} else {
		n, err = x.reader.Read(p)
	}
	x.frame.left -= int64(n)
	switch {
	case x.frame.left == 0:
		return n, io.EOF
	case errors.Is(err, io.EOF):
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}

// readMany reads while conn.wakeAt has raised the socket's low-water mark. After gatherTime it resets the mark and
// takes whatever has arrived: the sender may be slow, or may be waiting for a reaction to what it has sent.
func (x *exchange) readMany(p []byte) (int, error) {
	if err := x.setReadDeadline(time.Now().Add(gatherTime)); err != nil {
		return 0, err
	}
	n, err := x.reader.Read(p)
	// The deadline is also exceeded when the watch interrupts the read, but then the context has ended.
	gatherTimedOut := n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && x.request.Context().Err() == nil
	if !gatherTimedOut {
		return n, err
	}
	x.c.wakeAt(0)
	if err := x.setReadDeadline(time.Time{}); err != nil {
		return 0, err
	}
	return x.reader.Read(p)
}

// setReadDeadline sets the read deadline. It fails if the context has ended, because the new deadline may then have
// overwritten the past one with which the watch interrupts the exchange.
func (x *exchange) setReadDeadline(deadline time.Time) error {
	x.hasDeadline = true
	if err := x.c.tcp.SetReadDeadline(deadline); err != nil {
		return err
	}
	return x.request.Context().Err()
}

// readChunked reads from a chunked body, and at its end consumes the trailer.
func (x *exchange) readChunked(p []byte) (int, error) {
	n, err := x.chunks.Read(p)
	if !errors.Is(err, io.EOF) {
		return n, err
	}
	// None of our servers send trailer fields, so they are only validated. An empty line ends them.
	budget := x.t.maxHead
	block, err := readBlock(x.reader, &budget)
	if err == nil {
		_, err = parseFields(block)
	}
	if err != nil {
		return n, err
	}
	return n, io.EOF
}

// Close implements io.Closer for the body of the response. It discards up to maxDrain unread bytes, so that the
// connection can be reused.
func (x *exchange) Close() error {
	unfinished := x.err == nil
	if unfinished && x.allowsReuse() && x.frame.left <= maxDrain { // also true of unknownLength
		x.hasDeadline = true
		_ = x.c.tcp.SetReadDeadline(time.Now().Add(drainTimeout)) // fails only when it is closed
		_, _ = io.CopyN(io.Discard, x, maxDrain)                  // at the end of the body, Read pools the connection
	}
	x.end(incomplete) // does nothing if the exchange has already ended
	x.err = http.ErrBodyReadAfterClose
	return nil
}

// allowsReuse tells whether HTTP allows another request on the connection after this response.
func (x *exchange) allowsReuse() bool { return x.sentAll && !x.frame.closeAfter }

// Arguments of end: whether the response was read to its end.
const (
	complete   = true
	incomplete = false
)

// end releases the reader and the connection; only its first call has an effect. The connection returns to the pool
// if the response was read to its end and the connection is fit for another request. Otherwise it is closed.
func (x *exchange) end(readToEnd bool) {
	if x.reader == nil {
		return
	}
	reuse := readToEnd
	if x.stopWatch != nil && !x.stopWatch() {
		reuse = false // the watch has fired, and interrupts the connection
	}
	if x.reader.Buffered() > 0 {
		reuse = false // the server has sent more than the response
	}
	if reuse && !x.c.wakeAt(0) { // resets the low-water mark
		reuse = false // with the mark still raised, a reader would sleep through the next response
	}
	x.reader.Reset(nil)
	x.t.readers.Put(x.reader)
	x.reader = nil
	if !reuse && x.request.Context().Err() != nil {
		x.c.discardUnsent()
	}
	if !reuse || !x.allowsReuse() {
		x.c.close()
		return
	}
	if x.hasDeadline {
		if err := x.c.tcp.SetDeadline(time.Time{}); err != nil {
			x.c.close()
			return
		}
	}
	x.t.idle.put(x.c)
}
