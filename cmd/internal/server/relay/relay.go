package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/certfile"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/internal/serve/proxy"
)

const (
	maxConnections = 256
	dialTimeout    = 2 * time.Second // for each NameNode, with the handshake
)

// pace is that of the dashboard.
var pace = admission.Pace{Idle: 30 * time.Second, Grace: time.Minute, Rate: 16 << 10}

// Config is the server that has a Relay.
type Config struct {
	Addr              string
	CertFile, KeyFile string
	Proxies           proxy.Trusted
	Members           func() []string          // base URLs of the NameNodes
	Party             func() *credential.Party // of the operator
	Logger            hclog.Logger
	Network           network.Network // nil outside tests: TCP
}

// Relay runs from Open to Close.
type Relay struct {
	config    Config
	server    *http.Server
	upstream  *httputil.ReverseProxy
	preferred atomic.Pointer[string] // the NameNode that responded last; it has the download tickets
	cancel    context.CancelFunc
	tasks     sync.WaitGroup
	serving   sync.RWMutex // held for reading by each request
}

// Open listens and serves.
func Open(config Config) (*Relay, error) {
	certificate, err := certfile.Load(config.CertFile, config.KeyFile)
	if err != nil {
		return nil, err
	}
	listener, err := network.Listen(context.Background(), config.Network, config.Addr)
	if err != nil {
		return nil, err
	}
	r := &Relay{config: config}
	errorLog := config.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})
	r.upstream = &httputil.ReverseProxy{
		Rewrite: func(request *httputil.ProxyRequest) {
			request.Out.URL.Scheme, request.Out.URL.Host = "https", "namenode" // dial chooses one
			proxy.Describe(request.Out.Header, request.In)
		},
		// With a connection for each request, none is sent to a NameNode that hangs.
		Transport:      &http.Transport{DialTLSContext: r.dial, DisableKeepAlives: true, DisableCompression: true},
		ModifyResponse: keepConnection,
		ErrorHandler:   r.fail,
		ErrorLog:       errorLog,
	}
	r.server = &http.Server{
		Handler: http.HandlerFunc(r.serve), ErrorLog: errorLog,
		ReadHeaderTimeout: 10 * time.Second, WriteTimeout: pace.Idle, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 28 << 10,
	}
	connections := admission.NewConnections(maxConnections)
	connections.Watch(r.server)
	listener = edge.Listen(connections.Listen(listener), &tls.Config{
		GetCertificate: certificate.Get, GetConfigForClient: r.turnAwayNativeClients, NextProtos: []string{"http/1.1"},
	})
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.tasks.Go(func() { certificate.Run(ctx, hclog.NewNullLogger()) }) // the gateway logs about the same files
	r.tasks.Go(func() {
		if err := r.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			config.Logger.Error("the dashboard is no longer served", "error", err)
		}
	})
	return r, nil
}

// Close cuts off all requests, and frees the port.
func (r *Relay) Close() error {
	r.cancel()
	err := r.server.Close()
	r.tasks.Wait()
	r.serving.Lock()
	defer r.serving.Unlock()
	return err
}

// turnAwayNativeClients hangs up on daemons and on the client library, which may remember a NameNode
// at this address. They then try the next one; another certificate would look like another cluster.
func (r *Relay) turnAwayNativeClients(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if hello.ServerName != "" || len(hello.SupportedProtos) > 0 || slices.Contains(hello.SupportedVersions, tls.VersionTLS12) {
		return nil, nil
	}
	return nil, errors.Join(errors.New("this server has no NameNode"), hello.Conn.Close())
}

func (r *Relay) serve(w http.ResponseWriter, request *http.Request) {
	r.serving.RLock()
	defer r.serving.RUnlock()
	request, err := r.config.Proxies.Resolve(w, request)
	// Any other route would take the relay's certificate for the caller's.
	if err == nil && !protocol.IsForDashboard(request) {
		err = dfs.Errorf(dfs.Unavailable, "this server has no NameNode, and serves only the dashboard here; 'dfs admin members' lists the NameNodes")
	}
	if err == nil && request.ContentLength != 0 {
		request, err = withPacedBody(w, request)
	}
	if err != nil {
		admission.TurnAway(w)
		protocol.WriteError(w, err)
		return
	}
	r.upstream.ServeHTTP(pacedWriter{w, pace.Answer(w)}, request)
}

// keepConnection protects a request that the NameNode has accepted from being closed to make room.
func keepConnection(response *http.Response) error {
	if response.StatusCode == http.StatusOK {
		admission.ConnectionOf(response.Request.Context()).Busy()
	}
	return nil
}

func (r *Relay) fail(w http.ResponseWriter, _ *http.Request, err error) {
	r.config.Logger.Debug("a request for the dashboard was not passed on", "error", err)
	protocol.WriteError(w, dfs.Errorf(dfs.Unavailable, "no NameNode responds to this server; see 'dfs status'"))
}

// dial connects to the first NameNode that proves to be one.
func (r *Relay) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	members := slices.Clone(r.config.Members())
	if last := r.preferred.Load(); last != nil {
		if i := slices.Index(members, *last); i > 0 {
			members[0], members[i] = members[i], members[0]
		}
	}
	failures := errors.New("no NameNode responds")
	for _, member := range members {
		conn, err := r.connect(ctx, member)
		if err == nil {
			r.preferred.Store(&member)
			return conn, nil
		}
		failures = errors.Join(failures, err)
	}
	return nil, failures
}

func (r *Relay) connect(ctx context.Context, baseURL string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	_, address, _ := strings.Cut(baseURL, "://")
	conn, err := network.Dial(ctx, r.config.Network, new(net.Dialer), address)
	if err != nil {
		return nil, err
	}
	secured, err := r.config.Party().Connect(ctx, conn, credential.Identity{Role: dfs.RoleNameNode})
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return secured, nil
}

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
	answer *admission.Answer
}

func (w pacedWriter) Write(p []byte) (int, error) {
	w.answer.Restart()
	return w.answer.Write(p)
}

func (w pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
