package raftport

import "github.com/hashicorp/raft"

// isHeartbeat tells a heartbeat from replication, which names an entry.
func isHeartbeat(q *raft.AppendEntriesRequest) bool {
	return len(q.Entries) == 0 && q.PrevLogEntry == 0
}

// isCurrentHeartbeat tells whether command is a heartbeat that may be acknowledged
// without raft's main loop, when that is busy with an fsync, a snapshot or a replay.
//
// Raft's own fast path handles every heartbeat beside the main loop, and may change
// term and state under it (hashicorp/raft#695). This one changes nothing, and takes
// only heartbeats of the current term. Their acknowledgement means one thing: at some
// moment after the heartbeat was sent, this member had not entered a later term.
// That is true, because the term is read after the heartbeat has arrived, and raft
// raises it before it votes or stores anything in the next one. It is all that the
// leader's lease and a linearizable read (Transport.MajoritySince) rely on. A
// heartbeat acknowledges no entries.
//
// Raft does not learn of such a heartbeat, and need not: what keeps its loop busy
// for long is a request of the leader, and it notes the contact when that ends. A
// loop that hangs is ended by the watchdogs.
func (rc *receiver) isCurrentHeartbeat(command any) bool {
	q, ok := command.(*raft.AppendEntriesRequest)
	if !ok || !isHeartbeat(q) || q.ProtocolVersion != raft.ProtocolVersionMax {
		return false
	}
	return q.Term == rc.view.Term()
}

// acknowledgeHeartbeat returns the response that raft would give.
func (rc *receiver) acknowledgeHeartbeat(q *raft.AppendEntriesRequest) raft.RPCResponse {
	return raft.RPCResponse{Response: &raft.AppendEntriesResponse{
		RPCHeader: rc.header, Term: q.Term, LastLog: rc.view.Last(), Success: true,
	}}
}
