package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

const (
	// Each transfer slot counts for six connections: its own, four that may wait for it, and one for other requests.
	connectionsPerTransfer = 6
	minConnections         = 1024

	budgetBytes    = 96 << 20         // of memory for all documents and listings
	maxDocument    = 4 << 20          // bytes of a document, which is a body that is not the content of a file
	freeDocument   = 32 << 10         // bytes of a document that cost no budget; the limit for a caller without a key
	documentFactor = 8                // bytes of memory that one byte of a document takes when decoded
	stopTimeout    = 10 * time.Second // how long requests under way may go on after the gateway begins to stop
)

// pace is the minimum speed of bodies and responses. It is lenient, because its clock also runs while the cluster,
// and not the client, is slow.
var pace = admission.Pace{Idle: 30 * time.Second, Grace: 2 * time.Minute, Rate: 4 << 10, Wide: true}

// Protocol serves S3 or WebDAV on top of HTTP.
type Protocol interface {
	// Serve writes the response, or returns why it cannot. An error cuts off a response that has begun.
	Serve(x *Exchange) error
	// Refuse writes the response for an error.
	Refuse(x *Exchange, err error)
}

// Serve serves a protocol until ctx ends, and gives the requests under way ten seconds more.
func (g *Gateway) Serve(ctx context.Context, listener net.Listener, name string, protocol Protocol) error {
	return g.serve(ctx, listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		receivedHost := r.Host
		r, proxyErr := edge.TrustedProxies(g.config.TrustedProxies).Resolve(w, r)
		x := &Exchange{Request: r, ReceivedHost: receivedHost, serving: ctx, gateway: g, w: w}
		x.Account = g.budget.Open(admission.Address(r.RemoteAddr))
		x.Record = Record{Protocol: name, Operation: "other", Address: r.RemoteAddr, Subject: r.URL.Path, Began: time.Now()}
		x.Context, x.ID = dfs.WithTrace(r.Context())
		defer x.end()
		x.run(protocol, proxyErr)
	}))
}

// serve runs an HTTP server until ctx ends. It returns only after all handlers have returned.
func (g *Gateway) serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	var inFlight iolock.Mutex // held for reading by each request
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			inFlight.RLock()
			defer inFlight.RUnlock()
			handler.ServeHTTP(w, r)
		}),
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 28 << 10,
		ErrorLog: g.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
	}
	g.connections.Watch(server)
	putConnInContext(server)
	listener = g.connections.Listen(corkingListener{listener})
	if g.config.CertFile != "" {
		listener = edge.Listen(listener, &tls.Config{GetCertificate: g.certificate.Get, NextProtos: []string{"http/1.1"}})
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return server.Serve(listener) })
	<-ctx.Done()
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if server.Shutdown(stopping) != nil {
		_ = server.Close() // the listener is closed already
	}
	inFlight.Lock() // waits for the handlers that still run
	defer inFlight.Unlock()
	if err := group.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Exchange is one request and its response. It is the io.Reader of the body and the http.ResponseWriter, and
// enforces a minimum speed on both. A transfer that fails may leave a goroutine behind that still calls Read or
// Write; that does no harm.
type Exchange struct {
	Record  // the protocol sets its Operation
	Request *http.Request
	// ReceivedHost is the header Host. The Host of Request differs if a trusted proxy has named another.
	ReceivedHost string
	Context      context.Context
	Account      admission.Account // for what the protocol holds in memory

	gateway *Gateway
	serving context.Context // ends when the gateway is to stop
	cleanup []func()        // see Defer; run in reverse order
	objects []audit.Object  // see RecordObject

	largeDocument bool // the body may exceed freeDocument; see Expect
	fileContent   bool // the body is no document; see Stream

	bodyDone  atomic.Bool // the whole body has been read, or there is none
	stalled   atomic.Bool // the body has come too slowly
	responded atomic.Bool // the status has been written

	reading iolock.Mutex // guards body, bodyErr and Record.In
	body    admission.Body
	bodyErr error

	writing  iolock.Mutex        // guards what follows, and Record.Out
	w        http.ResponseWriter // nil after the end
	response *admission.Response
}

