package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// This file serves dry runs. A client describes a series of planned changes, and learns which would be refused.

// Preflight refuses a change as Apply would, and changes nothing in the state. Pending is what the
// earlier changes of a series add to directories with a quota; an accepted change is added to it.
func (v View) Preflight(c dfs.Planned, pending map[uint64]dfs.Usage) error {
	tx := &transaction{tables: &v.state.tables, acting: v} // only its checks are called
	how := dfs.Placing{Replace: c.Replace}
	switch c.Op {
	case dfs.PlanDelete:
		// A directory counts as empty if it has no more names than the earlier changes have removed (c.Emptied), or
		// if those are too many to count.
		_, more, _ := tx.page(c.Path, "", min(max(c.Emptied, 0), maxEmptied)) // check tells what is wrong with the path
		command := &Delete{c.Path, c.Recursive || !more || c.Emptied > maxEmptied, &DeleteConditions{Trash: !c.Permanent}}
		_, err := command.check(tx)
		return cmp.Or(v.Permit(command), unlessFileByFile(err))
	case dfs.PlanRename:
		n, _, err := tx.checkRename(c.Path, c.To, &how, false)
		if err := cmp.Or(v.Permit(&Rename{From: c.Path, To: c.To}), unlessFileByFile(err)); err != nil || n == nil {
			return err
		}
		if err := unlessFileByFile(tx.tree.CheckDeparture(n, c.Path)); err != nil {
			return err
		}
		size, _ := tx.tree.Usage(n)
		return tx.tree.PlanGrowth(pending, c.To, size, true, n)
	case dfs.PlanCopy:
		command := &Copy{From: c.Path, To: c.To, Placing: how, Recursive: true}
		source, _, err := command.check(tx)
		if err := cmp.Or(v.Permit(command), unlessFileByFile(err)); err != nil {
			return err
		}
		if !source.Directory || !source.InSnapshot() {
			c.Size, _ = tx.tree.Usage(source.Inode)
		}
		if err := v.authorizeTagsOf(source.Inode, c.To); err != nil {
			return err
		}
		return tx.tree.PlanGrowth(pending, c.To, c.Size, true, nil)
	}
	if err := v.authorizePlanned(c); err != nil || c.Op != dfs.PlanPut {
		return err
	}
	if c.Size.Raw == 0 { // the caller leaves the replication to the storage policy
		c.Size.Raw = c.Size.Bytes * int64(v.state.PolicyAt(c.Path).Redundancy().Replication())
	}
	return tx.tree.PlanGrowth(pending, c.Path, c.Size, c.Permanent || v.state.level >= dfs.Level012, nil)
}

// maxEmptied is how many names of a directory Preflight counts.
const maxEmptied = 1024

// unlessFileByFile drops dfs.CrossDevice. That is no obstacle, because a client then proceeds file by file.
func unlessFileByFile(err error) error {
	if dfs.CodeOf(err) == dfs.CrossDevice {
		return nil
	}
	return err
}

// authorizePlanned is for the changes whose path need not exist yet.
func (v View) authorizePlanned(c dfs.Planned) (err error) {
	right := dfs.RightAdd
	switch c.Op {
	case dfs.PlanPut:
		err = v.Permit(&PutFile{Path: c.Path, Overwrite: true})
	case dfs.PlanMkdir:
		err = v.Permit(&Mkdir{Path: c.Path})
	case dfs.PlanEdit: // a change in place
		right = dfs.RightWrite
		err = v.Authorize(right, c.Path)
	case dfs.PlanStage: // a file is made, and then renamed or replaced
		right = dfs.RightWrite
		err = cmp.Or(v.Permit(&Rename{From: c.Path, To: c.Path}), v.undenied(v.requestAt(iam.DeleteObject, right, c.Path, v.at(c.Path))))
	case dfs.PlanLimit: // a quota or a snapshot schedule is set
		return v.Permit(&SetQuota{Path: c.Path})
	default:
		return dfs.Errorf(dfs.Invalid, "%.40q is none of delete, rename, copy, put, mkdir, edit, stage, limit and s3", c.Op)
	}
	if dfs.CodeOf(err) == dfs.NotFound { // it is hidden
		return dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant %s:%s", v.Key(), right, c.Path)
	}
	if _, unchangeable := v.state.tree.Lookup(c.Path); err == nil && dfs.CodeOf(unchangeable) == dfs.Invalid {
		return dfs.Errorf(dfs.Invalid, "%s is in a snapshot, which cannot be changed", c.Path)
	}
	return err
}

// FreeSpace returns what the quotas at and above a path leave free. They bound whoever may add there, so
// it needs no right on their directories. Used is zero unless Usage would tell it.
func (v View) FreeSpace(path dfs.Path) (dfs.FreeSpace, error) {
	if err := v.Authorize(dfs.RightRead, path); err != nil && !v.May(dfs.RightAdd, path) && !v.shown(path) {
		return dfs.FreeSpace{}, err
	}
	freeSpace := v.state.tree.FreeSpaceAt(path)
	freeSpace.Used, _, _, _ = v.Usage(path)
	return freeSpace, nil
}

// Space is FreeSpace as df shows it, as far as the quotas go. The caller must have asked for FreeSpace.
func (v View) Space(path dfs.Path, replication int) dfs.Space {
	space := v.state.tree.SpaceAt(path, replication)
	if _, _, _, err := v.Usage(path); err != nil {
		space.Used = 0
	}
	return space
}
