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

// leaderBan makes this node refuse all messages of a leader that has contradicted a committed entry. Such a leader
// can commit nothing here, yet would stay leader for ever if its heartbeats were acknowledged.
type leaderBan struct {
	id    dfs.NodeID
	until time.Time
	cause error
}

// banTime is long enough for the other members to elect another leader.
const banTime = 5 * time.Second

// validate refuses a message that a correct member cannot have sent, or that this node must not accept now. It also
// adjusts the message for raft (see bound and passAsVoter), and records bans and leadership transfers.
func (rc *receiver) validate(m wire.Message, from *sender) error {
	if err := rc.validateSender(m.Header, from); err != nil {
		return err
	}
	if rc.view.preserved() {
		return errPreserved
	}
	if ban := rc.ban.Load(); ban != nil && ban.id == from.id && time.Now().Before(ban.until) {
		return ban.cause
	}
	if err := rc.terms.check(m.Term, m.Header.Addr); err != nil {
		return err
	}
	// passAsVoter (candidates.go) lets raft consider a candidate whose joining this node has missed.
	switch q := m.Command.(type) {
	case *raft.AppendEntriesRequest:
		if err := rc.validateLeader(leaderTerm{from.id, q.Term}); err != nil {
			return err
		}
		err := rc.validateEntries(q)
		if dfs.CodeOf(err) == dfs.Conflict {
			rc.banIfCurrent(leaderTerm{from.id, q.Term}, err)
		}
		return err
	case *raft.RequestVoteRequest:
		rc.passAsVoter(&q.RPCHeader, q.LastLogTerm, q.LastLogIndex)
		return validateLogEnd(q.Term, q.LastLogIndex, q.LastLogTerm)
	case *raft.RequestPreVoteRequest:
		rc.passAsVoter(&q.RPCHeader, q.LastLogTerm, q.LastLogIndex)
		return validateLogEnd(q.Term, q.LastLogIndex, q.LastLogTerm)
	case *raft.InstallSnapshotRequest:
		if err := rc.validateLeader(leaderTerm{from.id, q.Term}); err != nil {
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

// banIfCurrent bans a leader whose entries contradict this node's log, and tells the View. It spares a deposed
// leader, which may well have other entries that were never committed.
func (rc *receiver) banIfCurrent(leader leaderTerm, contradiction error) {
	deposed := leader.term < rc.view.Term()
	if deposed || rc.view.Contradicted == nil {
		return
	}
	rc.ban.Store(&leaderBan{id: leader.id, until: time.Now().Add(banTime), cause: contradiction})
	rc.view.Contradicted(contradiction)
}

// leaderTerm is a leader and its term.
type leaderTerm struct {
	id   dfs.NodeID
	term uint64
}

var errDoubted = dfs.Errorf(dfs.Unavailable, "this NameNode knows a later term, and compares its log with the leader's first")

// validateLeader tells the View of each new leader or term. It refuses the message of a leader with an older
// term while the View doubts that leader, that is, suspects that its history was rolled back.
//
// Raft's own response would reveal this node's later term, and depose the leader before its log was compared. If
// the leader was rolled back, this node could then be elected, and overwrite what the leader has committed.
func (rc *receiver) validateLeader(leader leaderTerm) error {
	last := rc.lastLeader.Load()
	isNew := last == nil || *last != leader
	if isNew && rc.view.NewLeader != nil {
		rc.view.NewLeader()
		rc.lastLeader.Store(new(leader))
	}
	if leader.term < rc.view.Term() && rc.view.DoubtsLeader != nil && rc.view.DoubtsLeader() {
		return errDoubted
	}
	return nil
}

// validateSender checks that a message is in the name of the node that has greeted, that the sender is a member or
// was vouched for by members (vouch.go), and that its address is well-formed.
func (rc *receiver) validateSender(h *raft.RPCHeader, from *sender) error {
	if string(h.ID) != string(from.id) {
		return dfs.Errorf(dfs.Conflict, "%s sent a message in the name of %.80q", from.id, h.ID)
	}
	if members := rc.view.Members(); len(members) > 0 && !from.vouched && !isIn(members, from.id) {
		return errNoMember
	}
	alreadyValidated := len(h.Addr) > 0 && bytes.Equal(h.Addr, from.addr)
	if !alreadyValidated {
		if _, err := dfs.ParseHostPort(string(h.Addr)); err != nil {
			return dfs.Errorf(dfs.Invalid, "%s advertises the invalid address %.80q", from.id, h.Addr)
		}
		from.addr = h.Addr
	}
	return nil
}

// validateLogEnd refuses a last index and last term that no log can have in messageTerm.
func validateLogEnd(messageTerm, lastIndex, lastTerm uint64) error {
	onlyOneIsZero := (lastIndex == 0) != (lastTerm == 0) // both are 0 for an empty log
	if lastTerm > messageTerm || lastIndex > wire.MaxIndex || onlyOneIsZero {
		return dfs.Errorf(dfs.Invalid, "a log cannot end with entry %d of term %d in term %d",
			lastIndex, lastTerm, messageTerm)
	}
	return nil
}

// validateEntries makes sure that raft can store the entries, and read them again:
// they follow each other, are of kinds that it knows, and do not contradict what
// is committed. It also lowers the commit index of q to its last entry, in case the sender has not.
func (rc *receiver) validateEntries(q *raft.AppendEntriesRequest) error {
	if q.Term == 0 {
		return dfs.Errorf(dfs.Invalid, "term 0 has no leader")
	}
	if err := validateLogEnd(q.Term, q.PrevLogEntry, q.PrevLogTerm); err != nil {
		return err
	}
	if err := rc.validateContent(q.PrevLogEntry, q.PrevLogTerm, wire.PrevChecksum(q)); err != nil {
		return err
	}
	bound(q)
	committed := uint64(0) // entries up to this index must not be replaced
	if len(q.Entries) > 0 {
		committed = rc.view.Committed()
		// Entries that overlap this log may replace some of it, so commits from before a restart count as well.
		overlapsLog := q.PrevLogEntry < rc.view.Last()
		if overlapsLog && rc.view.Proven != nil {
			committed = rc.view.Proven()
		}
	}
	index, term := q.PrevLogEntry, q.PrevLogTerm
	for _, e := range q.Entries {
		index++
		badTerm := e.Term == 0 || e.Term < term || e.Term > q.Term // terms only grow, up to the leader's
		if e.Index != index || badTerm {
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

// validateContent compares the leader's checksum of an entry with that of the entry of the same index and term here.
// They differ only if the leader was rolled back. Raft would take the two entries for equal, and append the commands
// of the rolled-back history to those of the true one.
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
	empty := q.LastLogIndex == 0 || q.Size == 0
	if empty || q.ConfigurationIndex > q.LastLogIndex || q.SnapshotVersion != raft.SnapshotVersionMax {
		return dfs.Errorf(dfs.Invalid, "a snapshot up to entry %d, of version %d, with %d bytes, and members of entry %d, is invalid", q.LastLogIndex, q.SnapshotVersion, q.Size, q.ConfigurationIndex)
	}
	if err := validateLogEnd(q.Term, q.LastLogIndex, q.LastLogTerm); err != nil {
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
