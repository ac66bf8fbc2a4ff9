package dfs

import (
	"strings"
	"time"
)

// Limits of snapshot schedules and off-site copies.
const (
	MaxInterval      = 366 * 24 * 60 * 60 // seconds between two snapshots or runs
	MaxKept          = 1000               // snapshots that a schedule keeps
	MaxTargetLength  = 1024               // bytes in the name of an off-site target
	MaxProblemLength = 1024               // bytes in the report of a failed run
)

// Schedule says how often the leader takes a snapshot of a directory, and how many it keeps.
type Schedule struct {
	Seconds   int64 `json:"every_seconds,omitempty"`
	Keep      int64 `json:"keep,omitempty"`       // how many of the newest snapshots are kept
	KeepDaily int64 `json:"keep_daily,omitempty"` // for this many days, the first of each day is kept too
}

// Check refuses a schedule that cannot be followed.
func (s Schedule) Check() error {
	switch {
	case s.Seconds < 1 || s.Seconds > MaxInterval:
		return Errorf(Invalid, "the interval of a schedule must be between a second and a year")
	case s.Keep < 1 || s.KeepDaily < 0 || s.Keep > MaxKept || s.KeepDaily > MaxKept-s.Keep:
		return Errorf(Invalid, "a schedule keeps 1 to %d snapshots, the daily ones included", MaxKept)
	}
	return nil
}

// ScheduledSnapshotLayout gives the name of a scheduled snapshot from its time in UTC.
const ScheduledSnapshotLayout = "auto-20060102T150405Z"

// IsScheduledSnapshot tells whether a name is one that a schedule gives.
func IsScheduledSnapshot(name string) bool { return hasLayout(name, ScheduledSnapshotLayout) }

// UndoSnapshotLayout gives the name of an undo snapshot, which the leader takes of the root periodically.
const UndoSnapshotLayout = "undo-20060102T150405Z"

// IsUndoSnapshot tells whether a name is one that an undo snapshot has.
func IsUndoSnapshot(name string) bool { return hasLayout(name, UndoSnapshotLayout) }

func hasLayout(name, layout string) bool {
	at, err := time.Parse(layout, name)
	return err == nil && at.Format(layout) == name
}

// OffsitePrefix begins the names of the snapshots and locks of off-site runs. The name of such a
// snapshot ends with "@" and the runner's key.
const OffsitePrefix = "offsite-"

// SFTPHostKey is the key, without grants, from which all servers derive the SSH host key. Like every
// key it is replicated, encrypted in backups, and kept through a rotation of the secret.
const SFTPHostKey = "sftp-host-key"

// IsOffsiteSnapshot tells whether name is that of a snapshot of an off-site run by the given key.
func IsOffsiteSnapshot(name string, key KeyID) bool {
	return strings.HasPrefix(name, OffsitePrefix) && strings.HasSuffix(name, "@"+string(key))
}

// HeaderIdentity in a request asks an S3 gateway which cluster it serves. In the response, the header has the
// cluster's ID, a space, and the directory of the buckets.
const HeaderIdentity = "X-Dfs-Identity"

// MaxWholeDirectories is how many directories the report of an off-site run may name as copied with all their content.
const MaxWholeDirectories = 4096