// run serves the request and writes the response for any error. If rejection is not nil, it refuses the request
// with that error instead.
func (x *Exchange) run(protocol Protocol, rejection error) {
	err := x.openBody()
	err = cmp.Or(err, rejection)
	if err == nil && x.gateway.LocalOnly() && edge.CheckLocal(x.Request, x.gateway.hosts) != nil {
		err = dfs.Errorf(dfs.Forbidden, "the cluster is not secured, so this gateway serves only programs on its own machine; secure it, or give the gateway --insecure")
	}
	if err == nil {
		err = protocol.Serve(x)
	}
	if err != nil && x.stalled.Load() { // report the slow body, not the error that a parser or an upload made of it
		err = x.BodyErr()
	}
	if err != nil {
		x.Err = err
		if x.responded.Load() {
			panic(http.ErrAbortHandler) // the response has begun, so only cutting it off shows the failure
		}
		// Drop the headers of the failed response, except those that let a browser read the error.
		maps.DeleteFunc(x.Header(), func(name string, _ []string) bool {
			return name != "Vary" && !strings.HasPrefix(name, "Access-Control-")
		})
		protocol.Refuse(x, err)
	}
	x.WriteHeader(http.StatusOK) // unless the protocol has written a status
	if !x.bodyDone.Load() {
		// Discard the rest of the body for a moment. If the connection were closed while the client still sends,
		// the client might never see the response.
		admission.Linger(x.w, x.Request)
	}
}

// openBody prepares the body of the request for Read.
func (x *Exchange) openBody() (err error) {
	if x.Request.ContentLength != 0 {
		// The body gets no size limit and no account here: Read applies both, to documents only.
		x.body, err = pace.Body(x.w, x.Request, math.MaxInt64-1, nil, 0)
		return err
	}
	x.bodyDone.Store(true)
	if x.Request.ProtoAtLeast(1, 1) && strings.EqualFold(x.Request.Header.Get("Expect"), "100-continue") {
		// net/http sends no "100 Continue" for an empty body. Without it, botocore takes the final response for
		// the response to its next request, too.
		x.renewWriteDeadline()
		x.w.WriteHeader(http.StatusContinue)
	}
	return nil
}

func (x *Exchange) renewWriteDeadline() {
	// This fails only when the connection is closed.
	_ = http.NewResponseController(x.w).SetWriteDeadline(time.Now().Add(pace.Idle))
}

// end makes further writes fail, releases what the exchange holds, and records the request.
func (x *Exchange) end() {
	x.reading.Lock()
	defer x.reading.Unlock()
	x.writing.Lock()
	defer x.writing.Unlock()
	x.w = nil
	for _, undo := range slices.Backward(x.cleanup) {
		undo()
	}
	x.Account.Close()
	x.gateway.record(&x.Record, x.objects)
}

// RecordObject adds an object to the request's line in the audit log. The version and the note may be "".
func (x *Exchange) RecordObject(bucket, key, version, note string) {
	if x.gateway.audit.On() {
		x.objects = append(x.objects, audit.Object{Bucket: bucket, Key: fmt.Sprintf("%.1024s", key), VersionID: fmt.Sprintf("%.64s", version), Note: note})
	}
}

// Defer has a function called when the exchange ends.
func (x *Exchange) Defer(undo func()) { x.cleanup = append(x.cleanup, undo) }

// Admit records who has sent the request. If the user has a key, or the cluster has no keys, Admit also calls Expect,
// and keeps the connection from being closed to make room for other connections.
func (x *Exchange) Admit(user User) {
	x.Key, x.Person = user.Name, user.Person
	if x.Key != "" || x.gateway.Keyless() {
		admission.ConnectionOf(x.Context).Busy()
		x.Expect()
	}
}

// Expect raises the size limit of a document from freeDocument, which is meant for anonymous callers, to maxDocument.
// A protocol calls it when it will read the body only for a user with a key.
func (x *Exchange) Expect() { x.largeDocument = true }

