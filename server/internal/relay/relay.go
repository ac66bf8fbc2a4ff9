package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

const maxConnections = 256

// pace is how slowly a caller may send or receive. It is the same as for the dashboard of a NameNode.
var pace = admission.Pace{Idle: 30 * time.Second, Grace: time.Minute, Rate: 16 << 10}

// Config is what a Relay needs of its server.
type Config struct {
	Certificate       func() *tls.Certificate // from Issue
	CertFile, KeyFile string                  // a custom certificate, for browsers; "" for none
	Proxies           edge.TrustedProxies
	Members           func() []string                // base URLs of the NameNodes
	Leader            func() string                  // base URL of the leader; "" while none is known
	TLSIdentity       func() *credential.TLSIdentity // has the role operator, which proves the cluster secret
	Network           network.Network                // nil is TCP
	Logger            hclog.Logger
}

// Relay is the HTTP server on the NameNode port. It runs from Open to Close.
type Relay struct {
	config      Config
	customCert  *edge.CertFiles // from Config.CertFile; nil for none
	server      *http.Server
	leaderPools []*leaderPool          // one for each reverse proxy that forwards queries
	preferred   atomic.Pointer[string] // the NameNode to try first, usually the last that responded
	ctx         context.Context        // ends with Close
	cancel      context.CancelFunc
	tasks       sync.WaitGroup // background goroutines, and requests in progress
	closing     sync.Mutex     // keeps a request from joining tasks after Close has cancelled ctx
}

// Open starts a relay on listener, and takes ownership of the listener: it is closed by Close, or if Open fails.
func Open(listener net.Listener, config Config) (_ *Relay, err error) {
	r := &Relay{config: config}
	if config.CertFile != "" {
		if r.customCert, err = edge.LoadCertFiles(config.CertFile, config.KeyFile); err != nil {
			return nil, errors.Join(err, listener.Close())
		}
	}
	r.preferred.Store(new(""))
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.server = &http.Server{
		ErrorLog:          config.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		ReadHeaderTimeout: 10 * time.Second, WriteTimeout: pace.Idle, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 28 << 10,
	}
	r.server.Handler = r.behindProxies(r.routes())
	connections := admission.NewConnections(maxConnections)
	connections.Watch(r.server)
	listener = edge.Listen(connections.Listen(listener), r.tlsConfig())
	if r.customCert != nil {
		// Reload the files when they change, but silently: the gateway already logs about the same files.
		r.tasks.Go(func() { r.customCert.Run(r.ctx, hclog.NewNullLogger()) })
	}
	r.tasks.Go(func() {
		if err := r.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			config.Logger.Error("the port of the NameNode is no longer served", "error", err)
		}
	})
	return r, nil
}

// Close cuts off all requests, and frees the port.
func (r *Relay) Close() error {
	r.closing.Lock()
	r.cancel()
	r.closing.Unlock()
	err := r.server.Close()
	r.tasks.Wait()
	for _, pool := range r.leaderPools {
		pool.switchTo(noLeader) // closes its connections
	}
	return err
}

// begin counts a request among the tasks, unless the relay is closing.
func (r *Relay) begin() bool {
	r.closing.Lock()
	defer r.closing.Unlock()
	if r.ctx.Err() != nil {
		return false
	}
	r.tasks.Add(1)
	return true
}

// behindProxies counts each request among the tasks, and applies the headers of trusted proxies before next.
func (r *Relay) behindProxies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if !r.begin() {
			panic(http.ErrAbortHandler) // drop the connection; a plain return would send 200 OK
		}
		defer r.tasks.Done()
		request, err := r.config.Proxies.Resolve(w, request)
		if err != nil {
			refuse(w, request, err)
			return
		}
		next.ServeHTTP(w, request)
	})
}

// withPacedBody returns request with a body that must keep to pace, but may have any length.
func withPacedBody(w http.ResponseWriter, request *http.Request) (*http.Request, error) {
	const noLimit = math.MaxInt64 - 1                   // admission.Body adds 1 to its limit
	body, err := pace.Body(w, request, noLimit, nil, 0) // charged to no memory account
	paced := *request
	paced.Body = io.NopCloser(&pacedBody{Body: body, w: w})
	return &paced, err
}

// pacedBody is a request body that clears the connection's read deadline at EOF. Otherwise that deadline could
// expire, and cancel the request, while the NameNode is still responding.
type pacedBody struct {
	admission.Body
	w     http.ResponseWriter
	ended bool
}

func (b *pacedBody) Read(p []byte) (int, error) {
	if b.ended {
		return 0, io.EOF
	}
	n, err := b.Body.Read(p)
	if err == io.EOF {
		b.ended = true
		if err := b.Finish(b.w); err != nil {
			return n, err
		}
	}
	return n, err
}

// pacedWriter holds the caller to pace during each write of a response. The clock restarts with every write, so that
// time spent waiting for the NameNode does not count against the caller. The NameNode limits the total time.
type pacedWriter struct {
	http.ResponseWriter
	response *admission.Response
}

func (w pacedWriter) Write(p []byte) (int, error) {
	w.response.Restart()
	return w.response.Write(p)
}

func (w pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
