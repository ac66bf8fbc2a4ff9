package dfs

import "encoding/json"

const (
	// AttrLifecycle is the attribute of a directory that holds its Lifecycle, as JSON.
	AttrLifecycle = "s3-lifecycle"
	// MultipartDir lies in a bucket, and has a directory for each multipart upload.
	MultipartDir = ".multipart"
	// AttrUploadKey is the attribute of such a directory that says which key is uploaded.
	AttrUploadKey = "s3-key"
)

// Lifecycle says what the leader deletes in a directory, by age.
type Lifecycle struct {
	// Inode is that of the directory. A copy has another, so nothing expires in a backup.
	Inode uint64          `json:"inode"`
	Rules []LifecycleRule `json:"rules"`
}

// LifecycleRule is for the files whose path, from the directory on, begins with Prefix.
type LifecycleRule struct {
	ID         string `json:"id,omitempty"`
	Disabled   bool   `json:"disabled,omitempty"`
	Prefix     string `json:"prefix,omitempty"`
	Days       uint16 `json:"days,omitempty"`        // from its commit until a file expires; 0 for never
	UploadDays uint16 `json:"upload_days,omitempty"` // until a multipart upload is given up; 0 for never
}

// LifecycleOf returns the rules that hold for a directory, from the text of its AttrLifecycle.
func LifecycleOf(inode uint64, text string) []LifecycleRule {
	var l Lifecycle
	if json.Unmarshal([]byte(text), &l) != nil || l.Inode != inode {
		return nil
	}
	return l.Rules
}