// Private tells whether a password may travel on this connection.
func (x *Exchange) Private() bool {
	return x.Request.TLS != nil || x.gateway.config.Insecure || edge.CheckLocal(x.Request, x.gateway.hosts) == nil
}

// Stream declares that the rest of the body is the content of a file. Until then the body is treated as a document,
// such as XML, which is limited in size and charged to Account.
func (x *Exchange) Stream() { x.fileContent = true }

// Read implements io.Reader. Errors: dfs.Invalid when the body is cut off or too slow, and for a
// document dfs.TooLarge and dfs.OverLimit.
func (x *Exchange) Read(p []byte) (int, error) {
	x.reading.Lock()
	defer x.reading.Unlock()
	switch {
	case x.bodyErr != nil:
		return 0, x.bodyErr
	case x.bodyDone.Load():
		return 0, io.EOF
	case x.responded.Load():
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := x.body.Read(p)
	x.In += int64(n)
	switch {
	case dfs.CodeOf(err) == dfs.Timeout:
		x.bodyErr = &dfs.Error{Code: dfs.Invalid, Message: err.Error(), Cause: errStalled}
		x.stalled.Store(true)
	case err != nil && err != io.EOF:
		x.bodyErr = dfs.Errorf(dfs.Invalid, "%s", err) // not wrapped: libraries take io.ErrUnexpectedEOF for the end
	case x.fileContent || x.In <= freeDocument: // file content and small documents cost no budget
	case !x.largeDocument: // a larger document from an anonymous caller
		x.bodyErr = dfs.Errorf(dfs.TooLarge, "without a key, a body may have %d bytes at most", freeDocument)
	case x.In > maxDocument:
		x.bodyErr = dfs.Errorf(dfs.TooLarge, "the body of this request may have %d bytes at most", maxDocument)
	default:
		x.bodyErr = x.Account.Take(x.Context, documentFactor*int64(n))
	}
	if x.bodyErr == nil && err == io.EOF {
		x.bodyDone.Store(true)
		x.bodyErr = x.body.Finish(x.w)
	}
	return n, cmp.Or(x.bodyErr, err)
}

// BodyErr returns why the body could not be read.
func (x *Exchange) BodyErr() error {
	x.reading.Lock()
	defer x.reading.Unlock()
	return x.bodyErr
}

// Header implements http.ResponseWriter.
func (x *Exchange) Header() http.Header { return x.w.Header() }

// WriteHeader implements http.ResponseWriter. Only the first call counts.
func (x *Exchange) WriteHeader(status int) {
	x.writing.Lock()
	defer x.writing.Unlock()
	if x.w == nil || x.responded.Swap(true) {
		return
	}
	if !x.bodyDone.Load() {
		admission.TurnAway(x.w) // ends the connection after the response, without waiting for the rest of the body
	}
	if status == http.StatusServiceUnavailable {
		x.Header().Set("Retry-After", "1")
	}
	x.Header().Set("X-Content-Type-Options", "nosniff")
	x.Code = strconv.Itoa(status)
	x.response = pace.Response(edge.Gathering(x.w, x.Request))
	x.renewWriteDeadline()
	x.w.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (x *Exchange) Write(p []byte) (int, error) {
	x.WriteHeader(http.StatusOK)
	x.writing.Lock()
	defer x.writing.Unlock()
	if x.w == nil {
		return 0, net.ErrClosed
	}
	n, err := x.response.Write(p)
	x.Out += int64(n)
	return n, clientWriteError(err)
}

// clientWriteError marks an error of writing the response as the client's fault. It returns nil for nil.
func clientWriteError(err error) error {
	if err != nil {
		err = dfs.Errorf(dfs.Invalid, "the client does not read the response: %w", err)
	}
	return err
}

// Reply sends a whole response whose body is in memory.
func (x *Exchange) Reply(status int, contentType string, body []byte) {
	x.Header().Set("Content-Type", contentType)
	x.Header().Set("Content-Length", strconv.Itoa(len(body)))
	x.WriteHeader(status)
	_, _ = x.Write(body) // there is nobody else to tell
}
