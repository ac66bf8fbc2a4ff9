package client

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const (
	defaultParallelism  = 4
	defaultTimeout      = 60 * time.Second
	defaultStallTimeout = 10 * time.Second
	defaultPatience     = 30 * time.Second
)

// MaxParallelism is how many chunks of one transfer may be in flight.
const MaxParallelism = 64

// Config says which cluster to talk to, and how. Only NameNodes is required.
type Config struct {
	NameNodes   []string      // base URLs of some NameNodes of the cluster
	Parallelism int           // chunks in flight in each transfer, 1 to 64; 0 means 4
	Timeout     time.Duration // of one metadata call with all its retries; 0 means 60 s
	// StallTimeout is how long a DataNode may make no progress; 0 means 10 s. A replica that lags behind the others
	// gets a tenth of that time, and at least 1 s.
	StallTimeout time.Duration
	// Patience is how long a transfer waits for a chunk that no DataNode can serve, or for a DataNode that is busy;
	// 0 means 30 s. The wait for a damaged chunk is never longer than 30 s.
	Patience  time.Duration
	CacheSize int64 // bytes of memory for blocks that were read; 0 means no cache
	// HedgeAfter is the least time after which a read that lags behind the others also asks another replica; 0 means
	// 0.5 s, and a negative value means never.
	HedgeAfter time.Duration
	Logger     hclog.Logger // nil logs nothing
	// Credential says who calls a secured cluster: a key ("dfs-key-1-..."), or the content of the secret file for
	// the operator. Either one also identifies the cluster to trust. An anonymous reader of published files passes
	// the cluster's fingerprint instead. With "", https encrypts but does not authenticate the server.
	Credential string
	// SecretFile names the file that Credential was read from, if that is the secret of the
	// cluster. The client then follows changes of the file, and keeps working when the secret
	// is rotated. It is ignored for a key, which a rotation does not affect.
	SecretFile string
	// LatestLogin, when set, returns the newest login of the user, or "". If Credential is a login, the
	// client calls LatestLogin every second, and switches to a new login if that belongs to the same user.
	LatestLogin func() string
	// Relayed says that the program serves users elsewhere, as a gateway does. Access policies then treat the
	// user's address and encryption as unknown, instead of taking them from the program's own connections.
	// It implies LongRunning.
	Relayed bool
	// LongRunning says that the program runs for long, as a mount does. The client then spends some requests in the
	// background to save round trips: it keeps chunk IDs allocated in advance for small files even while it is
	// idle, and finds the DataNodes on this machine by their addresses.
	LongRunning bool
	// LocalDataNode is the ID of the DataNode on this machine, if the program knows it. If that DataNode
	// is among those of a chunk, the client writes to it and reads from it first.
	LocalDataNode string
	// LocalReplicas is set by 'dfs server', whose DataNode runs in the same process: the client then
	// reads its replicas without a socket. Other programs cannot set it.
	LocalReplicas replicasHandle
	// LocalConnect is set by 'dfs server', too: the client hands large chunks to that DataNode through it.
	LocalConnect func(context.Context) (net.Conn, error)

	// Remembered, when set, returns the base URLs of further NameNodes, such as the members that an
	// earlier run has seen. They are tried when those of NameNodes do not respond, and one that has
	// passed to another cluster is skipped. It is called from several goroutines, and must not block.
	Remembered func() []string

	// Notice, when set, gets a message for the user when the client has to wait: once for the NameNodes, and once
	// in each download. It is called from several goroutines at once, and must not block.
	Notice func(message string)

	// NoNameNodeAdvice is added to the message about the NameNodes if none of the addresses has a NameNode.
	NoNameNodeAdvice string

	// Network, when set, carries all connections in place of TCP.
	Network Network
}

// Network is a replacement for TCP, such as a network in memory for tests.
type Network interface {
	// Dial connects to host:port. It honours the Timeout and the Control of the dialer.
	Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error)
	// Listen opens host:port.
	Listen(ctx context.Context, address string) (net.Listener, error)
}

// Client talks to one cluster. It is safe for concurrent use.
type Client struct {
	internalsHandle // for the other packages of this module; see internals.go

	config    Config
	session   *clientcore.Session  // what the other packages of this module share with the Client
	crew      *batch.Crew          // runs the background goroutines that send batches
	names     *namenodes.Caller    // requests to the NameNodes
	data      *datanodes.Caller    // requests to the DataNodes
	buffers   datanodes.BufferPool // memory for chunks
	uploads   *upload.Uploader
	downloads *download.Downloader
	edits     *writebuffer.Client      // makes the write buffers behind Drafts
	notice    func(message string)     // Config.Notice
	logins    *namenodes.LoginFollower // nil without Config.LatestLogin
}

// New makes a Client. It sends no request yet. Errors: ErrInvalid.
func New(config Config) (*Client, error) {
	c, err := newClient(config)
	return c, resultOf(err)
}

