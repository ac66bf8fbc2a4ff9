package fsm

import (
	"cmp"
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A delegation is a lease on a subtree for the session of a mount. No command of anybody else changes the
// subtree while it lasts, and none reads it under a write delegation: see mount_footprints.go. EndLease returns
// it, and ExpireLease revokes it: see mount_revocation.go.
//
// While a mount holds a delegation, it answers from its cache. With a write delegation it also queues changes, and
// sends them later with ApplyOperations.

const (
	// maxDelegations is low enough that each command can be checked against all of them. One key may hold a quarter.
	maxDelegations = 1024
	// maxReservedInodes bounds the numbers that one delegation reserves.
	maxReservedInodes = 1 << 16
	// maxOperations bounds an ApplyOperations.
	maxOperations = 128
)

// Delegation describes a live delegation. It has the fields of the delegation's lease that never change.
type Delegation struct {
	Token   uint64
	Key     dfs.KeyID
	Session uint64
	Dir     dfs.Path // the top of the subtree; nobody else can move it
	Write   bool
}

// HeldBy tells whether a caller is the holder.
func (d *Delegation) HeldBy(by access.Caller) bool {
	return d.Key == by.Key && d.Session == by.Session.Token
}

// Overlaps tells whether a path lies in the subtree, or above it.
func (d *Delegation) Overlaps(path dfs.Path) bool {
	return !path.IsZero() && (path.Within(d.Dir) || d.Dir.Within(path))
}

// Delegations returns the live delegations, sorted by token. The slice never changes, and must not be changed.
func (s *State) Delegations() []Delegation { return s.delegations }

// indexDelegation adds a delegation to tables.delegations. It is called after the delegation's lease was added.
func (s *tables) indexDelegation(l *lease.Lease) {
	d := Delegation{Token: l.Token, Key: l.Key, Session: l.Delegation.Session, Dir: l.Delegation.Dir, Write: l.Delegation.Write}
	s.delegations = append(slices.Clip(s.delegations), d)
}

func (s *tables) unindexDelegation(token uint64) {
	s.delegations = slices.DeleteFunc(slices.Clone(s.delegations), func(d Delegation) bool { return d.Token == token })
}

// OperationsApplied returns how many operations of one of the caller's delegations were applied.
// Errors: dfs.Conflict when it has ended.
func (v View) OperationsApplied(token uint64) (uint64, error) {
	const evenRevoked = false
	l, err := v.ownDelegation(token, evenRevoked)
	if err != nil {
		return 0, err
	}
	return l.Delegation.Applied, nil
}

// ownDelegation returns the lease of a delegation that the caller's key holds.
func (v View) ownDelegation(token uint64, evenRevoked bool) (*lease.Lease, error) {
	l, ok := v.state.leases.Get(token)
	held := ok && l.Key == v.Key() && l.IsDelegation()
	if !held || (l.Delegation.Revoked && !evenRevoked) {
		return nil, dfs.Errorf(dfs.Conflict, "delegation %d was returned or revoked", token)
	}
	return l, nil
}

// Delegate grants a delegation to the session that the caller has named. A write delegation reserves numbers
// for new inodes, which follow its token. Errors: dfs.Locked where none can be granted.
type Delegate struct {
	Dir    dfs.Path
	Write  bool
	Inodes int // how many inode numbers to reserve, with Write
}

func (c *Delegate) code(x *codec.Coder) {
	x.Path(&c.Dir)
	x.Bool(&c.Write)
	codec.UpTo(x, &c.Inodes, maxReservedInodes)
}

// permit requires that the caller's rights are the same in the whole subtree, because the holder will not ask the
// cluster about each file. So it refuses wherever a policy or a public access block might deny something.
func (c *Delegate) permit(v View) error {
	if err := cmp.Or(v.Rights.Authorize(dfs.RightRead, c.Dir), v.authorizeOpen(c.Dir)); err != nil {
		return err
	}
	if c.Write {
		if err := v.Rights.Authorize(dfs.RightWrite, c.Dir); err != nil {
			return err
		}
	}
	subtree := Delegation{Dir: c.Dir}
	denies := v.HasPolicy() || v.BlockedBelow(c.Dir)
	for dir := range v.state.buckets.Denying {
		denies = denies || subtree.Overlaps(v.state.pathOfDirectory(dir))
	}
	if denies {
		return notDelegated(c.Dir, "a policy may deny something in it")
	}
	return nil
}

// grows keeps a mount from queueing new names while there is no memory for them.
func (c *Delegate) grows() bool { return c.Write }

func notDelegated(dir dfs.Path, why string) error {
	return dfs.Errorf(dfs.Locked, "%s is not delegated: %s", dir, why)
}

// pathOfDirectory returns the present path of a directory, or the zero Path if the directory is deleted.
func (s *tables) pathOfDirectory(id uint64) dfs.Path {
	text, there := s.tree.PathOf(id)
	if !there {
		return dfs.Path{}
	}
	path, _ := dfs.ParsePath(cmp.Or(text, "/")) // it is zero if it is too long
	return path
}

// MayDelegate validates a Delegate as Apply would.
func (v View) MayDelegate(c *Delegate) error {
	s := v.state
	if err := v.Permit(c); err != nil {
		return err
	}
	session := v.Session().Token
	if l, ok := s.leases.Get(session); !ok || l.Key != v.Key() || !l.IsSession() {
		return lease.Gone(session)
	}
	dir, err := s.tree.Directory(c.Dir)
	if err != nil {
		return err
	}
	heldByKey := 0
	for _, d := range s.delegations {
		if d.Key == v.Key() {
			heldByKey++
		}
		eitherWrites := d.Write || c.Write // read delegations may overlap
		if d.Session != session && eitherWrites && d.Overlaps(c.Dir) {
			return notDelegated(c.Dir, "another mount holds it")
		}
	}
	keyAtLimit := v.Key() != "" && heldByKey >= maxDelegations/4 // the operator has no limit of its own
	if len(s.delegations) >= maxDelegations || keyAtLimit {
		return notDelegated(c.Dir, "there are too many delegations")
	}
	if !c.Write {
		return nil
	}
	// A queued change is acknowledged before the cluster sees it, so refuse subtrees in which it might well fail.
	for above, ok := dir, true; ok; above, ok = s.tree.DirectoryByID(above.Parent) {
		if s.tree.QuotaOf(above).Files != 0 {
			return notDelegated(c.Dir, "a quota on files applies")
		}
	}
	switch {
	case s.tree.Versioned(dir.ID) || s.tree.HoldsBucket(dir) || s.tree.FoldersBelow(dir.ID) > 0:
		return notDelegated(c.Dir, "it is in a versioned bucket, or holds one")
	case s.tree.HasQuotaBelow(dir):
		return notDelegated(c.Dir, "a directory in it has a quota")
	// Leave half of the limits for the paths below it; a key with a root does not see all of the path.
	case len(c.Dir.String()) > dfs.MaxPathLength/2 || len(c.Dir.Names()) > dfs.MaxPathDepth/2:
		return notDelegated(c.Dir, "its path is too long")
	}
	return nil
}

func (c *Delegate) apply(tx *transaction) (Result, error) {
	if err := tx.acting.MayDelegate(c); err != nil {
		return Result{}, err
	}
	l := &lease.Lease{Key: tx.acting.Key(), Seconds: lease.MaxSeconds}
	if tx.leases.Admit(l, tx.tenant) != nil {
		return Result{}, notDelegated(c.Dir, "there are too many leases")
	}
	l.Token = tx.tree.NewID()
	l.Delegation = lease.Delegation{Dir: c.Dir, Session: tx.acting.Session().Token, Write: c.Write}
	if c.Write {
		l.Delegation.NextInode = tx.tree.NextID
		tx.tree.NextID += uint64(c.Inodes)
		l.Delegation.EndInode = tx.tree.NextID
	}
	tx.leases.Set(l.Token, l)
	tx.indexDelegation(l)
	return Result{ID: l.Token}, nil
}

// DelegationConditions is what can still make a change fail in a subtree that is delegated.
type DelegationConditions struct {
	Quota     bool // a quota on bytes applies
	Snapshots bool // some directory has a snapshot, and so cannot be removed
	Replay    bool // operations may have conditions, and so outlast a revocation
}

// DelegationConditions returns the conditions of a subtree that has just been delegated to the caller for writing.
func (v View) DelegationConditions(path dfs.Path) DelegationConditions {
	dir, err := v.state.tree.Directory(path)
	if err != nil {
		return DelegationConditions{}
	}
	conditions := DelegationConditions{Snapshots: v.state.tree.CheckDiscard(dir, path) != nil, Replay: v.state.level >= dfs.ReplayLevel}
	for ok := true; ok; dir, ok = v.state.tree.DirectoryByID(dir.Parent) {
		if v.state.tree.QuotaOf(dir) != (dfs.Quota{}) {
			conditions.Quota = true
		}
	}
	return conditions
}

// OperationKind says what an Operation does.
type OperationKind uint8

// The kinds of an Operation. Their numbers are in the log.
const (
	OperationCreate OperationKind = iota
	OperationMkdir
	OperationUnlink
	OperationRmdir
	OperationSetattr
)

// Operation is a change that the holder of a write delegation has queued.
type Operation struct {
	Kind       OperationKind
	At         dfs.Ref // the Inode of something new is a reserved one
	Attributes dfs.Attributes
	Session    uint64 // pins a file that is made or unlinked, unless the session is over or full
}

func (o *Operation) code(x *codec.Coder) {
	codec.UpTo(x, &o.Kind, uint64(OperationSetattr))
	codeRef(&o.At, x)
	x.Attributes(&o.Attributes)
	x.Uint(&o.Session)
}

// makes tells whether the operation makes a new inode.
func (o *Operation) makes() bool { return o.Kind == OperationCreate || o.Kind == OperationMkdir }

// ApplyOperations applies operations in their order, up to the first that fails. It skips those that were
// applied before, so the cluster always holds a prefix of the holder's queue. It is refused only if it changes
// nothing. The ID of the result is how many operations of the delegation were applied in all.
//
// With Conditions it also works after a revocation. It is then refused only if the first of its Operations fails.
// The holder can skip that operation: it sends the rest again, with After raised by one.
type ApplyOperations struct {
	Delegation uint64
	After      uint64 // how many operations come before these
	Operations []Operation
	Conditions *[]OperationConditions // one for each operation
}

func (c *ApplyOperations) code(x *codec.Coder) {
	x.Uint(&c.Delegation)
	x.Uint(&c.After)
	codec.ListUpTo(x, &c.Operations, maxOperations, (*Operation).code)
	codec.Tail(x, dfs.ReplayLevel, &c.Conditions, func(x *codec.Coder, all *[]OperationConditions) {
		codec.ListUpTo(x, all, maxOperations, (*OperationConditions).code)
	})
}

func (c *ApplyOperations) tailLevel() uint64 {
	if c.Conditions != nil {
		return dfs.ReplayLevel
	}
	return MinLevel
}

// permit leaves each operation to be authorized when its turn comes.
func (c *ApplyOperations) permit(v View) error {
	_, err := v.ownDelegation(c.Delegation, c.Conditions != nil)
	return err
}

func (c *ApplyOperations) grows() bool {
	return slices.ContainsFunc(c.Operations, func(o Operation) bool { return o.makes() || o.Kind == OperationSetattr })
}

// settleACL refuses an ACL of S3, which no mount sets.
func (c *ApplyOperations) settleACL(*transaction) error {
	for _, o := range c.Operations {
		if _, wished := o.Attributes.Get(dfs.AttrACL); wished {
			return dfs.Errorf(dfs.Invalid, "a queued operation cannot set the ACL of an object")
		}
	}
	return nil
}

func (c *ApplyOperations) apply(tx *transaction) (Result, error) {
	old, err := tx.acting.ownDelegation(c.Delegation, c.Conditions != nil)
	if err != nil {
		return Result{}, err
	}
	l := *old
	d := &l.Delegation
	conditions := make([]OperationConditions, len(c.Operations))
	refusedAt := d.Applied // a failure refuses the whole command only while d.Applied still has this value
	if c.Conditions != nil {
		conditions = *c.Conditions
		refusedAt = c.After
		d.Applied = max(d.Applied, c.After) // skips operations that the holder has given up
	}
	if !d.Write || c.After > d.Applied {
		return Result{}, dfs.Errorf(dfs.Invalid, "delegation %d is for reading, or lacks operations that come before these", l.Token)
	}
	if len(conditions) != len(c.Operations) || c.After > math.MaxInt64 {
		return Result{}, dfs.Errorf(dfs.Invalid, "%d operations have %d terms, or too many come before them", len(c.Operations), len(conditions))
	}
	for i := d.Applied - c.After; i < uint64(len(c.Operations)); i++ {
		if err = tx.applyOperation(d, c.Operations[i], conditions[i]); err != nil {
			break
		}
		d.Applied++
	}
	if d.Applied == refusedAt && err != nil {
		return Result{}, err
	}
	tx.leases.Set(l.Token, &l)
	return Result{ID: d.Applied}, nil
}

// applyOperation authorizes and applies one queued operation. If the operation makes an inode, it also marks the
// reserved number as used in d.
func (tx *transaction) applyOperation(d *lease.Delegation, operation Operation, conditions OperationConditions) error {
	o := &operation
	if err := tx.checkOperation(d, o); err != nil {
		return err
	}
	// Under a live delegation nobody else can have changed anything, and the operation gets its original time.
	if !d.Revoked {
		restoreTime := tx.backdate(o, conditions.Time)
		defer restoreTime()
	} else if err := tx.checkUnchanged(o, conditions); err != nil {
		return err
	}
	command := tx.commandFor(o)
	if err := tx.acting.Permit(command); err != nil {
		return err
	}
	if !o.makes() {
		_, err := command.apply(tx)
		return err
	}
	tx.tree.UseReservedID(o.At.Inode)
	defer tx.tree.UseReservedID(0) // later inodes get fresh numbers again
	if _, err := command.apply(tx); err != nil {
		return err
	}
	d.NextInode = o.At.Inode + 1
	return nil
}

// checkOperation refuses an operation that lies outside its delegation, uses an inode number that is not reserved,
// or names an entry that has been replaced. After a revocation the directory may lie anywhere, because others may
// have moved it.
func (tx *transaction) checkOperation(d *lease.Delegation, o *Operation) error {
	nameless := o.Kind == OperationSetattr && o.At.Name == "" // only a setattr may lack a name
	if !nameless {
		if err := dfs.CheckName(o.At.Name); err != nil {
			return err
		}
	}
	dir, err := tx.locate(tx.acting, dfs.Ref{Dir: o.At.Dir})
	switch {
	case err != nil:
		return err
	case !dir.Within(d.Dir) && !d.Revoked, tx.tree.Versioned(o.At.Dir): // versioned buckets take no queued changes
		return dfs.Errorf(dfs.Invalid, "directory %d is outside the delegation", o.At.Dir)
	case o.makes() && (o.At.Inode < d.NextInode || o.At.Inode >= d.EndInode):
		return dfs.Errorf(dfs.Invalid, "the number %d is used up, or was not reserved for an inode", o.At.Inode)
	case o.makes(), nameless && o.At.Inode == o.At.Dir: // something new, or the directory itself: no entry to compare
		return nil
	}
	if n := tx.tree.Child(o.At.Dir, o.At.Name); n == nil || n.ID != o.At.Inode {
		return staleRef(o.At.Inode)
	}
	return nil
}

// commandFor returns the command that a mount without a delegation would have sent.
func (tx *transaction) commandFor(o *Operation) Command {
	switch o.Kind {
	case OperationUnlink, OperationRmdir:
		return &RemoveName{At: o.At, Directory: o.Kind == OperationRmdir, Keep: Keeping{o.Session, o.At.Inode}}
	case OperationSetattr:
		return &ChangeNode{At: o.At, Set: o.Attributes}
	}
	c := &MakeNode{At: dfs.Ref{Dir: o.At.Dir, Name: o.At.Name}, Directory: o.Kind == OperationMkdir, Attributes: o.Attributes}
	if c.Directory {
		return c
	}
	c.Unfinished = new(Unfinished) // its content is still to come
	if policy, _ := tx.policyIn(o.At.Dir); policy != nil {
		c.Replication = policy.Redundancy().Replication()
	}
	if tx.admitOpen(o.Session, 1) == nil { // if the session is over or full, the file is made without a pin
		c.Session = o.Session
	}
	return c
}
