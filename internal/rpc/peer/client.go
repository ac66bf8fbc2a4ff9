package peer

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/rpc/transport"
)

// idleTimeout is how long a connection is kept that nobody uses. It is less than
// that of the servers, so that they never hang up first.
const idleTimeout = 30 * time.Second

// Config says how a Client calls.
type Config struct {
	Network     network.Network // nil is TCP
	DialTimeout time.Duration   // 0: no other end than that of the context
	IdlePerHost int             // connections kept for each daemon; 0 means 64
	MaxHead     int             // bytes of the head of a response; 0 means 64 KiB
	// ClusterID returns the cluster that the called daemons must belong to, or "" while that is unknown. It may be
	// nil.
	ClusterID func() dfs.ClusterID
	// TLSIdentity returns the caller's credentials, and which certificates it trusts. nil is a caller without
	// credentials.
	TLSIdentity func() *credential.TLSIdentity
	// Mint, of a NameNode, makes the access tokens for its own calls to DataNodes.
	Mint func() *accesstoken.Mint
	// RefuseLinkLocal never dials the addresses at which clouds hand out credentials.
	RefuseLinkLocal bool
	// Wrap, when set, wraps the RoundTripper of every connection pool, and so sees the result of each request.
	Wrap func(http.RoundTripper) http.RoundTripper
}

// Client calls daemons. It is safe for concurrent use.
type Client struct {
	config Config
	plain  *way // the connection pool without TLS; see way.go
	own    *way // to the daemon in this process; nil without one
	parsed addresses

	mu          sync.Mutex
	tlsIdentity *credential.TLSIdentity      // that the ways with TLS were made for; guarded by mu
	secured     map[credential.Identity]*way // by the identity that the server must prove; guarded by mu
}

// New makes a Client. It connects to nobody yet.
func New(config Config) *Client {
	if config.ClusterID == nil {
		config.ClusterID = func() dfs.ClusterID { return "" }
	}
	if config.TLSIdentity == nil {
		nobody := new(credential.TLSIdentity)
		config.TLSIdentity = func() *credential.TLSIdentity { return nobody }
	}
	c := &Client{config: config}
	overTCP := c.newCarrier(nil)
	c.plain = c.newWay(overTCP, overTCP)
	return c
}

// ConnectInProcess sets how calls with InProcess connect. It must come before any call.
func (c *Client) ConnectInProcess(connect func(context.Context) (net.Conn, error)) {
	carrier := transport.New(transport.Config{Network: inProcess{connect: connect}, MaxHead: c.config.MaxHead})
	c.own = c.newWay(carrier, carrier)
}

// Close closes idle connections. Calls under way are not touched.
func (c *Client) Close() {
	c.plain.carrier.CloseIdleConnections()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hangUpSecured()
}

// ParseURL is dfs.ParseBaseURL with a cache.
func (c *Client) ParseURL(text string) (string, error) {
	if baseURL, known := c.parsed.get(text); known {
		return baseURL, nil
	}
	baseURL, err := dfs.ParseBaseURL(text)
	if err != nil {
		return "", err
	}
	c.parsed.put(text, baseURL)
	return baseURL, nil
}

// maxParsed is more than a cluster has daemons.
const maxParsed = 1024

// addresses caches the results of ParseURL, since the same few addresses are called again and again.
type addresses struct {
	mu    sync.RWMutex
	known map[string]string // base URLs by what they were parsed from; guarded by mu
}

func (a *addresses) get(text string) (baseURL string, known bool) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	baseURL, known = a.known[text]
	return baseURL, known
}

func (a *addresses) put(text, baseURL string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.known == nil || len(a.known) >= maxParsed {
		a.known = make(map[string]string)
	}
	a.known[text] = baseURL
}
