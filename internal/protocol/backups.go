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
	Seconds int64  `json:"every_seconds,omitempty"` // between two runs; 0 leaves that as it is
	Point   string `json:"point,omitempty"`         // "" at the beginning of a run
	Taken   int64  `json:"taken_ms,omitempty"`      // of the point's snapshot
	Forget  bool   `json:"forget,omitempty"`        // stop watching the copy instead

	Whole *[]uint64 `json:"whole,omitempty" dfs:"max=4096"` // inodes of directories that Point holds completely; from level 13 on
}

// SettingsReply answers GET /settings.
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
	Newest   time.Time    `json:"newest,omitzero"` // of the snapshots that the schedule has taken
}

// DirectoryQuota is the quota of the directory with an inode.
type DirectoryQuota struct {
	Inode uint64 `json:"inode"`
	dfs.Quota
}

// AliasesReply answers GET /aliases.
type AliasesReply struct {
	Aliases []Alias `json:"aliases"`
}

// Alias is a file with its S3 key, as seen from its directory.
type Alias struct {
	Name string `json:"name"`
	Key  string `json:"key"`
}

// QueryVersionsOf names the bucket whose noncurrent versions GET /export returns.
const QueryVersionsOf = "versions_of"

// ExportPage answers GET /export. Cursor and Version say where to go on; no Cursor is the end.
type ExportPage struct {
	Entries []Exported    `json:"entries"`
	Cursor  string        `json:"cursor,omitempty"`
	Version dfs.VersionID `json:"version_id,omitempty"`
}

// Exported is an entry with all that an off-site copy needs of it; see fsm.Exported. Only a bucket has a Path: its
// present one.
type Exported struct {
	Entry
	Key      *string              `json:"key,omitempty"`    // the S3 key from its directory on, if that is not its name
	Object   *dfs.ArchivedVersion `json:"object,omitempty"` // of a file that has a version ID or a lock
	Bucket   *dfs.ArchivedBucket  `json:"bucket,omitempty"` // of a directory with bucket settings
	Schedule dfs.Schedule         `json:"schedule,omitzero"`
	Modified int64                `json:"modified_ms,omitempty"` // when a name in the directory changed last
	Unlisted string               `json:"unlisted,omitempty"`    // why the entries of a directory do not follow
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

// OutcomeRequest is the body of POST /offsite/outcome, which reports the result of a run.
type OutcomeRequest struct {
	Path    string `json:"path" dfs:"required"`
	Target  string `json:"target" dfs:"required"`
	Problem string `json:"problem,omitempty"` // why the run has failed
	Lease   uint64 `json:"lease,omitempty"`
}

// KnownCopy is the last restore point that was reported for a target.
type KnownCopy struct {
	Target string `json:"target"`
	Point  string `json:"point"`
}
