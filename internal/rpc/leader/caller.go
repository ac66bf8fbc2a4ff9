package leader

import (
	"context"
	"io"
	"math/rand/v2"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

const (
	maxHops        = 3   // hints followed from one endpoint before the next is asked
	maxConnections = 256 // kept for each NameNode, so that as many calls at once need not dial
	dialTimeout    = time.Second
	firstPause     = 25 * time.Millisecond
	longestPause   = 150 * time.Millisecond // while an election may be under way
	outagePause    = time.Second            // the longest of all; see Caller.pauseAfter
	outageShare    = 16                     // a pause is at most this part of the outage so far

	defaultSetting    = "the addresses of the NameNodes"
	defaultTryTimeout = 3 * time.Second
	slowTryTimeout    = 30 * time.Second // also the limit that impatience grows to
	noticeAfter       = 2 * time.Second
	learnTimeout      = 500 * time.Millisecond
	learnInterval     = 10 * time.Second
)

// Config says which NameNodes to call.
type Config struct {
	Endpoints []string // base URLs of some NameNodes of one cluster; at least one
	// Remembered, when set, returns base URLs at which NameNodes of the cluster were seen. They count
	// like learnt ones, and are asked for again when nobody has responded. It must not block.
	Remembered  func() []string
	ClusterID   dfs.ClusterID                  // what the caller knows already; "" to learn it from the first response
	Logger      hclog.Logger                   // nil logs nothing
	TLSIdentity func() *credential.TLSIdentity // as in peer.Config
	// TryTimeout is how long one NameNode may be unresponsive before the next is
	// tried; 0 means 3 s. Routes that work for long get at least 30 s.
	// A try ends earlier when another NameNode has become the leader.
	TryTimeout time.Duration
	// Setting is what the one who gave the Endpoints knows them by, for sentences
	// that ask to correct them, like a flag.
	Setting string
	// Notice, when set, is told why when a call of Do has waited for 2 s; at most
	// once in each call, from several goroutines at once. It must not block.
	Notice func(reason string)
	// NoNameNodeAdvice is added to that reason if no known address has a NameNode.
	NoNameNodeAdvice string
	// Relayed says that the calls are those of users elsewhere.
	Relayed bool
	Network network.Network // nil is TCP
}

// Request is what goes with a route. The zero Request is a call without arguments.
type Request struct {
	Args  []string   // for the {wildcards} of the route's pattern, in order
	Query url.Values // may be nil
	Body  any        // sent as JSON; nil sends no body
	Out   any        // pointer that the response's JSON goes to; nil drops it
	// Read, when set, takes the response, which is no JSON and may be long, to its
	// end, once in each try that is answered.
	Read       func(io.Reader) error
	RequestID  dfs.RequestID // of a mutation; "" makes a new one
	TryTimeout time.Duration // 0 means that of the route
	Setting    string        // where the operator has put the address; "" means that of the Caller
	// UnavailableTimeout is how long a NameNode may go on refusing with dfs.Unavailable
	// before the call ends with its last rejection. Such a call has changed nothing:
	// one with a try that may have been carried out goes on. 0 means that there
	// is no end but that of the context.
	UnavailableTimeout time.Duration
	// Revise, unless nil, is called when a call that may have been carried out has been refused for
	// UnavailableTimeout. It corrects Body in place, which is then sent under a new request ID. So it is only
	// for a request that takes effect once under any IDs, and it must fail once that has happened.
	Revise func(context.Context) error
	// Early sends protocol.HeaderEarly. Such a call goes into no batch.
	Early bool
	// FileSize, unless 0, is sent as protocol.HeaderFileSize. Such a call goes into no batch either.
	FileSize int64
}

// Caller calls NameNodes. It is safe for concurrent use.
type Caller struct {
	peers      *peer.Client
	known      *endpoints
	log        hclog.Logger
	tryTimeout time.Duration
	setting    string
	notice     func(reason string)
	advice     string // Config.NoNameNodeAdvice
	relayed    bool
	session    ownSession
	pins       atomic.Bool  // see PinsOpenFiles
	chunkSize  atomic.Int64 // see ChunkSize
	probes     probes
	// failing is since when no call has got its response; nil while they do.
	failing atomic.Pointer[time.Time]
}

// New makes a Caller. It does not call anybody yet. Errors: dfs.Invalid.
func New(config Config) (*Caller, error) {
	if config.Setting == "" {
		config.Setting = defaultSetting
	}
	var known *endpoints
	peers := peer.New(peer.Config{
		DialTimeout: dialTimeout, IdlePerHost: maxConnections, TLSIdentity: config.TLSIdentity, Network: config.Network,
		ClusterID: func() dfs.ClusterID { return known.clusterID() },
	})
	known, err := newEndpoints(config, peers.ParseURL)
	if err != nil {
		return nil, err
	}
	if config.Logger == nil {
		config.Logger = hclog.NewNullLogger()
	}
	if config.TryTimeout <= 0 {
		config.TryTimeout = defaultTryTimeout
	}
	return &Caller{
		peers:      peers,
		known:      known,
		log:        config.Logger.Named("leader"),
		tryTimeout: config.TryTimeout,
		setting:    config.Setting,
		notice:     config.Notice,
		advice:     config.NoNameNodeAdvice,
		relayed:    config.Relayed,
		probes:     newProbes(),
	}, nil
}

// Close closes idle connections. Calls under way are not touched.
func (c *Caller) Close() { c.peers.Close() }

// Endpoints returns the base URLs of all NameNodes known: the configured ones,
// then those learnt.
func (c *Caller) Endpoints() []string {
	c.known.recall()
	return c.known.all()
}

// ClusterID returns the ID of the cluster, "" as long as nobody has answered.
func (c *Caller) ClusterID() dfs.ClusterID { return c.known.clusterID() }

// Do makes a call and follows the leader until somebody answers or ctx ends. A
// rejection keeps the code and the sentence of the NameNode; what does not show
// that it comes from one is not believed. Other errors: dfs.Unavailable at once
// when something else answers at every address,
// dfs.WrongCluster when the endpoints belong to two clusters; when ctx ends,
// dfs.UnknownOutcome for a mutation that may have happened, and otherwise
// dfs.Unavailable or dfs.Timeout.
func (c *Caller) Do(ctx context.Context, route protocol.Route, request Request) error {
	t, err := c.newTask(ctx, route, request)
	if err != nil {
		return err
	}
	return c.do(ctx, t)
}

func (c *Caller) do(ctx context.Context, t *task) error {
	t.failsOver = true
	defer c.watch(t)()
	for backoff := firstPause; ; backoff = min(2*backoff, longestPause) {
		if v := c.round(ctx, t); v.final {
			if t.respondedByLeader() && c.failing.Load() != nil {
				c.failing.Store(nil)
			}
			return v.err
		}
		pause := c.pauseAfter(t, backoff)
		c.known.recall()
		if t.refusedFor() > t.endurance {
			if v := c.endRejections(ctx, t); v.final {
				return v.err
			}
		}
		if t.onlyStrangers(c.known.all()) {
			return t.withReason(dfs.Errorf(dfs.CodeOf(t.failures[0].err), "%s", t.reasons()))
		}
		select {
		case <-ctx.Done():
			return t.givenUp(ctx)
		case <-time.After(pause/2 + rand.N(pause/2)): // jitter keeps callers from moving in step
		}
	}
}

// pauseAfter returns how long a call waits after a round that has failed. Once no leader has
// responded for longer than an election takes, all calls slow down, new ones too: their retries may
// be what keeps the NameNodes from electing one.
func (c *Caller) pauseAfter(t *task, backoff time.Duration) time.Duration {
	if !t.respondedByLeader() {
		return max(backoff, min(time.Since(t.begun)/outageShare, outagePause))
	}
	now := time.Now()
	c.failing.CompareAndSwap(nil, &now)
	since := c.failing.Load()
	if since == nil {
		return backoff
	}
	return max(backoff, min(now.Sub(*since)/outageShare, outagePause))
}

// endRejections tries to end a call that has been refused for its UnavailableTimeout.
func (c *Caller) endRejections(ctx context.Context, t *task) verdict {
	if !t.maybe {
		return verdict{err: t.rejection, final: true}
	}
	t.rejection = nil // its UnavailableTimeout begins anew
	request := t.revisable
	if request == nil || !c.revise(ctx, t) {
		return verdict{}
	}
	err := c.Do(ctx, t.route, *request)
	switch dfs.CodeOf(err) {
	case "", dfs.UnknownOutcome:
		return verdict{err: err, final: true}
	case dfs.Unavailable, dfs.Timeout:
		return verdict{}
	}
	// An earlier try may have come first, and be the reason. Then a retry gets its result.
	return verdict{err: err, final: c.revise(ctx, t)}
}

func (c *Caller) revise(ctx context.Context, t *task) (succeeded bool) {
	err := t.revisable.Revise(ctx)
	if err != nil {
		c.log.Debug("a refused request cannot be revised", "route", t.route.Pattern, "error", err)
	}
	return err == nil
}

// watch gives notice of a call that takes long, until the returned function is
// called. When that has returned, no notice is under way any more.
func (c *Caller) watch(t *task) (stop func()) {
	if c.notice == nil {
		return func() {}
	}
	told := make(chan struct{})
	timer := time.AfterFunc(noticeAfter-time.Since(t.begun), func() {
		defer close(told)
		c.notice(t.reasonsSoFar(len(c.known.all()), c.advice))
	})
	return func() {
		if !timer.Stop() {
			<-told
		}
	}
}

// DoAt makes one try at one NameNode: no other is asked, no hint is followed.
// A call that is meant for the leader (protocol.QueryLeader) ends when another has taken over.
// Errors as those of Do.
func (c *Caller) DoAt(ctx context.Context, baseURL string, route protocol.Route, request Request) error {
	baseURL, err := c.peers.ParseURL(baseURL)
	if err != nil {
		return err
	}
	t, err := c.newTask(ctx, route, request)
	if err != nil {
		return err
	}
	t.failsOver = request.Query.Has(protocol.QueryLeader)
	v := c.try(ctx, t, baseURL)
	if v.final || v.spoken {
		return v.err
	}
	t.failed(baseURL, v)
	return t.givenUp(ctx)
}

// Leader returns what the NameNode that answers first knows of the group. Its
// Leader is nil when that one knows none.
func (c *Caller) Leader(ctx context.Context) (protocol.LeaderReply, error) {
	var reply protocol.LeaderReply
	err := c.Do(ctx, protocol.GetLeader, Request{Out: &reply})
	if err == nil {
		c.known.learn(reply)
	}
	return reply, err
}

// round asks every endpoint once, hints included.
func (c *Caller) round(ctx context.Context, t *task) verdict {
	var v verdict
	visited := make(map[string]bool)
	for _, baseURL := range c.known.order(time.Now()) {
		if v = c.follow(ctx, t, baseURL, visited); v.final || ctx.Err() != nil {
			return v
		}
	}
	return v
}

// follow asks baseURL and goes where the responses point to. Nobody is asked
// twice in a round, so hints that go in a circle end.
func (c *Caller) follow(ctx context.Context, t *task, baseURL string, visited map[string]bool) verdict {
	var v verdict
	for range 1 + maxHops {
		if visited[baseURL] || ctx.Err() != nil {
			return v
		}
		visited[baseURL] = true
		v = c.try(ctx, t, baseURL)
		v.final = v.final && !(v.spoken && t.inDoubt(v.err))
		if v.final {
			if (v.err == nil || v.spoken) && t.respondedByLeader() {
				c.leads(ctx, baseURL)
			}
			return v
		}
		t.failed(baseURL, v)
		c.log.Debug("trying on", "route", t.route.Pattern, "at", baseURL, "because", v.err)
		if v.hint == "" || !c.confirmed(ctx, v, baseURL) || !c.known.accept(v.hint, time.Now()) {
			return v
		}
		if v.failedOver {
			delete(visited, v.hint) // it may have been asked before it was elected
		}
		baseURL = v.hint
	}
	return v
}

// confirmed tells whether a hint may be followed: whoever gets a call gets all that
// goes with it. An address that nobody has named before must be one that the
// NameNode which gave the hint knows for one of the group; what is no NameNode
// points to nobody new.
func (c *Caller) confirmed(ctx context.Context, v verdict, baseURL string) bool {
	if c.known.has(v.hint) {
		return true
	}
	if v.stranger {
		return false
	}
	if c.peers.Verifies() {
		// The hint gets nothing before it has proved to be a NameNode, and a follower tells
		// no members to a caller whom it does not know yet.
		return true
	}
	reply, err := c.group(ctx, baseURL)
	if err != nil {
		c.log.Debug("cannot learn whether a hint is good", "at", baseURL, "hint", v.hint, "error", err)
		return false
	}
	c.known.learn(reply)
	return c.known.has(v.hint)
}

// group asks one NameNode for the members.
func (c *Caller) group(ctx context.Context, baseURL string) (reply protocol.LeaderReply, err error) {
	err = c.askBriefly(ctx, baseURL, protocol.GetLeader, Request{Out: &reply}).err
	return reply, err
}

// askBriefly makes one short try that the Caller needs for itself.
func (c *Caller) askBriefly(ctx context.Context, baseURL string, route protocol.Route, request Request) verdict {
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	t, err := c.newTask(ctx, route, request)
	if err != nil {
		return verdict{err: err, final: true}
	}
	return c.try(ctx, t, baseURL)
}

// leads notes who leads, and from time to time asks it for the members of the
// group, so that those are known when it dies. That is done in line, because
// one small request every 10 s is cheaper than a goroutine with an owner.
func (c *Caller) leads(ctx context.Context, baseURL string) {
	if !c.known.leads(baseURL, time.Now()) {
		return
	}
	reply, err := c.group(ctx, baseURL)
	if err != nil {
		c.log.Debug("cannot learn the members", "at", baseURL, "error", err)
		return
	}
	c.known.learn(reply)
}
