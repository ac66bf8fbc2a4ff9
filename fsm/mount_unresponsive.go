package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/internal/openfiles"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A session that has not been renewed for its time is silent. It loses a lock only when somebody asks for that
// lock, and an open file only when somebody else has edited that file since its last renewal. The leader measures
// the silence (namenode/internal/leader/leases.go); this file has what it needs to know.

// codeInodeTail codes an optional inode number at the end of a command.
func codeInodeTail(x *codec.Coder, inode **uint64) {
	codec.Tail(x, dfs.ConvergenceLevel, inode, (*codec.Coder).Uint)
}

func levelOfInodeTail(inode *uint64) uint64 {
	if inode == nil {
		return MinLevel
	}
	return dfs.ConvergenceLevel
}

// checkRevoked refuses a session that has lost a file while it was silent, and has not acknowledged that. Such a
// session may still rely on its lost locks, or hold writes that are older than the file's content.
func (tx *transaction) checkRevoked(session, inode uint64) error {
	if tx.open.IsRevoked(session, inode) {
		return dfs.Errorf(dfs.Conflict, "session %d was silent, and another has asked for its locks on inode %d; open and lock the file again", session, inode)
	}
	return nil
}

// RevokedLocks returns the files whose locks a session has lost, until it acknowledges that or unpins them.
func (s *State) RevokedLocks(session uint64) []uint64 { return s.open.Revoked(session) }

// OpenFilesOf tells whether a session has pinned files, whether it has locked any, and whether it keeps any that is deleted.
func (s *State) OpenFilesOf(l *lease.Lease) (pins, locks, deleted bool) {
	pinned := s.open.PinnedBy(l.Token)
	locks = s.open.Count(l.Token) > len(pinned) // Count is pins plus locks
	for _, p := range l.Pins {
		pinned = append(pinned, p.Inode)
	}
	deleted = slices.ContainsFunc(pinned, func(inode uint64) bool { return s.tree.Deleted(s.tree.Pinned(inode)) })
	return len(pinned) > 0, locks, deleted
}

// CrowdingLeases returns the leases that count towards a limit of leases, pins or locks that is nearly reached.
func (s *State) CrowdingLeases() (tokens []uint64) {
	nearLimit := func(used, limit int) bool { return used > limit-limit/8 } // more than seven eighths
	leasesOfTenant := make(map[dfs.KeyID]int)
	openOfTenant := make(map[dfs.KeyID]int) // pins and locks
	for _, l := range s.leases.Scan {
		if s.leases.Counts(l) {
			leasesOfTenant[s.tenant(l.Key)]++
		}
		openOfTenant[s.tenant(l.Key)] += s.open.Count(l.Token)
	}
	clusterCrowded := nearLimit(s.open.Len(), openfiles.Max)
	s.leases.Bounds(func(_ string, used, limit int) {
		if nearLimit(used, limit) {
			clusterCrowded = true
		}
	})
	tenantCrowded := func(tenant dfs.KeyID) bool {
		if tenant == "" { // the operator has no limits of its own
			return false
		}
		return nearLimit(leasesOfTenant[tenant], lease.MaxOfKey) || nearLimit(openOfTenant[tenant], openfiles.MaxOfKey)
	}
	for _, l := range s.leases.Scan {
		if clusterCrowded || tenantCrowded(s.tenant(l.Key)) {
			tokens = append(tokens, l.Token)
		}
	}
	return tokens
}

// ExclusiveInTheWay returns the tokens of the exclusive sessions whose locks would refuse a command. It returns none
// if the caller is not authorized for the command.
func (s *State) ExclusiveInTheWay(command Command, by access.Caller) (tokens []uint64) {
	paths, deep := s.mustBeUnlocked(command)
	if len(paths) == 0 {
		return nil
	}
	if v, err := s.As(by); err != nil || v.Permit(command) != nil { // Apply refuses it
		return nil
	}
	if open, exclusive := command.(*OpenExclusiveSession); exclusive {
		return s.ExclusiveHolders(open.Path)
	}
	for _, l := range s.leases.Scan {
		covers := func(path dfs.Path) bool { return !path.IsZero() && l.Overlaps(path, deep) }
		if l.Root != 0 && slices.ContainsFunc(paths, covers) { // only an exclusive session has a Root
			tokens = append(tokens, l.Token)
		}
	}
	return tokens
}

// mustBeUnlocked returns the paths at which a lock refuses a command, and whether a lock below them does too.
func (s *State) mustBeUnlocked(command Command) (paths []dfs.Path, deep bool) {
	var condition dfs.Condition
	switch c := command.(type) {
	case *OpenExclusiveSession:
		return []dfs.Path{c.Path}, true
	case *TakeLease:
		return []dfs.Path{c.Path}, c.Deep
	case *putFileOwn:
		return s.mustBeUnlocked(&c.PutFile)
	case *beginUploadOwn:
		return s.mustBeUnlocked(&c.BeginUpload)
	case *BeginUpload: // its footprint has the paths as reads, and not as changes
		if orZero(c.Conditions).If.Unlocked {
			return s.pathsOfUpload(c.Path, c.Conditions), false
		}
	case *PutFile:
		condition = orZero(c.Conditions).If
	case *Commit:
		condition = orZero(c.Conditions).If
	case *Write:
		condition = c.If
	case *Mkdir:
		condition = orZero(c.Conditions).If
	case *SetAttributes:
		condition = c.If
	case *Delete:
		condition, deep = orZero(c.Conditions).If, true
	case *TrashExpendable:
		condition, deep = c.If, true
	case *Rename:
		condition, deep = orZero(c.Conditions).If, true
	case *RenameWithTrash:
		condition, deep = c.If, true
	case *Copy:
		condition, deep = c.If, true
	}
	if !condition.Unlocked { // locks bind only a command that asks for that
		return nil, false
	}
	f, _ := s.footprintOf(command)
	return f.changes, deep
}

// overtakePins is called after an edit in place. Writer is the session that made it, or 0 for none. Other sessions
// that have the file open may have older writes in flight. A silent session loses the file now. Any other session
// is marked (Pin.Missed), and loses the file if it becomes silent before its next renewal.
func (tx *transaction) overtakePins(inode, writer uint64) {
	if tx.level < dfs.Level012 {
		return
	}
	for _, pin := range tx.open.PinsOf(inode) {
		switch l, _ := tx.leases.Get(pin.Session); {
		case pin.Session == writer:
			tx.markPin(pin.Session, inode, func(p *openfiles.Pin) { p.Missed = 0 })
		case l.Silent:
			tx.revokeFile(pin.Session, inode)
		default: // Missed exceeds Renewals until the session renews
			tx.markPin(pin.Session, inode, func(p *openfiles.Pin) { p.Missed = l.Renewals + 1 })
		}
	}
}

// silence marks a session as silent, and takes the files from it that others have edited since its last renewal.
func (tx *transaction) silence(old *lease.Lease) {
	l := *old
	l.Silent = true
	tx.leases.Set(l.Token, &l)
	for _, inode := range tx.open.PinnedBy(l.Token) {
		if p, _ := tx.open.PinOf(l.Token, inode); p.Missed > l.Renewals {
			tx.revokeFile(l.Token, inode)
		}
	}
}

func (tx *transaction) revokeFile(session, inode uint64) {
	tx.open.RevokeFile(session, inode)
	tx.unlocked = true
}
