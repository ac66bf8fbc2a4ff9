package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Aliases for the types of the internal packages that callers need.
type (
	Peer        = member.Peer        // one of the NameNodes that form a group together
	PeerInfo    = member.Info        // what a NameNode says of itself
	Incarnation = member.Incarnation // one process among all that were started from a meta-dir
	Known       = member.Known       // what the replicated state says of a member
	Levels      = member.Levels      // the feature levels that a binary reads and writes
	Remains     = raftdir.Remains    // what the directory of a stopped member holds
	Image       = raftdir.Image      // the state that a group of one begins with
)

// MaxEntrySize is how long an entry may be, in bytes: a longer one would hold
// up the heartbeats behind it.
const MaxEntrySize = wire.MaxEntrySize

// ParsePeers reads a list like
// nn1=10.0.0.1:7000@http://10.0.0.1:8000,nn2=10.0.0.2:7000@http://10.0.0.2:8000
// and refuses one in which an ID, a Raft address or a URL appears twice.
func ParsePeers(list string) ([]Peer, error) { return member.ParsePeers(list) }

// Seed makes the directory of a member that leads alone: a log without entries
// behind one snapshot. After a crash in the middle dir is not there, and Seed can
// be called again.
func Seed(dir string, image Image) error { return raftdir.Seed(dir, image) }

// Salvage brings machine to the state of the last entry in dir, the directory of
// a member that does not run. The directory stays as it is.
func Salvage(dir string, machine raft.FSM) (Remains, error) { return raftdir.Salvage(dir, machine) }

// Look describes the directory of a stopped member, without loading the state.
func Look(dir string) (Remains, error) { return raftdir.Look(dir) }

// Ask probes the Raft port at addr, on behalf of the stopped member id, and returns who responds. Unavailable means
// that nobody does; any rejection means that somebody is there.
func Ask(ctx context.Context, id dfs.NodeID, addr string) (PeerInfo, error) {
	return raftport.Ask(ctx, id, addr)
}
