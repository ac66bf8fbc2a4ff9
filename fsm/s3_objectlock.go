package fsm

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Until its lock ends, a version is readable under its bucket, key and version ID, with its bytes
// and its replication. That binds admins and the operator too:
//
//   - Whatever replaces, edits, moves or removes a file keeps it as a version (tree/versions.go).
//   - DeleteObject alone destroys a version, after checkDestruction.
//   - The bucket and all above it stay where they are (tree.CheckDeparture).
//   - Its attributes and its replication are guarded by checkAttributes and checkProtection.

// Release says on what grounds a command may end or shorten a retention.
type Release struct {
	Bypass bool // governance mode; the caller must own the object
	Timely bool // the leader's clock agrees with that of a majority, so a retention can have expired
}

func (r *Release) code(x *codec.Coder) {
	x.Bool(&r.Bypass)
	x.Bool(&r.Timely)
}

// checkDestruction refuses to destroy a version with a lock.
func (tx *transaction) checkDestruction(ref *ObjectRef, lock dfs.ObjectLock, release Release) error {
	if lock.Hold {
		return dfs.Errorf(dfs.Retained, "this version of %.200q is under a legal hold, which its owner must lift first", ref.Key)
	}
	return tx.checkRetention(ref, lock.Retention, dfs.Retention{}, release)
}

// checkRetention refuses to replace the retention old by a weaker one, unless release allows that.
func (tx *transaction) checkRetention(ref *ObjectRef, old, next dfs.Retention, release Release) error {
	// The entry's stamp can be behind the state's clock only in the logs of leaders before 0.8.0.
	expired := min(tx.clock, tx.stamp) >= old.Until
	switch {
	case old.Mode == "", next.Mode == old.Mode && next.Until >= old.Until: // nothing is weakened
		return nil
	case old.Mode == dfs.Governance && release.Bypass, expired && release.Timely:
		return nil
	case expired:
		return dfs.Errorf(dfs.Retained, "the retention of %.200q seems to have ended, but most NameNodes have not confirmed the leader's clock; see 'dfs status', then try again", ref.Key)
	}
	return dfs.Errorf(dfs.Retained, "this version of %.200q is retained in %s mode until %s", ref.Key, old.Mode, dfs.FormatTime(time.UnixMilli(old.Until)))
}

// checkNewLock validates a lock that a command asks for.
func (tx *transaction) checkNewLock(slot *tree.Slot, bucket dfs.Path, lock dfs.ObjectLock) error {
	switch {
	case lock == dfs.ObjectLock{}:
	case !slot.Config().ObjectLock:
		return dfs.Errorf(dfs.Invalid, "%s has no object lock; enable that first", bucket)
	case lock.Until > tx.clock+dfs.MaxRetentionDays*(24*time.Hour).Milliseconds():
		return dfs.Errorf(dfs.Invalid, "a retention may last %d years at most", dfs.MaxRetentionDays/365)
	}
	return nil
}

// retained tells whether a version has a legal hold or a retention. An expired retention counts until it is removed,
// because the clock is trusted for that only in a command with Release.Timely.
func retained(n *tree.Inode) bool { return n.Lock() != dfs.ObjectLock{} }

// checkAttributes lets only the tags of a locked version change.
func checkAttributes(n *tree.Inode, next dfs.Attributes, name string) error {
	if retained(n) && n.Attributes().Without(dfs.AttrTags) != next.Without(dfs.AttrTags) {
		return dfs.Errorf(dfs.Retained, "%.200q has a retention or a legal hold, so of its attributes only %s can change; write a new version", name, dfs.AttrTags)
	}
	return nil
}

// checkProtection lets no locked version lose replicas.
func checkProtection(n *tree.Inode, replication int, path dfs.Path) error {
	if retained(n) && replication < int(n.Replication) {
		return dfs.Errorf(dfs.Retained, "%s has a retention or a legal hold, so its replication cannot fall below %d", path, n.Replication)
	}
	return nil
}
