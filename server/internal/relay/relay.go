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
	CertFile, KeyFile string                  // the operator's; "" for none
	Proxies           edge.TrustedProxies
	Members           func() []string                // base URLs of the NameNodes
	Leader            func() string                  // one of them; "" while none is known
	TLSIdentity       func() *credential.TLSIdentity // with the role operator, which proves the cluster secret
	Network           network.Network                // nil is TCP
	Logger            hclog.Logger
}

// Relay runs from Open to Close.
type Relay struct {
	config    Config
	operators *edge.CertFiles // the operator's certificate; nil for none
	server    *http.Server
	lines     []*leaderLine          // kept connections to the leader
	responded atomic.Pointer[string] // the NameNode to try first, usually the last that responded
	ctx       context.Context        // ends with Close
	cancel    context.CancelFunc
	tasks     sync.WaitGroup // also the requests
	closing   sync.Mutex     // orders the beginning of a request and the end of ctx
}

// Open serves a listener, which it closes in any case.
func Open(listener net.Listener, config Config) (_ *Relay, err error) {
	r := &Relay{config: config}
	if config.CertFile != "" {
		if r.operators, err = edge.LoadCertFiles(config.CertFile, config.KeyFile); err != nil {
			return nil, errors.Join(err, listener.Close())
		}
	}
	r.responded.Store(new(""))
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.server = &http.Server{
		ErrorLog:          config.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		ReadHeaderTimeout: 10 * time.Second, WriteTimeout: pace.Idle, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 28 << 10,
	}
	r.server.Handler = r.behindProxies(r.routes())
	connections := admission.NewConnections(maxConnections)
	connections.Watch(r.server)
	listener = edge.Listen(connections.Listen(listener), r.tlsConfig())
	if r.operators != nil {
		r.tasks.Go(func() { r.operators.Run(r.ctx, hclog.NewNullLogger()) }) // the gateway logs about the same files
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
	for _, line := range r.lines {
		line.to("")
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
			panic(http.ErrAbortHandler) // a return would be a success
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
	body, err := pace.Body(w, request, math.MaxInt64-1, nil, 0)
	paced := *request
	paced.Body = io.NopCloser(&pacedBody{Body: body, w: w})
	return &paced, err
}

// pacedBody lifts the deadline at its end, since the response may take longer.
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

// pacedWriter bounds the time of each write. The NameNode bounds that of the whole.
type pacedWriter struct {
	http.ResponseWriter
	response *admission.Response
}

func (w pacedWriter) Write(p []byte) (int, error) {
	w.response.Restart()
	return w.response.Write(p)
}

func (w pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
