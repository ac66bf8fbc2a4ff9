package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// Inode is an Entry with what else stat(2) shows. Times are Unix milliseconds.
type Inode struct {
	Entry
	Changed        int64 `json:"changed_ms"`               // its ctime
	Modified       int64 `json:"modified_ms,omitempty"`    // of a directory whose names have changed since its mtime
	Subdirectories int   `json:"subdirectories,omitempty"` // of a directory; -1 when it is not known
	Deleted        bool  `json:"deleted,omitempty"`        // and pinned; its path is where it was opened
}

// Inodes answers GET /inodes and GET /inodes/list, and the changes below /inodes with all that they
// have touched and that can still be found.
type Inodes struct {
	Inodes []Inode `json:"inodes"`
	Index  uint64  `json:"index"`            // of the log entry up to which they are current
	Cursor string  `json:"cursor,omitempty"` // of a listing that goes on
	Inode  uint64  `json:"inode,omitempty"`  // that a change has made, or that has lost its name
	// Replication is that of new files in a directory that a session lists.
	Replication int `json:"replication,omitempty"`
	// Conflict is what keeps POST /inodes/lock from succeeding.
	Conflict *dfs.FileLock `json:"conflict,omitempty"`
	// FreeSpace is that of the directory in which POST /inodes/make has pinned a file.
	FreeSpace *dfs.FreeSpace `json:"room,omitempty"`
}

// MakeNodeRequest is the body of POST /inodes/make.
type MakeNodeRequest struct {
	At         dfs.Ref        `json:"at" dfs:"required"`
	Directory  bool           `json:"directory,omitempty"`
	Target     string         `json:"target,omitempty"` // of a symbolic link
	Attributes dfs.Attributes `json:"attributes,omitempty"`
	Session    uint64         `json:"session,omitempty"`    // pins the file; with it, the name may be left out
	Unfinished bool           `json:"unfinished,omitempty"` // the file is still open, so webhooks are not told
	// Expect refuses the change unless each Name, a path relative to Dir, leads to its Inode.
	Expect []dfs.Ref `json:"expect,omitempty" dfs:"max=2"`
}

// LinkNameRequest is the body of POST /inodes/link.
type LinkNameRequest struct {
	Source dfs.Ref   `json:"source" dfs:"required"`
	To     dfs.Ref   `json:"to" dfs:"required"`
	Expect []dfs.Ref `json:"expect,omitempty" dfs:"max=2"` // see MakeNodeRequest
}

// Keeping has a session pin a file in the step in which the file loses its name, so that it stays readable while
// it is open. The zero Keeping pins nothing.
type Keeping struct {
	Session uint64 `json:"session" dfs:"required"`
	Inode   uint64 `json:"inode" dfs:"required"`
}

// RemoveNameRequest is the body of POST /inodes/remove.
type RemoveNameRequest struct {
	At        dfs.Ref   `json:"at" dfs:"required"`
	Directory bool      `json:"directory,omitempty"`
	Keep      Keeping   `json:"keep,omitzero"`
	Expect    []dfs.Ref `json:"expect,omitempty" dfs:"max=2"` // see MakeNodeRequest
}

// MoveNameRequest is the body of POST /inodes/move.
type MoveNameRequest struct {
	From     dfs.Ref   `json:"from" dfs:"required"`
	To       dfs.Ref   `json:"to" dfs:"required"`
	Replace  bool      `json:"replace,omitempty"`
	Keep     Keeping   `json:"keep,omitzero"`
	Exchange bool      `json:"exchange,omitempty"`           // swap the two
	Expect   []dfs.Ref `json:"expect,omitempty" dfs:"max=2"` // see MakeNodeRequest
}

// ChangeNodeRequest is the body of POST /inodes/attributes.
type ChangeNodeRequest struct {
	At     dfs.Ref        `json:"at" dfs:"required"`
	Set    dfs.Attributes `json:"set,omitempty"`
	Remove []string       `json:"remove,omitempty" dfs:"max=256"`
}

// KeepOpenRequest is the body of POST /inodes/open. It pins the files that a mount has opened, and unpins those
// that it has closed.
type KeepOpenRequest struct {
	Session uint64    `json:"session" dfs:"required"`
	Unpin   []uint64  `json:"unpin,omitempty" dfs:"max=512"`
	Pin     []dfs.Ref `json:"pin,omitempty" dfs:"max=512"`
	// Edit is the path of a file that the caller opens for writing.
	Edit string `json:"edit,omitempty"`
	// Acknowledge is an inode of KeepOpenReply.Revoked that the session may then lock and write again.
	Acknowledge uint64 `json:"acknowledge,omitempty"`
}

// KeepOpenReply says how many of the files are pinned.
type KeepOpenReply struct {
	Pinned    int            `json:"pinned"`
	File      *File          `json:"file,omitempty"` // at Edit, with its first extents
	FreeSpace *dfs.FreeSpace `json:"room,omitempty"` // of its directory, if the caller may know it
	// Revoked are the inodes that the session has lost, with their locks, while it did not renew its lease. A
	// response to Edit has none.
	Revoked []uint64 `json:"revoked,omitempty"`
	Clock   int64    `json:"clock_ms,omitempty"` // of the cluster, from dfs.Level012 on; see Late. A response to Edit has none
}

// MaxRevoked bounds KeepOpenReply.Revoked. A session has no more files with locks; others follow when these are acknowledged.
const MaxRevoked = 1 << 14

// LockFileRequest is the body of POST /inodes/lock.
type LockFileRequest struct {
	At   dfs.Ref      `json:"at" dfs:"required"`
	Lock dfs.FileLock `json:"lock" dfs:"required"`
	Test bool         `json:"test,omitempty"`    // only look for a conflict
	Wait uint64       `json:"wait_ms,omitempty"` // for a conflict to end; a second at most
}

// MaxInvalidations bounds an InvalidationPage.
const MaxInvalidations = 1 << 16

// Invalidation says that the log entry at Index has changed an inode; for Inode 0, any.
type Invalidation struct {
	Inode uint64 `json:"inode"`
	Index uint64 `json:"index"`
}

// InvalidationPage answers GET /inodes/changes. Index is the since of the next request.
type InvalidationPage struct {
	Changes []Invalidation `json:"changes"`
	Index   uint64         `json:"index"`
}
