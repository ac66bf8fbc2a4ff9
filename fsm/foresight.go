package fsm

import (
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Foresight is what the log entries that are not applied yet say about the NameNodes. Some of those entries may
// never be committed. But it is true in any case that a process was a member, and what it had acknowledged. That
// must be known before there is a leader again who could say what was committed. The zero Foresight knows nothing.
type Foresight struct {
	mu      sync.Mutex
	last    uint64 // index of the last entry that was read
	members map[dfs.NodeID]Member
	notes   map[dfs.NodeID]MemberProgress
}

// foreseen is a command that says something of NameNodes. The caller of foresee holds mu.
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
		f.members, f.notes = make(map[dfs.NodeID]Member), make(map[dfs.NodeID]MemberProgress)
	}
	for _, e := range entries {
		e.command.(foreseen).foresee(f)
	}
}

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
		if known := f.notes[p.ID]; known.Nonce == p.Nonce {
			p.Term, p.Index = max(p.Term, known.Term), max(p.Index, known.Index)
		}
		f.notes[p.ID] = p
	}
}

// Member returns what is known of a NameNode: what the state says, and what the
// entries say that come after it.
func (f *Foresight) Member(s *State, id dfs.NodeID) (Member, bool) {
	m, ok := s.Member(id)
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.AppliedIndex() >= f.last {
		return m, ok
	}
	if later, known := f.members[id]; known {
		if later.Instance == m.Instance && !m.Removed {
			later.Term, later.Durable = m.Term, m.Durable // of whatever start
		}
		m, ok = later, true
	}
	if p := f.notes[id]; ok && p.Nonce != 0 && p.Nonce == m.Incarnation.Nonce {
		m.Term, m.Durable = max(m.Term, p.Term), max(m.Durable, p.Index)
	}
	return m, ok
}
