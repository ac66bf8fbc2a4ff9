package fleet

import (
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxMembers bounds the NameNodes that are or were members.
const MaxMembers = 1 << 10

// Member is a NameNode.
type Member struct {
	ID       dfs.NodeID
	Instance string // identifies its meta-dir; "" while unknown
	URL      string
	RaftAddr string
	Removed  bool
	Replaced bool // it was removed by the leader, so its server may get a vote again

	Incarnation Incarnation // the process that acts as the member; zero while unknown
	Term        uint64      // the highest Raft term that it is known to have reached
	Durable     uint64      // log index up to which it is known to hold what is committed
}

// Incarnation is one start of a NameNode. Count grows with each start from its meta-dir. Nonce is random and not 0.
// It tells apart two processes with the same Count, of which one runs on a copy of the meta-dir.
type Incarnation struct {
	Count uint64
	Nonce uint64
}

// Supersedes returns nil if i is the known incarnation or a later one, and otherwise a dfs.Conflict that says why
// i may not act as the member. known is zero if no incarnation is known.
func (i Incarnation) Supersedes(known Incarnation) error {
	switch {
	case i == known || i.Count > known.Count:
		return nil
	case i.Count == known.Count:
		return dfs.Errorf(dfs.Conflict, "another process has been started from a copy of its meta-dir")
	}
	return dfs.Errorf(dfs.Conflict, "its meta-dir is an old copy: it was started %d times, and the one that the group knows %d times", i.Count, known.Count)
}

// Roster is the NameNodes that are or were members.
type Roster struct {
	members ordered.Map[dfs.NodeID, Member]
}

// NewRoster returns a Roster without anybody.
func NewRoster() *Roster { return &Roster{ordered.NewMap[dfs.NodeID, Member]()} }

// Copy returns a Roster that later changes of r do not reach, in O(1).
func (r *Roster) Copy() *Roster { return &Roster{r.members.Copy()} }

// Len returns how many NameNodes are known.
func (r *Roster) Len() int { return r.members.Len() }

// Get returns what is known of a NameNode.
func (r *Roster) Get(id dfs.NodeID) (Member, bool) { return r.members.Get(id) }

// All returns the NameNodes in order of IDs, removed ones included.
func (r *Roster) All() []Member { return r.members.Values() }

// Set records the instance and the addresses of m. An empty instance leaves the known one unchanged. It fails
// with dfs.Conflict if the member is known with another meta-dir, and with dfs.Forbidden if this meta-dir was
// removed.
func (r *Roster) Set(m Member) error {
	old, known := r.Get(m.ID)
	isMember := known && !old.Removed
	sameMetaDir := m.Instance != "" && m.Instance == old.Instance
	newMetaDir := m.Instance != "" && m.Instance != old.Instance
	if isMember && newMetaDir && old.Instance != "" {
		return dfs.Errorf(dfs.Conflict, "NameNode %s is a member with another meta-dir; its votes and log were lost with that. Remove it with 'dfs admin remove %s', then start it with -join and let it in with 'dfs admin join'", m.ID, m.ID)
	}
	if old.Removed && sameMetaDir {
		return dfs.Errorf(dfs.Forbidden, "NameNode %s was removed; move its meta-dir away, and start it with -join and a new one", m.ID)
	}
	updated := old
	if !isMember || newMetaDir { // it begins without an incarnation, a term and a log
		updated = Member{ID: m.ID, Instance: m.Instance}
	}
	updated.URL, updated.RaftAddr = m.URL, m.RaftAddr
	r.members.Set(m.ID, updated)
	return nil
}

// Seat calls Set, and records m.Incarnation as the process that acts as the member. It fails with dfs.Conflict if
// that incarnation does not supersede the known one. ordered says that an operator has ordered the change, which
// skips this check.
func (r *Roster) Seat(m Member, ordered bool) error {
	old, known := r.Get(m.ID)
	sameMember := known && !old.Removed && old.Instance == m.Instance
	if sameMember && !ordered {
		if err := m.Incarnation.Supersedes(old.Incarnation); err != nil {
			return dfs.Errorf(dfs.Conflict, "NameNode %s: %w", m.ID, err)
		}
	}
	if err := r.Set(m); err != nil {
		return err
	}
	seated, _ := r.Get(m.ID)
	seated.Incarnation = m.Incarnation
	r.members.Set(m.ID, seated)
	return nil
}

// Advance takes note that a member has been in a term and holds the log up to an index.
// It ignores a process, named by its nonce, that is not the member any more.
func (r *Roster) Advance(id dfs.NodeID, nonce, term, index uint64) {
	if m, known := r.Get(id); known && !m.Removed && m.Incarnation.Nonce == nonce {
		m.Term, m.Durable = max(m.Term, term), max(m.Durable, index)
		r.members.Set(id, m)
	}
}

// Remove marks a NameNode as removed, also one that was never announced.
func (r *Roster) Remove(id dfs.NodeID) { r.remove(id, false /* replaced */) }

// Replace is Remove for a NameNode whose vote the leader has moved to another server.
func (r *Roster) Replace(id dfs.NodeID) { r.remove(id, true /* replaced */) }

func (r *Roster) remove(id dfs.NodeID, replaced bool) {
	m, _ := r.Get(id)
	m.ID = id // m is zero for a NameNode that was never announced
	m.Removed = true
	m.Replaced = replaced
	r.members.Set(id, m)
}

// Renew resets the roster after a restore or a recovery. It marks all members as removed, and then adds own as the
// only member, which has acknowledged nothing yet.
func (r *Roster) Renew(own Member) {
	for _, m := range r.All() {
		r.Remove(m.ID)
	}
	own.Removed, own.Replaced = false, false
	own.Term, own.Durable = 0, 0
	r.members.Set(own.ID, own)
}

// Code writes the members into a snapshot, or reads them into an empty Roster.
func (r *Roster) Code(x *document.Coder) {
	x.Section("members", func() {
		for _, m := range r.All() {
			m.code(x)
		}
	}, func() error {
		var m Member
		if m.code(x); !x.Good() {
			return nil // x has the fault
		}
		if _, twice := r.members.Load(m.ID, m); twice {
			return document.ErrTwice
		}
		return nil
	})
}

func (m *Member) code(x *document.Coder) {
	for x.Fields() {
		document.Text(x, "id", &m.ID)
		document.Text(x, "instance", &m.Instance)
		document.Text(x, "url", &m.URL)
		document.Text(x, "raft_addr", &m.RaftAddr)
		document.SomeBool(x, "removed", &m.Removed)
		document.SomeBool(x, "replaced", &m.Replaced)
		document.SomeNumber(x, "incarnation", &m.Incarnation.Count, math.MaxUint64)
		if x.Reads() || m.Incarnation != (Incarnation{}) {
			document.Hex(x, "nonce", &m.Incarnation.Nonce, document.IDDigits)
		}
		document.SomeNumber(x, "term", &m.Term, math.MaxUint64)
		document.SomeNumber(x, "durable", &m.Durable, math.MaxUint64)
	}
}
