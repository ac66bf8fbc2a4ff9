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
	maxClaims       = 4                   // claims that may wait for one dial-back; raft retries a refused claim
	maxSeats        = 2 * member.MaxPeers // before those of former members are forgotten
)

// Table says which process may act as each of the other members, that is, holds its seat. A seat belongs to the
// process that responds at the member's configured address, and to one process at a time.
//
// A process that claims a seat must still have every term and entry that its member has acknowledged. If the process
// was not found at the configured address, the Table dials that address (a dial-back), and refuses the claim if
// another process of that member responds there. If nobody responds, the claim is admitted: the member has moved,
// or can be reached in one direction only.
//
// A restarted process must claim its seat anew. Members probe each other in the background (see Meet), so that an
// election seldom has to wait for a dial-back.
//
// A claim is compared with two sources: the seat, which is what this node has seen itself, and the member's record
// in the replicated state, which is called said throughout this file.
type Table struct {
	Config

	mu   sync.Mutex
	held map[dfs.NodeID]*seat
}

// Config has the callbacks of a Table. Address, TermLed, HangUp and Spawn are called while the Table is locked.
type Config struct {
	Address func(dfs.NodeID) string                // the configured address; "" for this node and for a non-member
	Known   func(dfs.NodeID) (member.Known, bool)  // what the replicated state says of a member
	TermLed func() uint64                          // the term in which this node leads, 0 when it does not
	Ask     func(addr string) (member.Info, error) // dials addr, and asks who is there
	HangUp  func(id dfs.NodeID, keepNonce uint64)  // closes raft's connections with all other processes of id
	Spawn   func(func()) bool                      // runs a function in the background, unless shutting down

	// Ahead tells whether this node has no leader, and an older log than another node. It may be nil.
	Ahead func(member.Info) bool
}

// seat records which process acts as one Raft member. It is guarded by Table.mu.
type seat struct {
	taken     bool               // instance and holder name the present holder, not a former one
	instance  string             // the ID of the holder's meta-dir
	holder    member.Incarnation // the process: its count of starts, and its random nonce
	recorded  member.Incarnation // the member's incarnation in the replicated state, when the seat was taken
	lostNonce uint64             // of the previous holder, which never gets the seat back
	disputed  bool               // a process other than the holder has been heard of; see HeardOf
	changes   uint64             // how often a holder was replaced or removed
	acked     Memory             // what the processes of this meta-dir have acknowledged
	check     *dialBack          // the dial-back that is under way, or nil
	waiting   int                // claims that wait for the dial-back
}

// Memory is what a member has acknowledged, and so must not forget. The member's term must never fall below Term.
// Its log must reach the entry Index for as long as the leader of Term leads.
type Memory struct {
	Term     uint64 // of the acknowledged leader, or of the vote
	Index    uint64 // of the last acknowledged entry
	LastTerm uint64 // of the entry at Index
}

// dialBack is one attempt to find out which process responds at a member's configured address.
type dialBack struct {
	done     chan struct{}
	response member.Info // set before done is closed
	err      error
}

// Claim is a process's request to act as the member Info.ID.
type Claim struct {
	member.Info
	There   bool // the process was found at the member's configured address
	Blind   bool // nothing is known of its term and log, so they are not checked
	Ordered bool // an operator has ordered it to take the seat, even from a holder that still runs
}

// New returns a table in which nobody has a seat.
func New(c Config) *Table { return &Table{Config: c, held: make(map[dfs.NodeID]*seat)} }

// Admit decides whether a process may act as the member it claims to be, and returns the reason if not. An admitted
// process gets the seat, and the connections of the previous holder are closed. Admit may wait for a dial-back.
func (t *Table) Admit(ctx context.Context, c Claim) (wire.Status, string) {
	const take = true
	return t.Decide(ctx, c, take)
}

