package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ScheduleRequest is the body of POST /snapshots/schedule.
type ScheduleRequest struct {
	Path string `json:"path" dfs:"required"`
	dfs.Schedule
}

// OffsiteRequest is the body of POST /offsite. It reports that a run of an off-site copy has begun or, with Point,
// that it has completed that restore point; see fsm.ReportOffsite.
type OffsiteRequest struct {
	Path    string `json:"path" dfs:"required"`
	Target  string `json:"target" dfs:"required"`
	Seconds int64  `json:"every_seconds,omitempty"` // the interval between runs; 0 leaves it unchanged
	Point   string `json:"point,omitempty"`         // "" at the beginning of a run
	Taken   int64  `json:"taken_ms,omitempty"`      // when the snapshot of Point was taken
	Forget  bool   `json:"forget,omitempty"`        // stop watching the copy instead

	// Whole has the inodes of the directories that Point holds completely. Nil means that they are not reported. It
	// needs level 13.
	Whole *[]uint64 `json:"whole,omitempty" dfs:"max=4096"`
}

// SettingsReply answers GET /settings with a page of the settings of a directory tree.
type SettingsReply struct {
	ClusterID  dfs.ClusterID    `json:"cluster_id"`
	Generation uint64           `json:"generation"`
	Time       time.Time        `json:"time"` // of the NameNode
	Schedule   dfs.Schedule     `json:"schedule"`
	Quotas     []DirectoryQuota `json:"quotas"`
	Cursor     string           `json:"cursor,omitempty"`
	Offsite    []KnownCopy      `json:"offsite,omitempty"` // for a caller with the grant backup

	// Schedules are those of the directory and below it, the shallowest first. Only the first page has them.
	Schedules     []ScheduledDirectory `json:"schedules,omitzero" dfs:"max=500"`
	MoreSchedules bool                 `json:"more_schedules,omitempty"` // some did not fit
}

// MaxListedSchedules bounds SettingsReply.Schedules.
const MaxListedSchedules = 500

// ScheduledDirectory is a directory that has a snapshot schedule.
type ScheduledDirectory struct {
	Path     string       `json:"path"`
	Schedule dfs.Schedule `json:"schedule"`
	Newest   time.Time    `json:"newest,omitzero"` // when the schedule took its latest snapshot
}

// DirectoryQuota is the quota of a directory, which is named by its inode.
type DirectoryQuota struct {
	Inode uint64 `json:"inode"`
	dfs.Quota
}

// AliasesReply answers GET /aliases.
type AliasesReply struct {
	Aliases []Alias `json:"aliases"`
}

// Alias is a file whose S3 key differs from its name. Both are relative to the file's directory.
type Alias struct {
	Name string `json:"name"`
	Key  string `json:"key"`
}

// QueryVersionsOf names the bucket whose noncurrent versions GET /export returns.
const QueryVersionsOf = "versions_of"

// ExportPage answers GET /export. Cursor and Version go into the next request. The last page has no Cursor.
type ExportPage struct {
	Entries []Exported    `json:"entries"`
	Cursor  string        `json:"cursor,omitempty"`
	Version dfs.VersionID `json:"version_id,omitempty"`
}

// Exported is an entry with all that an off-site copy needs of it; see fsm.Exported. Entry.Path is set only for a
// bucket, and is the path that the bucket has now.
type Exported struct {
	Entry
	Key      *string              `json:"key,omitempty"`    // its S3 key within its directory, if that is not its name
	Object   *dfs.ArchivedVersion `json:"object,omitempty"` // of a file that has a version ID or a lock
	Bucket   *dfs.ArchivedBucket  `json:"bucket,omitempty"` // of a directory with bucket settings
	Schedule dfs.Schedule         `json:"schedule,omitzero"`
	Modified int64                `json:"modified_ms,omitempty"` // when a name in the directory changed last
	Unlisted string               `json:"unlisted,omitempty"`    // why this directory's entries are left out
	Withheld string               `json:"withheld,omitempty"`    // why a setting of its Bucket is missing
}

// RestoreVersionRequest is the body of POST /restore/version. It inserts a version into the history of a key in
// the bucket at Path; see fsm.RestoreVersion.
type RestoreVersionRequest struct {
	Path    string              `json:"path" dfs:"required"`
	Key     string              `json:"key" dfs:"required"`
	Version dfs.ArchivedVersion `json:"version"`
	Staged  string              `json:"staged,omitempty"` // the file that becomes the version; "" for a delete marker
	ACL     string              `json:"acl,omitempty"`
	Replace bool                `json:"replace,omitempty"` // a current file may become noncurrent
}

// RestoreSettingsRequest is the body of POST /restore/settings.
type RestoreSettingsRequest struct {
	Path     string             `json:"path" dfs:"required"`
	ACL      string             `json:"acl,omitempty"`
	Modified int64              `json:"modified_ms,omitempty"`
	Bucket   dfs.ArchivedBucket `json:"bucket,omitzero"`
	Replace  bool               `json:"replace,omitempty"` // also overwrite the settings that the bucket has now
}

// OutcomeRequest is the body of POST /offsite/outcome, which each run of an off-site copy sends twice: with Lease at
// its beginning, and with its result at its end.
type OutcomeRequest struct {
	Path    string `json:"path" dfs:"required"`
	Target  string `json:"target" dfs:"required"`
	Problem string `json:"problem,omitempty"` // why the run has failed; "" after a success
	Lease   uint64 `json:"lease,omitempty"`   // the token of the run's lease; 0 at its end
}

// KnownCopy is an off-site copy: its target, and the last restore point that was reported for it.
type KnownCopy struct {
	Target string `json:"target"`
	Point  string `json:"point"`
}
