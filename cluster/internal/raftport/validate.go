package raftport

import (
	"bytes"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// errPreserved refuses every message while this node's log must stay as it is. See View.Preserved.
var errPreserved = dfs.Errorf(dfs.Conflict, "this NameNode keeps its log as it is, because the others have lost committed entries; see 'dfs status'")

// boycott is the rejection of all messages of a leader that has contradicted a committed entry. It could
// commit nothing here, and its heartbeats would keep it in office for ever.
type boycott struct {
	id    dfs.NodeID
	until time.Time
	cause error
}

// boycottTime is long enough for the others to elect one of their own.
const boycottTime = 5 * time.Second

// validate refuses a message that a correct member cannot have sent, or that this node must not accept now.
func (rc *receiver) validate(m wire.Message, from *sender) error {
	if err := rc.validateSender(m.Header, from); err != nil {
		return err
	}
	if rc.view.preserved() {
		return errPreserved
	}
	if b := rc.boycott.Load(); b != nil && b.id == from.id && time.Now().Before(b.until) {
		return b.cause
	}
	if err := rc.terms.check(m.Term, m.Header.Addr); err != nil {
		return err
	}
	// passAsVoter (candidates.go) lets raft consider a candidate whose joining this node has missed.
	switch q := m.Command.(type) {
	case *raft.AppendEntriesRequest:
		if err := rc.validateLeader(reign{from.id, q.Term}); err != nil {
			return err
		}
		err := rc.validateEntries(q)
		// A deposed leader may well have other entries, which were never committed.
		if dfs.CodeOf(err) == dfs.Conflict && q.Term >= rc.view.Term() && rc.view.Contradicted != nil {
			rc.boycott.Store(&boycott{from.id, time.Now().Add(boycottTime), err})
			rc.view.Contradicted(err)
		}
		return err
	case *raft.RequestVoteRequest:
		rc.passAsVoter(&q.RPCHeader, q.LastLogTerm, q.LastLogIndex)
		return validateEnd(q.Term, q.LastLogIndex, q.LastLogTerm)
	case *raft.RequestPreVoteRequest:
		rc.passAsVoter(&q.RPCHeader, q.LastLogTerm, q.LastLogIndex)
		return validateEnd(q.Term, q.LastLogIndex, q.LastLogTerm)
	case *raft.InstallSnapshotRequest:
		if err := rc.validateLeader(reign{from.id, q.Term}); err != nil {
			return err
		}
		return rc.validateSnapshot(q)
	case *raft.TimeoutNowRequest:
		if leader := rc.view.Leader(); leader != "" && leader != from.id {
			return dfs.Errorf(dfs.Conflict, "%s cannot transfer leadership: the leader is %s", from.id, leader)
		}
		rc.handedOver.Store(rc.view.Term() + 1) // the term of the election that raft now starts
	}
	return nil
}

// reign is a leader and its term.
type reign struct {
	id   dfs.NodeID
	term uint64
}

var errDoubted = dfs.Errorf(dfs.Unavailable, "this NameNode knows a later term, and compares its log with the leader's first")

// validateLeader tells the View of each new leader or term. It refuses the message of a leader with an older
// term while the View doubts that leader, that is, suspects that its history was rolled back.
//
// Raft's own response would reveal this node's later term, and depose the leader before its log was compared. If
// the leader was rolled back, this node could then be elected, and overwrite what the leader has committed.
func (rc *receiver) validateLeader(sender reign) error {
	if last := rc.reign.Load(); rc.view.NewLeader != nil && (last == nil || *last != sender) {
		rc.view.NewLeader()
		rc.reign.Store(new(sender))
	}
	if sender.term < rc.view.Term() && rc.view.DoubtsLeader != nil && rc.view.DoubtsLeader() {
		return errDoubted
	}
	return nil
}

// validateSender checks that a message is in the name of the node that has greeted, that this node is a member or
// was vouched for by members (vouch.go), and that its address is well-formed.
func (rc *receiver) validateSender(h *raft.RPCHeader, from *sender) error {
	if string(h.ID) != string(from.id) {
		return dfs.Errorf(dfs.Conflict, "%s sent a message in the name of %.80q", from.id, h.ID)
	}
	if members := rc.view.Members(); len(members) > 0 && !from.vouched && !isIn(members, from.id) {
		return errNoMember
	}
	if !bytes.Equal(h.Addr, from.addr) || len(h.Addr) == 0 {
		if _, err := dfs.ParseHostPort(string(h.Addr)); err != nil {
			return dfs.Errorf(dfs.Invalid, "%s advertises the invalid address %.80q", from.id, h.Addr)
		}
		from.addr = h.Addr
	}
	return nil
}

// validateEnd refuses an impossible end of a log: the entry index of lastTerm, in a message of term.
func validateEnd(term, index, lastTerm uint64) error {
	if lastTerm > term || index > wire.MaxIndex || (index == 0) != (lastTerm == 0) {
		return dfs.Errorf(dfs.Invalid, "a log cannot end with entry %d of term %d in term %d", index, lastTerm, term)
	}
	return nil
}

// validateEntries makes sure that raft can store the entries, and read them again:
// they follow each other, are of kinds that it knows, and do not contradict what
// is committed. It bounds the commit index as the sender should have.
func (rc *receiver) validateEntries(q *raft.AppendEntriesRequest) error {
	if q.Term == 0 {
		return dfs.Errorf(dfs.Invalid, "term 0 has no leader")
	}
	if err := validateEnd(q.Term, q.PrevLogEntry, q.PrevLogTerm); err != nil {
		return err
	}
	if err := rc.validateContent(q.PrevLogEntry, q.PrevLogTerm, wire.PrevChecksum(q)); err != nil {
		return err
	}
	bound(q)
	committed := uint64(0) // entries up to this index must not be replaced
	if len(q.Entries) > 0 {
		committed = rc.view.Committed()
	}
	if len(q.Entries) > 0 && q.PrevLogEntry < rc.view.Last() && rc.view.Proven != nil { // they may replace others
		committed = rc.view.Proven()
	}
	index, term := q.PrevLogEntry, q.PrevLogTerm
	for _, e := range q.Entries {
		index++
		if e.Index != index || e.Term < term || e.Term > q.Term || e.Term == 0 {
			return dfs.Errorf(dfs.Invalid, "entry %d of term %d does not follow entry %d of term %d in term %d", e.Index, e.Term, index-1, term, q.Term)
		}
		term = e.Term
		if err := rc.validateEntry(e, committed); err != nil {
			return err
		}
	}
	return nil
}

// validateEntry refuses an entry that cannot be decoded, that has another content here under the same index and
// term, or that would replace an entry at or below the index committed.
func (rc *receiver) validateEntry(e *raft.Log, committed uint64) error {
	switch e.Type {
	case raft.LogCommand:
		if err := rc.view.CheckEntry(e.Data); err != nil {
			return dfs.Errorf(dfs.Invalid, "entry %d cannot be read: %w", e.Index, err)
		}
	case raft.LogNoop, raft.LogBarrier: // no content to check
	case raft.LogConfiguration:
		if _, err := wire.ParseConfiguration(e.Data); err != nil {
			return dfs.Errorf(dfs.Invalid, "entry %d: %w", e.Index, err)
		}
	default:
		return dfs.Errorf(dfs.Invalid, "entry %d is of a kind (%d) that is not known", e.Index, e.Type)
	}
	if e.Index <= rc.view.Last() {
		if err := rc.validateContent(e.Index, e.Term, wire.Checksum(e)); err != nil {
			return err
		}
	}
	if e.Index > committed {
		return nil
	}
	if term, ok := rc.view.EntryTerm(e.Index); ok && term != e.Term {
		return dfs.Errorf(dfs.Conflict, "entry %d of term %d contradicts what is committed, of term %d", e.Index, e.Term, term)
	}
	return nil
}

// validateContent refuses a leader that has another entry under an index and term of this log. Raft would take
// the two for equal, and append the commands of a rolled-back history to those of the true one.
func (rc *receiver) validateContent(index, term uint64, checksum uint32) error {
	if checksum == 0 { // not known; see wire.Checksum
		return nil
	}
	if own := rc.view.Checksum(index, term); own != 0 && own != checksum {
		return dfs.Errorf(dfs.Conflict, "entry %d of term %d has another content here, so the leader's machine was rolled back", index, term)
	}
	return nil
}

// validateSnapshot validates the metadata of a snapshot. Its content is verified later, in install.
func (rc *receiver) validateSnapshot(q *raft.InstallSnapshotRequest) error {
	if q.LastLogIndex == 0 || q.ConfigurationIndex > q.LastLogIndex || q.SnapshotVersion != raft.SnapshotVersionMax || q.Size == 0 {
		return dfs.Errorf(dfs.Invalid, "a snapshot up to entry %d, of version %d, with %d bytes, and members of entry %d, is invalid", q.LastLogIndex, q.SnapshotVersion, q.Size, q.ConfigurationIndex)
	}
	if err := validateEnd(q.Term, q.LastLogIndex, q.LastLogTerm); err != nil {
		return err
	}
	if last := rc.view.Last(); q.LastLogIndex > last && q.LastLogIndex-last > maxIndexJump {
		return dfs.Errorf(dfs.Invalid, "a snapshot up to entry %d is implausible: this node is at entry %d", q.LastLogIndex, last)
	}
	if committed := rc.view.Committed(); q.LastLogIndex < committed {
		return dfs.Errorf(dfs.Conflict, "the snapshot ends at entry %d, and this node has entries up to %d for certain", q.LastLogIndex, committed)
	}
	_, err := wire.ParseConfiguration(q.Configuration)
	return err
}
