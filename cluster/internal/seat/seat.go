package seat

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	DialBackTimeout = 2 * time.Second     // of the five that a handshake may take
	maxClaims       = 4                   // that wait for one dial-back; raft tries a refused one again
	maxSeats        = 2 * member.MaxPeers // before those of former members are forgotten
)

// Table says which process may act as each of the other members. A seat belongs
// to whoever answers at the address that the configuration has for the ID, one
// incarnation at a time; with two of them, one would forget what the other has
// acknowledged and voted for.
//
// A process that is not known yet has to hold all that its ID has acknowledged.
// When it was not found at that address, the address is dialled back: it is
// refused while another process of the same directory answers there. When nobody
// does, the member has moved, or can be reached one way only.
//
// A restarted process is a new one. So members also look by themselves who
// answers where, and an election has nobody to ask back about.
type Table struct {
	Config

	mu   sync.Mutex
	held map[dfs.NodeID]*seat
}

// Config is what seats ask, and whom they tell. Address, TermLed, HangUp and Spawn
// are called while the seats are locked.
type Config struct {
	Address func(dfs.NodeID) string // in the configuration; "" when it is no other member
	Known   func(dfs.NodeID) (member.Known, bool)
	TermLed func() uint64 // the term in which this node leads, 0 when it does not
	Ask     func(addr string) (member.Info, error)
	HangUp  func(id dfs.NodeID, but uint64) // closes raft's connections with all processes but one
	Spawn   func(func()) bool               // runs a function in the background, unless shutting down

	// Ahead tells whether this node has no leader, and an older log than another node. It may be nil.
	Ahead func(member.Info) bool
}

// seat is one process's claim to the ID of a Raft member. It is guarded by the mu of its seats.
type seat struct {
	taken    bool
	instance string
	holder   member.Incarnation
	said     member.Incarnation // by the state, when the seat was taken
	lost     uint64             // nonce of the one before, which never gets it back
	doubt    bool               // another process has been heard of
	changes  uint64             // how often one has taken the place of another
	acked    Memory
	check    *dialBack // under way
	waiting  int       // claims for its end
}

// Memory is what a member has acknowledged. It never has a lower term; index and
// lastTerm bind it as long as the leader of that term leads.
type Memory struct {
	Term     uint64 // of the leader, or of the vote
	Index    uint64
	LastTerm uint64 // of the entry at index
}

type dialBack struct {
	done     chan struct{}
	response member.Info // set before done is closed
	err      error
}

// Claim is made when a node says who it is.
type Claim struct {
	member.Info
	There   bool // found at the address in the configuration
	Blind   bool // nothing is known of its log
	Ordered bool // by an operator, to take the seat although the holder lives
}

// New returns a table in which nobody has a seat.
func New(c Config) *Table { return &Table{Config: c, held: make(map[dfs.NodeID]*seat)} }

// Admit decides whether a process may act as the member it says it is. One that
// may has the seat then, and the connections of the one before are closed.
func (t *Table) Admit(ctx context.Context, c Claim) (wire.Status, string) {
	return t.Decide(ctx, c, true)
}

// Decide is admit, which takes the seat, or only says whether that would do.
func (t *Table) Decide(ctx context.Context, c Claim, take bool) (wire.Status, string) {
	addr := t.Address(c.ID)
	if addr == "" {
		return wire.StatusOK, "" // there is no seat to take
	}
	said := t.saidOf(c)
	t.mu.Lock()
	s := t.seat(c.ID)
	verdict, reason, sure := s.look(c, said, t.TermLed())
	if verdict != wire.StatusOK || sure || c.There {
		if verdict == wire.StatusOK && take {
			t.give(s, c, said)
		}
		if verdict != wire.StatusOK && s.holds(c) {
			t.vacate(s, c.ID)
		}
		t.mu.Unlock()
		return verdict, reason
	}
	if s.waiting >= maxClaims {
		t.mu.Unlock()
		return wire.StatusNotReady, "too many processes claim to be " + string(c.ID) + " at once"
	}
	s.waiting++
	check := t.dialBack(s, addr)
	t.mu.Unlock()
	select {
	case <-check.done:
	case <-ctx.Done():
	}
	said = t.saidOf(c)
	t.mu.Lock()
	defer t.mu.Unlock()
	s.waiting--
	select {
	case <-check.done:
	default:
		return wire.StatusNotReady, "timed out identifying the process at " + addr
	}
	// Somebody else may have come first.
	verdict, reason, sure = s.look(c, said, t.TermLed())
	if verdict == wire.StatusOK && !sure && t.respondsFor(s, c, check, said) {
		verdict, reason = wire.StatusSuperseded, string(c.ID)+" already runs at "+addr+": stop it before starting a replacement"
	}
	if verdict == wire.StatusOK && take {
		t.give(s, c, said)
	}
	return verdict, reason
}

