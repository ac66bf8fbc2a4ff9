package protocol

// PolicyRequest is the body of POST /policy. The response is a PolicyReply.
type PolicyRequest struct {
	Path        string            `json:"path" dfs:"required"`
	Set         map[string]string `json:"set,omitempty"`          // values by the names of their settings; the others stay
	Inherit     bool              `json:"inherit,omitempty"`      // remove all settings of the directory first
	AllowWeaker bool              `json:"allow_weaker,omitempty"` // even if that lowers the replication of files
}

// PolicyReply answers GET /policy: how the files at and below a path are to be stored, and how they
// are. Sizes are bytes, and chunks that files share count once.
type PolicyReply struct {
	Path     string          `json:"path"`
	Settings []PolicySetting `json:"settings"`

	InUse       string  `json:"in_use"`      // the redundancy that fits this cluster: like 3+2, or 3 for replicas
	Cost        float64 `json:"cost"`        // bytes on disk for each byte of a large file, with InUse
	Replication int     `json:"replication"` // files survive the loss of Replication-1 DataNodes
	DataNodes   int     `json:"datanodes"`   // how many DataNodes count towards InUse
	Spare       int     `json:"spare"`       // how many more of them there are than InUse needs

	Bytes   int64           `json:"bytes"`
	Coded   int64           `json:"coded_bytes"`
	Stored  int64           `json:"stored_bytes"` // on disks, with replicas and parity
	Waiting []PolicyWaiting `json:"waiting"`

	SavedByCompression int64 `json:"saved_by_compression"` // for one replica
	SavedByDedup       int64 `json:"saved_by_dedup"`
	NoMatches          bool  `json:"no_matches,omitempty"` // dedup is on, but the caller may not read enough to use it

	// Margin is how many more DataNodes the least protected file can lose now: -1 when a file is
	// unreadable, and nil without data.
	Margin *int `json:"margin,omitempty"`
	// DiskMargin is Margin in disks. It is nil unless the cluster has or had shards-per-server 2.
	DiskMargin *int `json:"disk_margin,omitempty"`

	// Pairs says that InUse puts two shards of a stripe on some DataNodes. Files then survive the loss of
	// Replication-1 disks, but of only ServerLosses DataNodes.
	Pairs        bool `json:"pairs,omitempty"`
	ServerLosses int  `json:"server_losses,omitempty"`
	// PairBytes is how many of Bytes are coded in pairs with shards-per-server 2, or would be.
	PairBytes int64 `json:"pair_bytes,omitempty"`
	// Choices compares redundancies, for three to five DataNodes of which some have several disks.
	Choices []PolicyChoice `json:"choices,omitempty"`

	PolicyProgress
}

// PolicyProgress is what only the response to POST /policy has.
type PolicyProgress struct {
	Applied bool `json:"applied,omitempty"` // the leader sets the files' replication, so the caller need not
	More    bool `json:"more,omitempty"`    // some files are left: send the request again
}

// PolicyChoice is a redundancy that fits the cluster.
type PolicyChoice struct {
	Redundancy string  `json:"redundancy"`
	Pairs      bool    `json:"pairs,omitempty"` // it needs shards-per-server 2
	Cost       float64 `json:"cost"`            // bytes on disk for each byte of a large file
	// Files survive the loss of so many DataNodes, or of so many disks.
	ServerLosses int `json:"server_losses"`
	DiskLosses   int `json:"disk_losses"`
}

// PolicySetting is one setting as it holds at a path.
type PolicySetting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Source  string `json:"source,omitempty"` // the directory that sets it; "" if above the caller's root
	Default bool   `json:"default,omitempty"`
}

// PolicyWaiting is bytes that are not in the form that their policy names, for one cause.
type PolicyWaiting struct {
	Cause  string `json:"cause"`
	State  string `json:"state"`
	Bytes  int64  `json:"bytes"`
	Reason string `json:"reason"` // a sentence
}

// States of a PolicyWaiting.
const (
	WaitingConverts = "converting" // the cluster works on it
	WaitingNotDue   = "not_due"    // it needs no work now
	WaitingBlocked  = "blocked"    // somebody has to act
)