func newClient(config Config) (*Client, error) {
	if config.Parallelism < 0 || config.Parallelism > MaxParallelism {
		return nil, dfs.Errorf(dfs.Invalid, "%d chunks at once are not possible: choose 1 to %d", config.Parallelism, MaxParallelism)
	}
	if config.Timeout < 0 || config.StallTimeout < 0 || config.Patience < 0 {
		return nil, dfs.Errorf(dfs.Invalid, "a timeout is negative: choose one above zero, like 60s")
	}
	if config.CacheSize < 0 {
		return nil, dfs.Errorf(dfs.Invalid, "the size of the cache is negative: choose 0 for none")
	}
	if config.Logger == nil {
		config.Logger = hclog.NewNullLogger()
	}
	if config.Notice == nil {
		config.Notice = func(string) {}
	}
	timeout := orDefault(config.Timeout, defaultTimeout)
	tlsIdentity, err := credential.FollowTLSIdentity(config.Credential, config.SecretFile)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the credential cannot be used: %w", err)
	}
	var noticeOnce sync.Once
	noticeWaiting := func(reason string) {
		noticeOnce.Do(func() {
			config.Notice(waiting.Notice("no NameNode responds yet ("+reason+")", timeout, ", see --timeout"))
		})
	}
	leaderConfig := leader.Config{
		Endpoints: config.NameNodes, Remembered: config.Remembered, Setting: "--namenodes",
		TLSIdentity: tlsIdentity, Relayed: config.Relayed, Network: config.Network, Logger: config.Logger,
		NoNameNodeAdvice: config.NoNameNodeAdvice, Notice: noticeWaiting,
	}
	var logins *namenodes.LoginFollower
	if config.LatestLogin != nil && namenodes.IsLogin(config.Credential) {
		logins = namenodes.FollowLogins(namenodes.LoginConfig{
			Latest: config.LatestLogin, NameNodes: leaderConfig, Logger: config.Logger,
		})
		// Connections to both NameNodes and DataNodes then use the newest login.
		tlsIdentity = logins.TLSIdentity
		leaderConfig.TLSIdentity = logins.TLSIdentity
	}
	leaderClient, err := leader.New(leaderConfig)
	if err != nil {
		logins.Close() // does nothing for nil
		return nil, err
	}
	c := &Client{config: config, crew: batch.NewCrew(), notice: config.Notice, logins: logins}
	log := config.Logger.Named("client")
	parallelism := orDefault(config.Parallelism, defaultParallelism)
	patience := orDefault(config.Patience, defaultPatience)
	stallTimeout := orDefault(config.StallTimeout, defaultStallTimeout)
	c.session = &clientcore.Session{
		NameNodes: leaderClient, Timeout: timeout, Result: resultOf,
		CheckDataNode: c.checkDataNode, Metrics: c.metrics, MendChunk: c.mendChunk, RemoveMember: c.removeMember,
	}
	c.internalsHandle = clientcore.NewHandle(internals{c.session, c})
	c.names = namenodes.New(c.session, c.crew, log)
	c.data = datanodes.New(config.Network, leaderClient, tlsIdentity, c.crew, stallTimeout, log)
	longRunning := config.LongRunning || config.Relayed
	if config.LocalDataNode != "" {
		c.data.Local = datanodes.LocalByID(dfs.NodeID(config.LocalDataNode))
		c.data.Replicas = clientcore.Of(config.LocalReplicas)
		if config.LocalConnect != nil {
			c.data.Peers().ConnectInProcess(config.LocalConnect)
		}
	} else if longRunning {
		c.data.Local = datanodes.LocalByAddress(c.crew)
	}
	c.uploads = upload.New(upload.Config{
		Names: c.names, Data: c.data, Buffers: &c.buffers, Log: log, Start: c.crew.Start,
		Parallelism: parallelism, Timeout: timeout, Warm: longRunning, ChunkSize: leaderClient.ChunkSize,
		StallTimeout: patience,       // this field bounds the wait for a busy DataNode; c.data has stallTimeout
		Streams:      config.Relayed, // a gateway's sources are on the network, so chunks are sent while they arrive
	})
	c.downloads = download.New(download.Config{
		Names: c.names, Data: c.data, Buffers: &c.buffers, Log: log, Notice: config.Notice,
		Parallelism: parallelism, Timeout: patience, CacheSize: config.CacheSize, HedgeAfter: config.HedgeAfter,
	})
	c.edits = &writebuffer.Client{Session: c.session, Names: c.names, Uploads: c.uploads, Downloads: c.downloads, Buffers: &c.buffers}
	return c, nil
}

func orDefault[T int | time.Duration](value, fallback T) T {
	if value == 0 {
		return fallback
	}
	return value
}

// Close closes idle connections, and stops reporting unreachable DataNodes to the NameNodes. Transfers under way go
// on.
func (c *Client) Close() {
	c.logins.Close()
	c.crew.Close()
	c.data.Close() // before the connections to the NameNodes, which it may still be using
	c.session.NameNodes.Close()
}

// ChunkSize returns the size in bytes that the cluster gives to the chunks of large files, as of its last response
// to this client. It sends no request, and returns 4 MiB before the first response.
func (c *Client) ChunkSize() int64 { return c.session.NameNodes.ChunkSize() }
