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

// OffsiteRequest is the body of POST /offsite.
type OffsiteRequest struct {
	Path    string `json:"path" dfs:"required"`
	Target  string `json:"target" dfs:"required"`
	Seconds int64  `json:"every_seconds,omitempty"`
	Point   string `json:"point,omitempty"`
	Taken   int64  `json:"taken_ms,omitempty"` // of the point's snapshot
	Forget  bool   `json:"forget,omitempty"`
}

// SettingsReply answers GET /settings.
type SettingsReply struct {
	ClusterID  dfs.ClusterID    `json:"cluster_id"`
	Generation uint64           `json:"generation"`
	Time       time.Time        `json:"time"` // of the NameNode
	Schedule   dfs.Schedule     `json:"schedule"`
	Quotas     []DirectoryQuota `json:"quotas"`
	Cursor     string           `json:"cursor,omitempty"`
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
