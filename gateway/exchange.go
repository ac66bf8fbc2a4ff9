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
	stopTimeout    = 10 * time.Second // for requests under way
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
		received := r.Host
		r, err := edge.TrustedProxies(g.config.TrustedProxies).Resolve(w, r)
		x := &Exchange{Request: r, ReceivedHost: received, serving: ctx, Account: g.budget.Open(admission.Address(r.RemoteAddr)), gateway: g, w: w}
		x.Record = Record{Protocol: name, Operation: "other", Address: r.RemoteAddr, Subject: r.URL.Path, Began: time.Now()}
		x.Context, x.ID = dfs.WithTrace(r.Context())
		defer x.end()
		x.run(protocol, err)
	}))
}

func (g *Gateway) serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	var serving iolock.Mutex // held for reading by each request
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serving.RLock()
			defer serving.RUnlock()
			handler.ServeHTTP(w, r)
		}),
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 28 << 10,
		ErrorLog: g.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
	}
	g.connections.Watch(server)
	putConnInContext(server)
	if listener = g.connections.Listen(corkingListener{listener}); g.config.CertFile != "" {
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
	serving.Lock() // waits for the handlers that still run
	defer serving.Unlock()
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

	reading          iolock.Mutex // guards body, bodyErr and Record.In
	body             admission.Body
	bodyErr          error
	expected         bool        // see Expect
	streams          bool        // see Stream
	whole, responded atomic.Bool // the whole body has been read; the status has been written
	stalled          atomic.Bool // the body has not kept the pace

	writing  iolock.Mutex        // guards what follows, and Record.Out
	w        http.ResponseWriter // nil after the end
	response *admission.Response
}

// run serves the request and writes the response for any error. If rejection is not nil, it refuses the request
// with that error instead.
func (x *Exchange) run(protocol Protocol, rejection error) {
	var err error
	// A body gets no size limit and no account here: Read applies both, to documents only.
	if x.whole.Store(x.Request.ContentLength == 0); !x.whole.Load() {
		x.body, err = pace.Body(x.w, x.Request, math.MaxInt64-1, nil, 0)
	} else if x.Request.ProtoAtLeast(1, 1) && strings.EqualFold(x.Request.Header.Get("Expect"), "100-continue") {
		// net/http sends none for an empty body. botocore then takes the response for that of its next request, too.
		_ = http.NewResponseController(x.w).SetWriteDeadline(time.Now().Add(pace.Idle)) // fails only when the connection is closed
		x.w.WriteHeader(http.StatusContinue)
	}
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
		if x.Err = err; x.responded.Load() {
			panic(http.ErrAbortHandler) // the response has begun, so only cutting it off shows the failure
		}
		// Drop the headers of the failed response, except those that let a browser read the error.
		maps.DeleteFunc(x.Header(), func(name string, _ []string) bool {
			return name != "Vary" && !strings.HasPrefix(name, "Access-Control-")
		})
		protocol.Refuse(x, err)
	}
	if x.WriteHeader(http.StatusOK); !x.whole.Load() {
		admission.Linger(x.w, x.Request) // reads on briefly, or closing would take the response from the client
	}
}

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

// Admit records who has sent the request. The connection of a user with a key is not closed to make room for other
// connections.
func (x *Exchange) Admit(user User) {
	x.Key, x.Person = user.Name, user.Person
	if x.Key != "" || x.gateway.Keyless() {
		admission.ConnectionOf(x.Context).Busy()
		x.Expect()
	}
}

// Expect allows a document above the small limit for anonymous callers. The protocol calls it when it will read the
// body only for a user with a key. Admit implies it.
func (x *Exchange) Expect() { x.expected = true }

// Private tells whether a password may travel on this connection.
func (x *Exchange) Private() bool {
	return x.Request.TLS != nil || x.gateway.config.Insecure || edge.CheckLocal(x.Request, x.gateway.hosts) == nil
}

// Stream declares that the rest of the body is the content of a file. Until then the body is treated as a document,
// such as XML, which is limited in size and charged to Account.
func (x *Exchange) Stream() { x.streams = true }

// Read implements io.Reader. Errors: dfs.Invalid when the body is cut off or too slow, and for a
// document dfs.TooLarge and dfs.OverLimit.
func (x *Exchange) Read(p []byte) (int, error) {
	x.reading.Lock()
	defer x.reading.Unlock()
	switch {
	case x.bodyErr != nil:
		return 0, x.bodyErr
	case x.whole.Load():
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
	case x.streams || x.In <= freeDocument: // file content and small documents cost no budget
	case !x.expected: // a larger document from an anonymous caller
		x.bodyErr = dfs.Errorf(dfs.TooLarge, "without a key, a body may have %d bytes at most", freeDocument)
	case x.In > maxDocument:
		x.bodyErr = dfs.Errorf(dfs.TooLarge, "the body of this request may have %d bytes at most", maxDocument)
	default:
		x.bodyErr = x.Account.Take(x.Context, documentFactor*int64(n))
	}
	if x.bodyErr == nil && err == io.EOF {
		x.whole.Store(true)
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
	if !x.whole.Load() {
		admission.TurnAway(x.w)
	}
	if status == http.StatusServiceUnavailable {
		x.Header().Set("Retry-After", "1")
	}
	x.Header().Set("X-Content-Type-Options", "nosniff")
	x.Code, x.response = strconv.Itoa(status), pace.Response(edge.Gathering(x.w, x.Request))
	_ = http.NewResponseController(x.w).SetWriteDeadline(time.Now().Add(pace.Idle)) // fails only when the connection is closed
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
