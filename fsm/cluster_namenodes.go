package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// SetMember records a NameNode: its addresses, and the Instance, which identifies its metadata directory. An empty
// Instance is filled in when the member first announces itself.
type SetMember struct {
	ID       dfs.NodeID
	Instance string
	URL      string
	RaftAddr string
}

func (c *SetMember) code(x *codec.Coder) {
	x.NodeID(&c.ID)
	codec.Text(x, &c.Instance, dfs.MaxNodeIDLength)
	codec.Text(x, &c.URL, dfs.MaxURLLength)
	codec.Text(x, &c.RaftAddr, dfs.MaxURLLength)
}

func (c *SetMember) apply(tx *transaction) (Result, error) {
	if err := tx.mayAddMember(c.ID); err != nil {
		return Result{}, err
	}
	return Result{}, tx.members.Set(Member{ID: c.ID, Instance: c.Instance, URL: c.URL, RaftAddr: c.RaftAddr})
}

// Incarnation is one start of a NameNode.
type Incarnation = fleet.Incarnation

// SeatMember records a NameNode as SetMember does, and also which incarnation (one start of its process) acts as
// the member from now on. An earlier incarnation, or a different one with the same count, is refused unless
// Ordered says that an operator has asked for it.
type SeatMember struct {
	ID          dfs.NodeID
	Instance    string
	Incarnation Incarnation
	URL         string
	RaftAddr    string
	Ordered     bool
}

func (c *SeatMember) code(x *codec.Coder) {
	x.NodeID(&c.ID)
	codec.Text(x, &c.Instance, dfs.MaxNodeIDLength)
	x.Uint(&c.Incarnation.Count)
	x.Uint64(&c.Incarnation.Nonce)
	codec.Text(x, &c.URL, dfs.MaxURLLength)
	codec.Text(x, &c.RaftAddr, dfs.MaxURLLength)
	x.Bool(&c.Ordered)
}

func (c *SeatMember) apply(tx *transaction) (Result, error) {
	if c.Incarnation.Nonce == 0 || c.Instance == "" {
		return Result{}, dfs.Errorf(dfs.Invalid, "NameNode %s does not say which process it is", c.ID)
	}
	if err := tx.mayAddMember(c.ID); err != nil {
		return Result{}, err
	}
	return Result{}, tx.members.Seat(Member{ID: c.ID, Instance: c.Instance, URL: c.URL, RaftAddr: c.RaftAddr, Incarnation: c.Incarnation}, c.Ordered)
}

// MemberProgress is what a member is known to have made durable: it has been in
// Term, and holds all committed log entries up to Index.
type MemberProgress struct {
	ID    dfs.NodeID
	Nonce uint64 // of the incarnation that acknowledged it
	Term  uint64 // of Raft
	Index uint64
}

func (p *MemberProgress) code(x *codec.Coder) {
	x.NodeID(&p.ID)
	x.Uint64(&p.Nonce)
	x.Uint(&p.Term)
	x.Uint(&p.Index)
}

// NoteProgress records what members have made durable, so that a member which comes back with less is known to
// have lost data. The recorded progress never decreases.
type NoteProgress struct {
	Members []MemberProgress
}

func (c *NoteProgress) code(x *codec.Coder) {
	codec.List(x, &c.Members, (*MemberProgress).code)
}

func (c *NoteProgress) apply(tx *transaction) (Result, error) {
	for _, p := range c.Members {
		tx.members.Advance(p.ID, p.Nonce, p.Term, min(p.Index, tx.applied))
	}
	return Result{}, nil
}

// RemoveMember takes note that a NameNode was removed for good. Its ID can be
// used again by another Instance.
type RemoveMember struct {
	ID       dfs.NodeID
	Replaced *struct{} // from level 10 on, not nil if the leader has removed it by itself, without an operator
}

func (c *RemoveMember) code(x *codec.Coder) {
	x.NodeID(&c.ID)
	codec.Tail(x, dfs.ConvergenceLevel, &c.Replaced, func(*codec.Coder, *struct{}) {})
}

func (c *RemoveMember) tailLevel() uint64 {
	if c.Replaced != nil {
		return dfs.ConvergenceLevel
	}
	return MinLevel
}

func (c *RemoveMember) apply(tx *transaction) (Result, error) {
	if err := tx.mayAddMember(c.ID); err != nil { // a removal is recorded in the roster, even for an unknown ID
		return Result{}, err
	}
	if c.Replaced != nil {
		tx.members.Replace(c.ID) // removes it too, but its server may get a vote again
	} else {
		tx.members.Remove(c.ID)
	}
	return Result{}, nil
}
