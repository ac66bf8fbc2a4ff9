package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ReconcileLevel is the level from which the leader gives files the replication of their storage policy.
const ReconcileLevel uint64 = dfs.ReconcileLevel

// MaxPolicyRecords is how many records one ApplyPolicy names.
const MaxPolicyRecords = 256

// PolicyMode says which changes of replication are wanted.
type PolicyMode uint8

// The modes. Their numbers are in the log. RaiseToDirectory and MatchDirectory are used after a user has changed the
// policy of a directory, and leave out the directories below it that have a redundancy of their own.
const (
	RaiseToPolicies  PolicyMode = iota // only raise, and only where a policy names a redundancy
	RaiseToDirectory                   // raise, also to the default replication
	MatchDirectory                     // raise or lower
)

// ApplyPolicy gives files below a directory the replication that their policy asks for when the command is applied.
// It skips those that need no change, or cannot be changed. Result.Count is how many have changed.
type ApplyPolicy struct {
	Dir     dfs.Path
	Mode    PolicyMode
	Records []tree.RecordKey
}

func (c *ApplyPolicy) code(x *codec.Coder) {
	x.Path(&c.Dir)
	codec.UpTo(x, &c.Mode, uint64(MatchDirectory))
	codec.ListUpTo(x, &c.Records, MaxPolicyRecords, func(key *tree.RecordKey, x *codec.Coder) {
		x.Uint(&key.Parent)
		codec.Text(x, &key.Name, dfs.MaxNameLength)
		x.Uint32((*uint32)(&key.Died))
	})
}

func (c *ApplyPolicy) permit(v View) error { return v.Authorize(dfs.RightWrite, c.Dir) }

// grows is true because a snapshot keeps the old record of each file that changes.
func (c *ApplyPolicy) grows() bool { return true }

func (c *ApplyPolicy) apply(tx *transaction) (result Result, _ error) {
	top, err := tx.tree.Directory(c.Dir)
	if err != nil {
		return result, err
	}
	finder := newGapFinder(tx.acting, top, c.Mode)
	for _, key := range c.Records {
		gap, found := finder.find(key, tx.tree.FileRecord(key))
		if !found || gap.Own || gap.Rejection != nil {
			continue
		}
		tx.store.AbandonWeaker(tx.now(), gap.Wanted) // stripes being encoded may be less durable than the new replication
		tx.tree.Replicate(key, uint8(gap.Wanted))
		// Died is 0 unless only snapshots show the record.
		if path := tx.tree.PathTo(gap.file); key.Died == 0 && !path.IsZero() {
			tx.emit(event.Event{Type: event.Attributes, Path: path})
		}
		result.Count++
	}
	return result, nil
}

// PolicyGap is a file, a version or a file of a snapshot whose replication is not that of its policy.
type PolicyGap struct {
	Record    tree.RecordKey
	Wanted    int   // the replication that it should have
	Own       bool  // a user has chosen its replication, which stays
	Rejection error // why it cannot change
	file      *tree.Inode
}

// Bytes returns the size of the file without its holes.
func (g *PolicyGap) Bytes() int64 { return g.file.Size - g.file.Holes() }

// Chunks returns those of the file. They may repeat, and must not be changed.
func (g *PolicyGap) Chunks() []dfs.ChunkID { return g.file.Chunks() }

// Work estimates the cost of applying the change, in chunks.
// A hard link counts as 16 chunks.
func (g *PolicyGap) Work() int { return g.file.ChunkCount() + 16*g.file.Links() }

