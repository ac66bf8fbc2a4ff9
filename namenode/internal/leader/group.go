package leader

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/runclock"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// Reader shows the replicated state. Like Proposer it is a *member.Proposer, which tests replace
// by a state without Raft.
type Reader interface {
	// Read calls look with the state, which does not change until it returns.
	Read(look func(*fsm.State))
	// Freeze returns a copy that never changes. Apply does not wait for its users.
	Freeze() *fsm.State
	// ReadIndex returns nil when the state holds everything that any leader had
	// acknowledged before the call.
	ReadIndex(ctx context.Context) error
}

// Proposer puts commands into the log.
type Proposer interface {
	// Propose returns what the state machine answered, or its rejection.
	Propose(ctx context.Context, command fsm.Command, request fsm.RequestInfo) (fsm.Result, error)
}

// Members are the NameNodes of the Raft group: a *member.Self.
type Members interface {
	// AskMembers asks each what it supports.
	AskMembers(ctx context.Context) []protocol.UpgradeMember
	// Steady calls do while nobody can join.
	Steady(ctx context.Context, do func() error) error
	// Founding tells whether the group is so new that there is no way back from it:
	// nobody has to wait before it is at the highest level.
	Founding() bool
	// Progress is how far each has made the log durable, as far as it is known.
	Progress() []fsm.MemberProgress
	// TakeSeat has the state know which process leads, and where it is.
	TakeSeat(ctx context.Context) error
}

// DataNodeClient sends the leader's own requests to DataNodes. Each method adds the chunk access tokens,
// and ends by itself in bounded time.
type DataNodeClient interface {
	// Stat asks for the sizes and checksums of those of some chunks that the DataNode holds.
	Stat(node fsm.Node, ids []dfs.ChunkID) (map[dfs.ChunkID]protocol.ChunkInfo, error)
	// Examine has the DataNode read chunks.
	Examine(ctx context.Context, node protocol.Target, request protocol.ContentRequest) (protocol.ContentReply, error)
	// Assemble has the DataNode store a chunk that is made of ranges of others.
	Assemble(ctx context.Context, node protocol.Target, request protocol.AssembleRequest) (protocol.ChunkInfo, error)
}

// group is what all tasks of a term share: access to the Raft group's state and log, the clocks, and the queue of
// commands for DataNodes.
type group struct {
	Reader
	Proposer
	ctx       context.Context // ends with the leadership
	logger    hclog.Logger
	self      *member.Self
	current   *Current
	dataNodes DataNodeClient
	Clock     *Clock          // the cluster's time
	running   *runclock.Clock // running time (see doc.go), for the timeouts of others
	queue     *commands.Queue // it goes by the running time
}

func newGroup(ctx context.Context, current *Current, clock *Clock, o *Options) *group {
	g := &group{
		Reader: o.Reader, Proposer: o.Proposer, ctx: ctx, logger: current.self.Logger, self: current.self, current: current,
		dataNodes: o.DataNodes, Clock: clock, running: runclock.New(tickInterval),
	}
	g.queue = commands.New(g.running.Now())
	return g
}

// settings returns those of the cluster that are in force now. It takes no lock.
func (g *group) settings() *clusterconfig.Values { return g.self.Settings() }

// now returns the cluster's time.
func (g *group) now() time.Time { return g.Clock.Read().Time }

// Timely tells whether the cluster's time is confirmed, so that a retention may end.
func (g *group) Timely() bool { return g.Clock.Read().Trusted() }

// timeOfExpiry returns the time for what deletes by age, and false while nothing may be deleted so.
func (g *group) timeOfExpiry() (now time.Time, known bool) {
	now = g.clock() // first, so that the confirmation covers it
	return now, g.Timely()
}

// Try proposes a command of a task. What fails is tried again by the task's next
// round, or by the next leader.
func (g *group) Try(what string, command fsm.Command) (fsm.Result, bool) {
	result, err := g.Propose(g.ctx, command, fsm.RequestInfo{})
	if err != nil && g.ctx.Err() == nil {
		g.logger.Warn("a background task of the leader failed and will be tried again", "duty", what, "error", err)
	}
	return result, err == nil
}

func (g *group) nodes() (nodes []fsm.Node) {
	g.Read(func(s *fsm.State) { nodes = s.Nodes() })
	return nodes
}

func (g *group) nodeID(num fsm.NodeNum) (id dfs.NodeID) {
	g.Read(func(s *fsm.State) {
		node, _ := s.NodeByNum(num)
		id = node.ID
	})
	return id
}

// clock returns the time that the state would have after an entry now. The state's own time lags in an idle cluster.
func (g *group) clock() (clock time.Time) {
	now := time.UnixMilli(g.now().UnixMilli())
	g.Read(func(s *fsm.State) { clock = s.Clock() })
	if now.After(clock) {
		return now
	}
	return clock
}

// remembered returns the response that a request got before, if any.
func (g *group) remembered(request fsm.RequestInfo, command fsm.Command) (err error, known bool) {
	g.Read(func(s *fsm.State) { _, err, known = s.Response(request, command) })
	return err, known
}

// Every calls round at intervals until ctx ends.
func Every(ctx context.Context, interval time.Duration, round func()) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
			round()
		}
	}
}
