package raftport

import "github.com/hashicorp/raft"

// isHeartbeat tells a heartbeat from replication, which names an entry.
func isHeartbeat(q *raft.AppendEntriesRequest) bool {
	return len(q.Entries) == 0 && q.PrevLogEntry == 0
}

// isCurrentHeartbeat tells whether command is a heartbeat that may be acknowledged
// without raft's main loop, when that is busy with an fsync, a snapshot or a replay.
//
// Raft's own fast path handles every heartbeat concurrently with the main loop, and may change the term and the state
// under it (hashicorp/raft#695). This fast path changes nothing, and takes only heartbeats of the current term.
//
// It is safe because an acknowledged heartbeat covers no entries, and promises only that this member had not entered
// a later term at some moment after the heartbeat was sent. The leader's lease and linearizable reads
// (Transport.MajoritySince) rely on nothing more. The promise holds, because the term is read after the heartbeat has
// arrived, and raft raises its term before it votes or stores anything in a later term.
//
// Raft never sees such a heartbeat, but does not miss the leader either. Only a request of the leader keeps the main
// loop busy for long, and raft notes the contact when that request ends. The watchdogs end a main loop that hangs.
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
