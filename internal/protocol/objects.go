package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// LevelReply answers GET /level.
type LevelReply struct {
	Level uint64 `json:"level"`
}

// Bucket is the body of POST /bucket, and answers GET /bucket. In that response, Path is the versioned bucket that
// contains the requested path, or "" if there is none.
type Bucket struct {
	Path string `json:"path" dfs:"required"`
	dfs.BucketConfig
}

// ObjectRef names a version of an object.
type ObjectRef struct {
	Path      string        `json:"path" dfs:"required"` // of the bucket
	Key       string        `json:"key" dfs:"required"`
	VersionID dfs.VersionID `json:"version_id,omitempty"` // empty for the current version
}

// DeleteObjectRequest is the body of POST /object/delete. The response is an ObjectReply.
type DeleteObjectRequest struct {
	ObjectRef
	Match  dfs.ObjectMatch `json:"match,omitzero"`
	Bypass bool            `json:"bypass_governance,omitempty"`
	Trash  bool            `json:"trash,omitempty"` // what would be destroyed goes into the trash
}

// UpdateObjectRequest is the body of POST /object. The response is an ObjectReply.
type UpdateObjectRequest struct {
	ObjectRef
	Set       dfs.Attributes   `json:"set,omitempty"`
	Remove    []string         `json:"remove,omitempty" dfs:"max=256"`
	Retention *dfs.Retention   `json:"retention,omitempty"` // {} removes it
	Hold      *bool            `json:"hold,omitempty"`
	Bypass    bool             `json:"bypass_governance,omitempty"`
	Match     *dfs.ObjectMatch `json:"match,omitempty"`
}

// ObjectReply names the version that was changed or deleted, or the delete marker that was made.
type ObjectReply struct {
	VersionID    dfs.VersionID `json:"version_id,omitempty"`
	DeleteMarker bool          `json:"delete_marker,omitempty"`
}

// Object answers GET /object, and is an item of GET /objects, where it has no Path. Its Name is its key.
type Object struct {
	Entry
	ObjectReply
	Latest bool           `json:"latest,omitempty"`
	Prefix bool           `json:"prefix,omitempty"` // a common prefix, which has only a Name
	Lock   dfs.ObjectLock `json:"lock,omitzero"`
	// Modified is when the key got this content, which S3 shows as Last-Modified. It is set only if it is not MTime.
	Modified time.Time `json:"last_modified,omitzero"`
	// Stored is when the content was committed, whatever the attribute mtime says. Superseded is when the
	// version became noncurrent, or the delete marker was made. Only an unbatched GET /objects with QueryVersions
	// sets these two.
	Stored     time.Time `json:"stored,omitzero"`
	Superseded time.Time `json:"superseded,omitzero"`
	// Content, without its attributes, is there if it was asked for and is short. Otherwise
	// GET /files has it, for Path and Inode.
	Content *File `json:"content,omitempty"`
}

// ObjectPage answers GET /objects. While there is a NextKey, that and NextVersion go into the next
// request, also after a page that is empty.
type ObjectPage struct {
	Objects     []Object      `json:"objects"`
	NextKey     string        `json:"next_key,omitempty"`
	NextVersion dfs.VersionID `json:"next_version_id,omitempty"`
}