// respondsFor tells whether a dial-back has found another process that holds the
// seat which c claims.
func (t *Table) respondsFor(s *seat, c Claim, check *dialBack, said member.Known) bool {
	a := check.response
	if check.err != nil || a.ID != c.ID || a.Instance == c.Instance && a.Incarnation.Nonce == c.Incarnation.Nonce {
		return false
	}
	if a.Instance != c.Instance && !a.Ready {
		return false // an empty one, that waits to be let in
	}
	there := Claim{Info: a, There: true}
	if verdict, _, _ := s.look(there, said, t.TermLed()); verdict != wire.StatusOK {
		return false
	}
	t.give(s, there, said)
	return true
}

// look judges a claim by what is known already; sure means that there is no need
// to dial back. The caller holds mu.
func (s *seat) look(c Claim, said member.Known, leads uint64) (verdict wire.Status, reason string, sure bool) {
	news := said.Incarnation != s.said // whoever has the seat has to show again that it does
	if s.holds(c) && !news {
		return wire.StatusOK, "", true
	}
	confirmed := c.Incarnation == said.Incarnation && (news || !s.taken)
	if !c.Ordered {
		if again := s.comesAgain(c, said, news); again != "" {
			return wire.StatusSuperseded, again, true
		}
	}
	if lacks := s.lacks(c, said, news, leads); lacks != "" {
		return wire.StatusForgetful, lacks, true
	}
	return wire.StatusOK, "", c.Ordered || confirmed
}

func (s *seat) holds(c Claim) bool {
	return s.taken && s.instance == c.Instance && s.holder.Nonce == c.Incarnation.Nonce
}

// comesAgain says why a process must be one whose place was taken by another, or
// a copy of it; it returns "" when it need not be.
func (s *seat) comesAgain(c Claim, said member.Known, news bool) string {
	const advice = ": stop one of the two permanently"
	id := string(c.ID)
	switch {
	case c.Incarnation.Nonce == s.lost:
		return "another process has replaced this " + id + advice
	case said.Instance != "" && said.Instance != c.Instance:
		return "the Raft group knows " + id + " by another meta-dir than this one; if that is lost, 'dfs admin remove " + id + "', then let it join again"
	case s.taken && !news && s.instance == c.Instance && c.Incarnation.ReplacedBy(s.holder),
		said.Instance == c.Instance && c.Incarnation.ReplacedBy(said.Incarnation):
		return "a later start of " + id + " is known, so this meta-dir was rolled back or copied; if it runs twice" + advice +
			"; otherwise a server rejoins by itself, and a separate NameNode must be replaced"
	}
	return ""
}

// lacks says what a process would have to remember and does not. Entries that
// were never committed may go when another leads, and then bind nobody.
//
// Whoever has the seat may have acknowledged more since it said what it has.
func (s *seat) lacks(c Claim, said member.Known, news bool, leads uint64) string {
	if c.Blind {
		return ""
	}
	if said.Instance == c.Instance && said.Incarnation != c.Incarnation && (news || !s.holds(c)) {
		if c.LastIndex < said.Index {
			return forgetful(c.ID, "acknowledged entries up to", said.Index, c.LastIndex)
		}
		if c.Term < said.Term {
			return forgetful(c.ID, "been in term", said.Term, c.Term)
		}
	}
	if s.instance != c.Instance || s.holds(c) {
		return ""
	}
	if c.Term < s.acked.Term {
		return forgetful(c.ID, "been in term", s.acked.Term, c.Term)
	}
	if c.Term > s.acked.Term || leads != s.acked.Term {
		return ""
	}
	if c.LastIndex < s.acked.Index {
		return forgetful(c.ID, "acknowledged entries up to", s.acked.Index, c.LastIndex)
	}
	if c.LastTerm < s.acked.LastTerm {
		return forgetful(c.ID, "acknowledged an entry of term", s.acked.LastTerm, c.LastTerm)
	}
	return ""
}

