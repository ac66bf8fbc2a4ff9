package fsm

import "github.com/dfs-go/dfs-go/internal/dfs"

func (c *SetMember) apply(tx *transaction) (Result, error) {
	if err := tx.mayAddMember(c.ID); err != nil {
		return Result{}, err
	}
	return Result{}, tx.members.Set(Member{ID: c.ID, Instance: c.Instance, URL: c.URL, RaftAddr: c.RaftAddr})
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

func (c *NoteProgress) apply(tx *transaction) (Result, error) {
	for _, p := range c.Members {
		tx.members.Advance(p.ID, p.Nonce, p.Term, min(p.Index, tx.applied))
	}
	return Result{}, nil
}

func (c *RemoveMember) apply(tx *transaction) (Result, error) {
	if err := tx.mayAddMember(c.ID); err != nil {
		return Result{}, err
	}
	if c.Replaced != nil {
		tx.members.Replace(c.ID)
	} else {
		tx.members.Remove(c.ID)
	}
	return Result{}, nil
}