// PolicyGaps calls fn with the gaps at and below a path, until it returns false. A path in a snapshot
// has none. It looks at all files: ask a frozen state.
func (v View) PolicyGaps(path dfs.Path, mode PolicyMode, fn func(PolicyGap) bool) {
	top, err := v.state.tree.Lookup(path)
	if err != nil {
		return
	}
	if mode == RaiseToPolicies && !v.state.hasRedundancies() { // no policy names a redundancy, so spare the scan
		return
	}
	finder := newGapFinder(v, top, mode)
	reported := make(map[uint64]bool) // the files with hard links that fn has got, so that it gets each only once
	for key, n := range v.state.tree.FileRecords {
		hardLink := key.Died == 0 && n.Linked()
		if hardLink && reported[n.ID] {
			continue
		}
		gap, found := finder.find(key, n)
		if found && hardLink {
			reported[n.ID] = true
		}
		if found && !fn(gap) {
			return
		}
	}
}

func (s *tables) hasRedundancies() bool {
	for dir := range s.tree.Directories {
		if s.ownPolicy(dir)[dfs.SettingRedundancy] != "" {
			return true
		}
	}
	return false
}

// gapFinder decides which replication a record should have. PolicyGaps and ApplyPolicy share it, so they agree.
type gapFinder struct {
	policyCache
	caller View
	top    *tree.Inode
	mode   PolicyMode
}

func newGapFinder(caller View, top *tree.Inode, mode PolicyMode) gapFinder {
	return gapFinder{newPolicyCache(&caller.state.tables), caller, top, mode}
}

// find returns the gap of a record whose replication differs from the policy of its directory. The record may be
// nil. Each hard link is compared with its own directory, so the strongest of their policies raises the file.
func (f gapFinder) find(key tree.RecordKey, n *tree.Inode) (PolicyGap, bool) {
	if n == nil {
		return PolicyGap{}, false
	}
	onlyInSnapshots := key.Died != 0
	home := f.tree.HomeOf(n)
	if onlyInSnapshots {
		home = f.home(n, key.Died) // its directory may be gone
	}
	policy := f.in(home)
	if !policy.known || (!policy.set && f.mode == RaiseToPolicies) {
		return PolicyGap{}, false
	}
	have, wanted := int(n.Replication), policy.Replication()
	if wanted < have {
		if f.mode != MatchDirectory || onlyInSnapshots { // a snapshot is never weakened
			return PolicyGap{}, false
		}
		strongest := f.in(f.home(n, key.Died)) // among the directories of all its hard links
		wanted = min(have, strongest.Replication())
	}
	if wanted == have || !f.covers(n, home) {
		return PolicyGap{}, false
	}
	gap := PolicyGap{Record: key, Wanted: wanted, Own: n.OwnReplication(), file: n}
	if !onlyInSnapshots && !gap.Own {
		gap.Rejection = f.check(n, wanted)
	}
	return gap, true
}

// covers tells whether n, whose directory is home, is f.top or lies below it. Except in RaiseToPolicies, a directory
// in between that has a redundancy of its own excludes n.
func (f gapFinder) covers(n *tree.Inode, home uint64) bool {
	for dir, ok := f.tree.DirectoryByID(home); ok; dir, ok = f.tree.DirectoryByID(dir.Parent) {
		if dir.ID == f.top.ID {
			return true
		}
		if f.mode != RaiseToPolicies && f.ownPolicy(dir)[dfs.SettingRedundancy] != "" {
			return false
		}
	}
	return n == f.top
}

// check says why a record cannot get a replication. Raising it must fit the quotas. Lowering it needs the right to
// write, and must not weaken a locked version.
func (f gapFinder) check(n *tree.Inode, wanted int) error {
	if wanted > int(n.Replication) {
		changed := *n
		changed.Replication = uint8(wanted)
		return f.tree.CheckChange(n, &changed)
	}
	path := f.tree.PathTo(n)
	if version, bucket, key := f.tree.Noncurrent(n.ID); version != nil {
		path = cmp.Or(dfs.KeyPath(bucket, key), bucket)
	}
	path = cmp.Or(path, dfs.Root) // it lies too deep for a path
	return cmp.Or(f.caller.Authorize(dfs.RightWrite, path), checkProtection(n, wanted, path))
}