func forgetful(id dfs.NodeID, what string, known, has uint64) string {
	return fmt.Sprintf("NameNode %s has %s %d and comes back with %d: its meta-dir is an old copy. Remove it ('dfs admin remove %s') and let it join again, with a new meta-dir", id, what, known, has, id)
}

// give lets c have the seat. The caller holds mu.
func (t *Table) give(s *seat, c Claim, said member.Known) {
	replaced := s.taken && !s.holds(c)
	if s.instance != c.Instance {
		s.acked = Memory{}
	}
	if replaced {
		s.lost = s.holder.Nonce
		s.changes++
	}
	s.taken, s.instance, s.holder, s.said, s.doubt = true, c.Instance, c.Incarnation, said.Incarnation, false
	if replaced {
		t.HangUp(c.ID, c.Incarnation.Nonce)
	}
}

// vacate takes the seat from the process that has it. The caller holds mu.
func (t *Table) vacate(s *seat, id dfs.NodeID) {
	s.taken, s.lost = false, s.holder.Nonce
	s.changes++
	t.HangUp(id, ^s.lost) // all of it
}

// dialBack asks who answers at addr; claims that come meanwhile share the response.
// The caller holds mu.
func (t *Table) dialBack(s *seat, addr string) *dialBack {
	if s.check != nil {
		return s.check
	}
	check := &dialBack{done: make(chan struct{})}
	running := t.Spawn(func() {
		check.response, check.err = t.Ask(addr)
		t.mu.Lock()
		s.check = nil
		t.mu.Unlock()
		close(check.done)
	})
	if running {
		s.check = check
	}
	return check
}

// Meet is told of every node that was found at an address.
func (t *Table) Meet(found member.Info, addr string) {
	if found.Ready && t.Address(found.ID) == addr {
		_, _ = t.Admit(context.Background(), Claim{Info: found, There: true}) // needs no dial-back, and who is refused is so again when it matters
	}
}

// HeardOf is told of a process that has not claimed its seat.
func (t *Table) HeardOf(c member.Info) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.held[c.ID]; s != nil && s.taken && !s.holds(Claim{Info: c}) {
		s.doubt = true
	}
}

// Settled tells whether it is known who has the seat of a member.
func (t *Table) Settled(id dfs.NodeID) bool {
	said := t.said(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.held[id]
	return s != nil && s.taken && !s.doubt && s.said == said.Incarnation
}

// State returns who has the seat of id, what it has acknowledged, and how often
// one process has taken the place of another there.
func (t *Table) State(id dfs.NodeID) (holder member.Incarnation, acked Memory, changes uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.held[id]
	if s == nil {
		return member.Incarnation{}, Memory{}, 0
	}
	return s.holder, s.acked, s.changes
}

// Remember notes what a member has acknowledged. It returns an error when the
// process that was asked, at a time when there had been so many changes, may not
// be the one that has the seat now: what it promised, nobody keeps.
func (t *Table) Remember(id dfs.NodeID, changes uint64, m Memory) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.held[id]
	switch {
	case s == nil:
		return nil
	case s.changes != changes:
		return dfs.Errorf(dfs.Conflict, "another process has replaced the %s that responded", id)
	case m.Term > s.acked.Term:
		s.acked = m
	case m.Term == s.acked.Term && m.Index > s.acked.Index:
		s.acked.Index, s.acked.LastTerm = m.Index, m.LastTerm
	}
	return nil
}

// said is what the state says of a member; that it was removed says nothing of
// one that the configuration has.
func (t *Table) said(id dfs.NodeID) member.Known {
	k, ok := t.Known(id)
	if !ok || k.Removed {
		return member.Known{}
	}
	return k
}

// saidOf is said, without a meta-dir that is outdated. Only a leader gives a new meta-dir a log, and
// only after the old one was removed. So one that is ahead of this node has joined while this was away.
func (t *Table) saidOf(c Claim) member.Known {
	k := t.said(c.ID)
	if k.Instance != "" && k.Instance != c.Instance && t.Ahead != nil && t.Ahead(c.Info) {
		k.Instance = ""
	}
	return k
}

// seat finds the seat of a member. The caller holds mu.
func (t *Table) seat(id dfs.NodeID) *seat {
	if s := t.held[id]; s != nil {
		return s
	}
	if len(t.held) >= maxSeats {
		for other, s := range t.held {
			if s.waiting == 0 && t.Address(other) == "" {
				delete(t.held, other)
			}
		}
	}
	s := &seat{}
	t.held[id] = s
	return s
}
