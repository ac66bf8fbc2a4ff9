package namenode

import (
	"crypto/rand"
	"encoding/binary"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// newIncarnation says which process this is: the one of that many starts.
func newIncarnation(starts uint64) cluster.Incarnation {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return cluster.Incarnation{Count: starts, Nonce: max(1, binary.BigEndian.Uint64(b[:]))}
}

// knownMember is what the state says of a member, for the Raft port.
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
