package namenode

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// self is who this NameNode is, where it is, and what it knows of its group. All other
// parts stand on it; it knows none of them.
type self struct {
	config    Config
	logger    hclog.Logger
	machine   *fsm.Machine
	foresight fsm.Foresight
	peers     *peer.Client // what asks the other daemons
	guard     *api.Guard

	values atomic.Pointer[clusterconfig.Values] // the settings in force; until Open, the own ones

	// Open sets these before anybody is answered.
	meta        *metadir.Dir
	incarnation cluster.Incarnation // of this process
	guessedURL  string              // from where it listens; see ownURL
	group       *cluster.Group

	opened     chan struct{} // closed when group can be used
	urlSettled atomic.Bool   // the recorded URL was looked at
}

// appliedIndex is how far the log is applied.
func (n *self) appliedIndex() (index uint64) {
	n.machine.Read(func(s *fsm.State) { index = s.AppliedIndex() })
	return index
}

// clusterID returns the cluster's ID as far as this NameNode knows it.
func (n *self) clusterID() dfs.ClusterID { return n.meta.Current().ClusterID }

// level returns the level of the state, also before the group is open.
func (n *self) level() (level uint64) {
	n.machine.Read(func(s *fsm.State) { level = s.Level() })
	return level
}

// generation returns that of the state.
func (n *self) generation() (generation uint64) {
	n.machine.Read(func(s *fsm.State) { generation = s.Generation() })
	return generation
}

// memory returns how many bytes the state takes, and how many it may.
func (n *self) memory() (used, limit int64) {
	n.machine.Read(func(s *fsm.State) { used = s.Weight() })
	return used, n.config.StateBytes
}

// stateLimit returns at how many bytes of the state this NameNode, as the leader, refuses to let it grow.
func (n *self) stateLimit() int64 {
	ofGroup, _ := n.group.StateLimit()
	return min(ofGroup, n.config.StateBytes)
}

// alone tells whether this NameNode is the only one with a vote.
func (n *self) alone() bool {
	members, err := n.group.Members()
	if err != nil {
		return false
	}
	voters, own := 0, false
	for _, m := range members {
		if m.Voter {
			voters++
			own = own || m.ID == n.config.ID
		}
	}
	return voters == 1 && own
}

// leader returns who leads, as far as this NameNode knows.
func (n *self) leader() (protocol.Target, bool) {
	id, _, ok := n.group.Leader()
	if !ok {
		return protocol.Target{}, false
	}
	return protocol.Target{ID: id, URL: n.urlOf(id)}, true
}

// urlOf returns a member's base URL: as announced, or as given at the start.
func (n *self) urlOf(id dfs.NodeID) (url string) {
	if id == n.config.ID {
		return n.ownURL()
	}
	url = n.recordedURL(id)
	for _, peer := range n.config.Peers {
		if url == "" && peer.ID == id {
			url = peer.URL
		}
	}
	return url
}

// isMember tells whether this NameNode belongs to the group, as far as it knows.
func (n *self) isMember() (bool, error) {
	members, err := n.group.Members()
	return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == n.config.ID }), err
}

const appliedPoll = 10 * time.Millisecond

// waitApplied waits until the state is at least that of index.
func (n *self) waitApplied(ctx context.Context, index uint64) error {
	poll := time.NewTicker(appliedPoll)
	defer poll.Stop()
	for n.appliedIndex() < index {
		select {
		case <-ctx.Done():
			return dfs.Errorf(dfs.Timeout, "this NameNode has applied the log up to %d and does not reach %d: %w", n.appliedIndex(), index, ctx.Err())
		case <-poll.C:
		}
	}
	return nil
}

// memberTargets returns the members of the group with their URLs.
func (n *self) memberTargets() (targets []protocol.Target, err error) {
	members, err := n.group.Members()
	for _, m := range members {
		targets = append(targets, protocol.Target{ID: m.ID, URL: n.urlOf(m.ID)})
	}
	return targets, err
}
