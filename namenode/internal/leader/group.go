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
	// AskMembers asks each member which feature levels it supports.
	AskMembers(ctx context.Context) []protocol.UpgradeMember
	// Steady calls do, and lets no NameNode join until do has returned.
	Steady(ctx context.Context, do func() error) error
	// Founding tells whether the group has just been founded. There is no earlier version to go back to then, so the
	// feature level rises without a wait.
	Founding() bool
	// Progress returns how much of the log each member is known to have made durable.
	Progress() []fsm.MemberProgress
	// TakeSeat records the leader's own process and address in the state.
	TakeSeat(ctx context.Context) error
}

// DataNodeClient sends the leader's own requests to DataNodes. Each method adds the chunk access tokens,
// and ends by itself in bounded time.
type DataNodeClient interface {
	// Stat returns the sizes and checksums of some chunks. It leaves out the chunks that the DataNode does not hold.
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
	queue     *commands.Queue // commands for DataNodes; their timeouts are in running time
}

func newGroup(ctx context.Context, current *Current, clock *Clock, o *Options) *group {
	g := &group{
		Reader: o.Reader, Proposer: o.Proposer, ctx: ctx, logger: current.self.Logger, self: current.self, current: current,
		dataNodes: o.DataNodes, Clock: clock, running: runclock.New(tickInterval),
	}
	g.queue = commands.New(g.running.Now())
	return g
}

// settings returns the cluster's current settings. It takes no lock.
func (g *group) settings() *clusterconfig.Values { return g.self.Settings() }

// now returns the cluster's time.
func (g *group) now() time.Time { return g.Clock.Read().Time }

// Timely tells whether the cluster's time is confirmed, so that a retention may end.
func (g *group) Timely() bool { return g.Clock.Read().Trusted() }

// timeOfExpiry returns the time by which things expire, and whether it is trusted. If not, nothing may expire.
func (g *group) timeOfExpiry() (now time.Time, trusted bool) {
	now = g.clock() // read before Timely, so that a jump of the clock in between cannot go unnoticed
	return now, g.Timely()
}

// Try proposes a command of a task, and tells whether it succeeded. It logs a failure under the name what, and leaves
// the retry to the task's next round, or to the next leader.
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

// clock returns the time that the state would have if an entry were applied now: the cluster's time in whole
// milliseconds, but not less than the state's own time. The state's own time alone would lag in an idle cluster.
func (g *group) clock() time.Time {
	now := time.UnixMilli(g.now().UnixMilli())
	var stateTime time.Time
	g.Read(func(s *fsm.State) { stateTime = s.Clock() })
	return later(now, stateTime)
}

// remembered tells whether a request is a retry that the state has answered before. If so, err is that answer.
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
