package member

import (
	"context"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Raft is the Raft group, as a *cluster.Group offers it. Tests put a group without a log and
// without a network in its place.
type Raft interface {
	// Apply puts an entry into the log and returns the result of the state machine.
	Apply(ctx context.Context, entry []byte) (any, error)
	// ReadIndex returns nil when the state holds everything that any leader had acknowledged before.
	ReadIndex(ctx context.Context) error
	// CheckSpace returns nil while the disk has space for more log, else the rejection of a request.
	CheckSpace() error
	StateLimit() (bytes int64, setBy []string)
	CommitIndex() uint64
	LastCommitted() cluster.EntryID
	Lacks(cluster.EntryID) bool

	// The leadership.
	Leader() (id dfs.NodeID, raftAddr string, known bool)
	Term() uint64
	LeaderTerm() uint64
	Transfer(ctx context.Context, to dfs.NodeID) error
	Yield(ctx context.Context) error
	HandsOver() bool
	WasHandedOver(term uint64) bool

	// The members.
	RaftAddr() string
	Founded() bool
	Members() ([]cluster.Member, error)
	MemberInfos(ctx context.Context) ([]cluster.MemberInfo, error)
	MembersChanged() <-chan struct{}
	Progress() []cluster.Progress
	Probe(ctx context.Context, raftAddr string) (cluster.PeerInfo, error)
	CheckPeers()
	RetryLinks(ctx context.Context)

	// Changes of the members.
	CheckSeat(ctx context.Context, id dfs.NodeID, instance string, incarnation cluster.Incarnation, raftAddr string) error
	TakeSeat(ctx context.Context, id dfs.NodeID, instance string, incarnation cluster.Incarnation, raftAddr string) error
	Join(ctx context.Context, id dfs.NodeID, raftAddr string) error
	UpdateAddress(ctx context.Context, id dfs.NodeID, raftAddr string) error
	Remove(ctx context.Context, id dfs.NodeID) error
	Steady(ctx context.Context, do func() error) error
}
