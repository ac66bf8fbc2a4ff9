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

// idleTimeout is how long an unused connection is kept. It is shorter than the idle timeout of the servers, so that
// they never hang up first.
const idleTimeout = 30 * time.Second

// Config says how a Client calls.
type Config struct {
	Network     network.Network // nil is TCP
	DialTimeout time.Duration   // 0 means that only the context limits a dial
	IdlePerHost int             // connections kept for each daemon; 0 means 64
	MaxHead     int             // limit on the header of a response, in bytes; 0 means 64 KiB
	// ClusterID returns the cluster that the called daemons must belong to, or "" while that is unknown. It may be
	// nil.
	ClusterID func() dfs.ClusterID
	// TLSIdentity returns the caller's credentials, and which certificates it trusts. nil is a caller without
	// credentials.
	TLSIdentity func() *credential.TLSIdentity
	// Mint is set by a NameNode. It makes the access tokens for the NameNode's own calls to DataNodes.
	Mint func() *accesstoken.Mint
	// RefuseLinkLocal never dials the addresses at which clouds hand out credentials.
	RefuseLinkLocal bool
	// Wrap, when set, wraps the RoundTripper of every connection pool, and so sees the result of each request.
	Wrap func(http.RoundTripper) http.RoundTripper
}

// Client calls daemons. It is safe for concurrent use.
type Client struct {
	config Config
	plain  *connPool // without TLS
	own    *connPool // to the daemon in this process; nil if there is none
	parsed urlCache

	mu          sync.Mutex
	tlsIdentity *credential.TLSIdentity           // the credentials that the pools in secured use; guarded by mu
	secured     map[credential.Identity]*connPool // with TLS, by the identity that the server must prove; guarded by mu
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
	plain := transport.New(c.transportConfig(nil)) // no TLS handshake
	c.plain = c.newPool(plain, plain)
	return c
}

// ConnectInProcess sets how requests with Request.InProcess connect. It must be called before any request is sent.
func (c *Client) ConnectInProcess(connect func(context.Context) (net.Conn, error)) {
	own := transport.New(transport.Config{Network: inProcess{connect: connect}, MaxHead: c.config.MaxHead})
	c.own = c.newPool(own, own)
}

// Close closes idle connections. Calls under way are not touched.
func (c *Client) Close() {
	c.plain.transport.CloseIdleConnections()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeIdleTLS()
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

// maxCached bounds the cache of URLs and the number of TLS pools. It exceeds the number of daemons in a cluster.
const maxCached = 1024

// urlCache caches the results of ParseURL, since the same few addresses are called again and again. It is emptied
// when it is full.
type urlCache struct {
	mu    sync.RWMutex
	known map[string]string // base URLs by what they were parsed from; guarded by mu
}

func (a *urlCache) get(text string) (baseURL string, known bool) {
	a.mu.RLock()
	defer a.mu.RUnlock()
	baseURL, known = a.known[text]
	return baseURL, known
}

func (a *urlCache) put(text, baseURL string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.known == nil || len(a.known) >= maxCached {
		a.known = make(map[string]string)
	}
	a.known[text] = baseURL
}
