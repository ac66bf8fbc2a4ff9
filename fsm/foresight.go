package fsm

import (
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Foresight is what the log entries that are not applied yet say about the NameNodes. While there is no leader, nobody
// can say which entries are committed, yet a NameNode must know which process is a member, and what that process has
// acknowledged. Both facts were true when their entry was written, even if it is never committed. The zero Foresight
// knows nothing.
type Foresight struct {
	mu       sync.Mutex
	last     uint64                        // index of the last entry that was read
	members  map[dfs.NodeID]Member         // as the entries leave them
	progress map[dfs.NodeID]MemberProgress // the highest that the entries report, for the last process that they name
}

// foreseen is a command that says something about NameNodes. Its foresee records that; the caller holds Foresight.mu.
type foreseen interface{ foresee(*Foresight) }

// Read takes note of an entry. Entries come in the order of their indexes; what
// cannot be decoded is left to Apply.
func (f *Foresight) Read(index uint64, data []byte) {
	entries, err := decodeSome(data, func(n number) bool { return n < number(len(kinds)) && kinds[n].foreseen })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = index
	if err != nil {
		return
	}
	if f.members == nil {
		f.members = make(map[dfs.NodeID]Member)
		f.progress = make(map[dfs.NodeID]MemberProgress)
	}
	for _, e := range entries {
		e.command.(foreseen).foresee(f)
	}
}

// foresee only replaces what an earlier entry has said about another instance. A SetMember names no process, so
// otherwise it would hide the incarnation that the state or a SeatMember knows.
func (c *SetMember) foresee(f *Foresight) {
	if known, ok := f.members[c.ID]; ok && known.Instance != c.Instance {
		f.members[c.ID] = Member{ID: c.ID, Instance: c.Instance, URL: c.URL, RaftAddr: c.RaftAddr}
	}
}

func (c *RemoveMember) foresee(f *Foresight) {
	f.members[c.ID] = Member{ID: c.ID, Removed: true}
}

func (c *SeatMember) foresee(f *Foresight) {
	f.members[c.ID] = Member{ID: c.ID, Instance: c.Instance, URL: c.URL, RaftAddr: c.RaftAddr, Incarnation: c.Incarnation}
}

func (c *NoteProgress) foresee(f *Foresight) {
	for _, p := range c.Members {
		if known := f.progress[p.ID]; known.Nonce == p.Nonce { // the same process, whose progress never decreases
			p.Term, p.Index = max(p.Term, known.Term), max(p.Index, known.Index)
		}
		f.progress[p.ID] = p
	}
}

// Member returns what is known of a NameNode: what the state says, updated by the entries that are not applied yet.
func (f *Foresight) Member(s *State, id dfs.NodeID) (Member, bool) {
	m, ok := s.Member(id)
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.AppliedIndex() >= f.last {
		return m, ok
	}
	if later, known := f.members[id]; known {
		// Progress belongs to the instance (the metadata directory), so it carries over to a later process.
		if later.Instance == m.Instance && !m.Removed {
			later.Term, later.Durable = m.Term, m.Durable
		}
		m, ok = later, true
	}
	p := f.progress[id]
	sameProcess := p.Nonce != 0 && p.Nonce == m.Incarnation.Nonce
	if ok && sameProcess {
		m.Term, m.Durable = max(m.Term, p.Term), max(m.Durable, p.Index)
	}
	return m, ok
}