// Decide is like Admit, but gives the seat to the claimant only if take is set. Either way, a holder whose claim
// is refused can lose the seat, and a process that the dial-back finds can get it.
func (t *Table) Decide(ctx context.Context, c Claim, take bool) (wire.Status, string) {
	addr := t.Address(c.ID)
	if addr == "" {
		return wire.StatusOK, "" // there is no seat to take
	}
	said := t.recordForClaim(c)
	t.mu.Lock()
	s := t.seat(c.ID)
	verdict, reason, sure := s.evaluate(c, said, t.TermLed())
	needsDialBack := verdict == wire.StatusOK && !sure && !c.There
	if !needsDialBack {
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

	said = t.recordForClaim(c) // the record may have changed during the wait
	t.mu.Lock()
	defer t.mu.Unlock()
	s.waiting--
	select {
	case <-check.done:
	default: // ctx has ended first
		return wire.StatusNotReady, "timed out identifying the process at " + addr
	}
	// Evaluate again: another process may have taken the seat while mu was released.
	verdict, reason, sure = s.evaluate(c, said, t.TermLed())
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
	found := check.response
	if check.err != nil || found.ID != c.ID {
		return false // nobody responded, or another member did
	}
	sameMetaDir := found.Instance == c.Instance
	if sameMetaDir && found.Incarnation.Nonce == c.Incarnation.Nonce {
		return false // the claimant itself
	}
	if !sameMetaDir && !found.Ready {
		return false // a new, empty meta-dir that waits to join
	}
	there := Claim{Info: found, There: true}
	if verdict, _, _ := s.evaluate(there, said, t.TermLed()); verdict != wire.StatusOK {
		return false
	}
	t.give(s, there, said)
	return true
}

// evaluate evaluates a claim by what is known already, without a dial-back. said is what the replicated state says
// of the member, and leads is the term in which this node leads, or 0. sure means that no dial-back is needed.
// The caller holds mu.
func (s *seat) evaluate(c Claim, said member.Known, leads uint64) (verdict wire.Status, reason string, sure bool) {
	if s.holds(c) && !s.isOutdated(said) {
		return wire.StatusOK, "", true
	}
	if !c.Ordered {
		if reason := s.whySuperseded(c, said); reason != "" {
			return wire.StatusSuperseded, reason, true
		}
	}
	if reason := s.whyForgetful(c, said, leads); reason != "" {
		return wire.StatusForgetful, reason, true
	}
	// The replicated state confirms a claimant that it names, unless a process has taken the seat since that record.
	hasCurrentHolder := s.taken && !s.isOutdated(said)
	confirmed := c.Incarnation == said.Incarnation && !hasCurrentHolder
	return wire.StatusOK, "", c.Ordered || confirmed
}

// isOutdated tells whether the replicated state has recorded another incarnation since the seat was taken. Then even
// the holder must be checked again.
func (s *seat) isOutdated(said member.Known) bool {
	return said.Incarnation != s.recorded
}

// holds tells whether the claimant is the present holder.
func (s *seat) holds(c Claim) bool {
	return s.taken && s.instance == c.Instance && s.holder.Nonce == c.Incarnation.Nonce
}

// whySuperseded returns the reason to refuse a process that was already replaced by another, or runs on a copy of
// the meta-dir of such a process. It returns "" if nothing shows that.
func (s *seat) whySuperseded(c Claim, said member.Known) string {
	const advice = ": stop one of the two permanently"
	id := string(c.ID)
	// Is the holder, or the process in the replicated state, a later start of the claimant's meta-dir?
	hasCurrentHolder := s.taken && !s.isOutdated(said)
	holderIsLater := hasCurrentHolder && s.instance == c.Instance && c.Incarnation.ReplacedBy(s.holder)
	recordedIsLater := said.Instance == c.Instance && c.Incarnation.ReplacedBy(said.Incarnation)
	switch {
	case c.Incarnation.Nonce == s.lostNonce: // the previous holder
		return "another process has replaced this " + id + advice
	case said.Instance != "" && said.Instance != c.Instance:
		return "the Raft group knows " + id + " by another meta-dir than this one; if that is lost, 'dfs admin remove " + id + "', then let it join again"
	case holderIsLater || recordedIsLater:
		return "a later start of " + id + " is known, so this meta-dir was rolled back or copied; if it runs twice" + advice +
			"; otherwise a server rejoins by itself, and a separate NameNode must be replaced"
	}
	return ""
}

// whyForgetful returns the reason to refuse a process that has forgotten a term or entries that its member
// acknowledged, or "". leads is the term in which this node leads, or 0.
func (s *seat) whyForgetful(c Claim, said member.Known, leads uint64) string {
	if c.Blind {
		return ""
	}
	// First compare the claim with the replicated state, if that records another start of the same meta-dir.
	if said.Instance == c.Instance && said.Incarnation != c.Incarnation {
		if c.LastIndex < said.Index {
			return forgetful(c.ID, "acknowledged entries up to", said.Index, c.LastIndex)
		}
		if c.Term < said.Term {
			return forgetful(c.ID, "been in term", said.Term, c.Term)
		}
	}
	// Then compare it with the acknowledgements that this node has seen from the same meta-dir. The holder is exempt,
	// because it may have acknowledged more since it made the claim.
	if s.instance != c.Instance || s.holds(c) {
		return ""
	}
	if c.Term < s.acked.Term {
		return forgetful(c.ID, "been in term", s.acked.Term, c.Term)
	}
	// Acknowledged entries count only while this node leads in their term: a later leader may remove uncommitted ones.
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

// give makes c the holder of the seat, and closes the connections of a holder that it replaces. The caller holds mu.
func (t *Table) give(s *seat, c Claim, said member.Known) {
	replaced := s.taken && !s.holds(c)
	if s.instance != c.Instance {
		s.acked = Memory{}
	}
	if replaced {
		s.lostNonce = s.holder.Nonce
		s.changes++
	}
	s.taken = true
	s.instance, s.holder = c.Instance, c.Incarnation
	s.recorded = said.Incarnation
	s.disputed = false
	if replaced {
		t.HangUp(c.ID, c.Incarnation.Nonce)
	}
}

// vacate takes the seat from the process that has it. The caller holds mu.
func (t *Table) vacate(s *seat, id dfs.NodeID) {
	s.taken = false
	s.lostNonce = s.holder.Nonce
	s.changes++
	t.HangUp(id, ^s.lostNonce) // a nonce that differs from the holder's, so all connections close
}

// dialBack starts to ask who responds at addr, or returns the seat's dial-back if one is under way. During shutdown
// it starts nothing, and the result is never done. The caller holds mu.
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

// Meet reports that a probe has found a node at addr. If the node is a ready member at its configured address,
// Meet claims the seat on its behalf.
func (t *Table) Meet(found member.Info, addr string) {
	if found.Ready && t.Address(found.ID) == addr {
		// The verdict is not needed: a refused process is refused again when it connects.
		_, _ = t.Admit(context.Background(), Claim{Info: found, There: true})
	}
}

// HeardOf reports a process that has made contact without claiming its seat. If another process holds the seat,
// the seat is no longer Settled.
func (t *Table) HeardOf(c member.Info) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.held[c.ID]; s != nil && s.taken && !s.holds(Claim{Info: c}) {
		s.disputed = true
	}
}

// Settled tells whether the seat of a member has a holder that neither HeardOf nor the replicated state has put in
// doubt since.
func (t *Table) Settled(id dfs.NodeID) bool {
	said := t.recordOf(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.held[id]
	if s == nil {
		return false
	}
	return s.taken && !s.disputed && !s.isOutdated(said)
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

// recordOf returns what the replicated state says of a member, or the zero value. A record of its removal is
// ignored, because it says nothing about a member that the configuration has.
func (t *Table) recordOf(id dfs.NodeID) member.Known {
	k, ok := t.Known(id)
	if !ok || k.Removed {
		return member.Known{}
	}
	return k
}

// recordForClaim is like recordOf, but drops the recorded meta-dir (Instance) if that must be outdated. Only a leader
// gives a new meta-dir a log, and only after the old one was removed. So a claimant with another meta-dir and a
// log ahead of this node's has joined while this node was away.
func (t *Table) recordForClaim(c Claim) member.Known {
	k := t.recordOf(c.ID)
	otherMetaDir := k.Instance != "" && k.Instance != c.Instance
	if otherMetaDir && t.Ahead != nil && t.Ahead(c.Info) {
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
