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
	DialBackTimeout = 2 * time.Second     // within the five seconds of a handshake
	maxClaims       = 4                   // that wait for one dial-back; raft tries a refused one again
	maxSeats        = 2 * member.MaxPeers // before those of former members are forgotten
)

// Table says which process may act as each of the other members, that is, holds its seat. A seat belongs to the
// process that responds at the address that the configuration has for the ID, one incarnation at a time. With
// two of them, one would forget what the other has acknowledged and voted for.
//
// A process that is not known yet must have everything that its ID has acknowledged. If it was not found at the
// configured address, the Table dials that address (a dial-back), and refuses the process while another one with
// the same meta-dir responds there. If nobody responds, the member has moved, or can be reached one way only.
//
// A restarted process is a new one. So members also probe each other's addresses on their own (see Meet), which
// saves an election the wait for a dial-back.
type Table struct {
	Config

	mu   sync.Mutex
	held map[dfs.NodeID]*seat
}

// Config has the callbacks of a Table. Address, TermLed, HangUp and Spawn are called while the Table is locked.
type Config struct {
	Address func(dfs.NodeID) string                // in the configuration; "" when it is no other member
	Known   func(dfs.NodeID) (member.Known, bool)  // what the replicated state says of a member
	TermLed func() uint64                          // the term in which this node leads, 0 when it does not
	Ask     func(addr string) (member.Info, error) // dials addr, and asks who is there
	HangUp  func(id dfs.NodeID, but uint64)        // closes raft's connections with all processes but one
	Spawn   func(func()) bool                      // runs a function in the background, unless shutting down

	// Ahead tells whether this node has no leader, and an older log than another node. It may be nil.
	Ahead func(member.Info) bool
}

// seat records which process acts as one Raft member. It is guarded by Table.mu.
type seat struct {
	taken    bool               // instance and holder name the present holder, not a former one
	instance string             // the ID of the holder's meta-dir
	holder   member.Incarnation // the process: its count of starts, and its random nonce
	said     member.Incarnation // the member's incarnation in the replicated state, when the seat was taken
	lost     uint64             // nonce of the previous holder, which never gets the seat back
	doubt    bool               // another process has been heard of
	changes  uint64             // how often a holder was replaced or removed
	acked    Memory             // by the processes of this meta-dir
	check    *dialBack          // under way
	waiting  int                // claims that wait for the dial-back
}

// Memory is what a member has acknowledged, and so must not forget. Its term must never be lower than Term. It
// must have the entries up to Index and LastTerm only as long as the leader of that term leads.
type Memory struct {
	Term     uint64 // of the leader, or of the vote
	Index    uint64
	LastTerm uint64 // of the entry at index
}

// dialBack is one attempt to find out which process responds at a member's configured address.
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

