package namenode

import (
	"crypto/rand"
	"encoding/binary"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// newIncarnation identifies this run of the NameNode: by the count of its starts, and by a random nonce that is not
// 0.
func newIncarnation(starts uint64) cluster.Incarnation {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return cluster.Incarnation{Count: starts, Nonce: max(1, binary.BigEndian.Uint64(b[:]))}
}

// knownMember returns what the replicated state records of a member, against which the Raft port checks its peers.
func (n *self) knownMember(id dfs.NodeID) (known cluster.Known, ok bool) {
	n.machine.Read(func(s *fsm.State) {
		var m fsm.Member
		m, ok = n.foresight.Member(s, id)
		known = cluster.Known{
			Instance: m.Instance, Incarnation: cluster.Incarnation(m.Incarnation),
			Term: m.Term, Index: m.Durable, Removed: m.Removed,
		}
	})
	return known, ok
}