// Decide is Admit if take is set. Otherwise it only tells whether the claim would be admitted.
func (t *Table) Decide(ctx context.Context, c Claim, take bool) (wire.Status, string) {
	addr := t.Address(c.ID)
	if addr == "" {
		return wire.StatusOK, "" // there is no seat to take
	}
	said := t.saidOf(c)
	t.mu.Lock()
	s := t.seat(c.ID)
	verdict, reason, sure := s.look(c, said, t.TermLed())
	if verdict != wire.StatusOK || sure || c.There { // decided without a dial-back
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
	// Evaluate again: another process may have taken the seat while mu was released.
	verdict, reason, sure = s.look(c, said, t.TermLed())
	if verdict == wire.StatusOK && !sure && t.respondsFor(s, c, check, said) {
		verdict, reason = wire.StatusSuperseded, string(c.ID)+" already runs at "+addr+": stop it before starting a replacement"
	}
	if verdict == wire.StatusOK && take {
		t.give(s, c, said)
	}
	return verdict, reason
}

// respondsFor tells whether a dial-back has found another process that is entitled to the seat which c claims.
// If so, it gives the seat to that process.
func (t *Table) respondsFor(s *seat, c Claim, check *dialBack, said member.Known) bool {
	a := check.response
	// Nobody responded, or another member did, or the claimant itself.
	if check.err != nil || a.ID != c.ID || a.Instance == c.Instance && a.Incarnation.Nonce == c.Incarnation.Nonce {
		return false
	}
	if a.Instance != c.Instance && !a.Ready {
		return false // a new, empty meta-dir that waits to join
	}
	there := Claim{Info: a, There: true}
	if verdict, _, _ := s.look(there, said, t.TermLed()); verdict != wire.StatusOK {
		return false
	}
	t.give(s, there, said)
	return true
}

// look evaluates a claim by what is known already, without a dial-back. said is what the replicated state says
// of the member, and leads is the term in which this node leads, or 0. sure means that no dial-back is needed.
// The caller holds mu.
func (s *seat) look(c Claim, said member.Known, leads uint64) (verdict wire.Status, reason string, sure bool) {
	// news means that the replicated state has recorded another incarnation since the seat was taken. Then even
	// the holder is checked again.
	news := said.Incarnation != s.said
	if s.holds(c) && !news {
		return wire.StatusOK, "", true
	}
	// The replicated state names exactly this process, and the seat knows nothing newer.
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

// holds tells whether the claimant is the present holder.
func (s *seat) holds(c Claim) bool {
	return s.taken && s.instance == c.Instance && s.holder.Nonce == c.Incarnation.Nonce
}

// comesAgain returns the reason to refuse a process that was already replaced by another, or is a copy of one
// that was. It returns "" if nothing shows that.
func (s *seat) comesAgain(c Claim, said member.Known, news bool) string {
	const advice = ": stop one of the two permanently"
	id := string(c.ID)
	switch {
	case c.Incarnation.Nonce == s.lost: // the previous holder
		return "another process has replaced this " + id + advice
	case said.Instance != "" && said.Instance != c.Instance:
		return "the Raft group knows " + id + " by another meta-dir than this one; if that is lost, 'dfs admin remove " + id + "', then let it join again"
	// The holder, or the process in the replicated state, is a later start of the same meta-dir.
	case s.taken && !news && s.instance == c.Instance && c.Incarnation.ReplacedBy(s.holder),
		said.Instance == c.Instance && c.Incarnation.ReplacedBy(said.Incarnation):
		return "a later start of " + id + " is known, so this meta-dir was rolled back or copied; if it runs twice" + advice +
			"; otherwise a server rejoins by itself, and a separate NameNode must be replaced"
	}
	return ""
}

// lacks returns the reason to refuse a process that has forgotten a term or entries that its member
// acknowledged, or "". It compares the claim first with the replicated state, and then with the acknowledgements
// that this node has seen. Of those, entries count only while this node still leads in their term: another
// leader may remove entries that were never committed.
//
// The holder of the seat is exempt from the second comparison, since it may have acknowledged more after its
// claim.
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
	t.HangUp(id, ^s.lost) // a nonce that differs from the holder's, so all connections close
}

// dialBack asks who responds at addr; claims that come meanwhile share the response.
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

// Meet is told of every node that was found at an address. A member at its configured address claims its seat.
func (t *Table) Meet(found member.Info, addr string) {
	if found.Ready && t.Address(found.ID) == addr {
		_, _ = t.Admit(context.Background(), Claim{Info: found, There: true}) // a refusal is repeated when it connects
	}
}

// HeardOf is told of a process that has not claimed its seat. If another process holds it, the seat is no longer
// Settled.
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

// Remember records what a member has acknowledged. changes is the count that State returned before the request
// was sent. If the count differs now, the process that responded may have been replaced by one that knows
// nothing of its promise, and Remember returns an error.
func (t *Table) Remember(id dfs.NodeID, changes uint64, m Memory) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.held[id]
	switch {
	case s == nil: // nobody has claimed the seat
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

// said returns what the replicated state says of a member, or the zero value. A record of its removal is
// ignored, because it says nothing about a member that the configuration has.
func (t *Table) said(id dfs.NodeID) member.Known {
	k, ok := t.Known(id)
	if !ok || k.Removed {
		return member.Known{}
	}
	return k
}

// saidOf is said for a claim, but drops the recorded meta-dir (Instance) if that must be outdated. Only a leader
// gives a new meta-dir a log, and only after the old one was removed. So a claimant with another meta-dir and a
// log ahead of this node's has joined while this node was away.
func (t *Table) saidOf(c Claim) member.Known {
	k := t.said(c.ID)
	if k.Instance != "" && k.Instance != c.Instance && t.Ahead != nil && t.Ahead(c.Info) {
		k.Instance = ""
	}
	return k
}

// seat returns the seat of a member, and creates it if there is none. When the table is full, it first drops the
// seats of former members. The caller holds mu.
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
