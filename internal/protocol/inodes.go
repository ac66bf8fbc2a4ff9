package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// Inode is an Entry with the further fields that stat(2) needs. Times are Unix milliseconds.
type Inode struct {
	Entry
	Changed        int64 `json:"changed_ms"`               // its ctime
	Modified       int64 `json:"modified_ms,omitempty"`    // when a directory's names last changed, if after MTime
	Subdirectories int   `json:"subdirectories,omitempty"` // of a directory; -1 when it is not known
	Deleted        bool  `json:"deleted,omitempty"`        // deleted but still pinned; Path is where it was opened
}

// Inodes answers GET /inodes and GET /inodes/list. It also answers the POST routes below /inodes that change
// something, and then lists the inodes that the change has touched, as far as they can still be found.
type Inodes struct {
	Inodes []Inode `json:"inodes"`
	Index  uint64  `json:"index"`            // the log index up to which Inodes are current
	Cursor string  `json:"cursor,omitempty"` // of the next page of a listing; "" on the last
	Inode  uint64  `json:"inode,omitempty"`  // the inode that a change has created or unlinked
	// Replication, in a listing for a session, is the replication that new files in the directory get.
	Replication int `json:"replication,omitempty"`
	// Conflict is the lock that keeps POST /inodes/lock from succeeding.
	Conflict *dfs.FileLock `json:"conflict,omitempty"`
	// FreeSpace is the free space of the directory in which POST /inodes/make has created and pinned a file.
	FreeSpace *dfs.FreeSpace `json:"room,omitempty"`
}

// MakeNodeRequest is the body of POST /inodes/make, which creates a file, a directory or a symbolic link.
type MakeNodeRequest struct {
	At         dfs.Ref        `json:"at" dfs:"required"`
	Directory  bool           `json:"directory,omitempty"`
	Target     string         `json:"target,omitempty"` // of a symbolic link
	Attributes dfs.Attributes `json:"attributes,omitempty"`
	Session    uint64         `json:"session,omitempty"`    // pins the new file, which then needs no name
	Unfinished bool           `json:"unfinished,omitempty"` // the file is still open, so webhooks are not told
	// Expect lists preconditions: in each Ref, the path Name, relative to Dir, must still lead to Inode.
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
	// Acknowledge confirms an inode of KeepOpenReply.Revoked, so that the session may lock and write it again.
	Acknowledge uint64 `json:"acknowledge,omitempty"`
}

// KeepOpenReply answers POST /inodes/open. If the request has Edit, the reply has File, and neither Revoked nor Clock.
type KeepOpenReply struct {
	Pinned    int            `json:"pinned"`         // how many of the files are pinned
	File      *File          `json:"file,omitempty"` // the file at Edit, with its first extents
	FreeSpace *dfs.FreeSpace `json:"room,omitempty"` // of the directory of File, if the caller may know it
	// Revoked are the inodes that the session has lost, with their locks, while it did not renew its lease.
	Revoked []uint64 `json:"revoked,omitempty"`
	Clock   int64    `json:"clock_ms,omitempty"` // the cluster's time, for Late.From; from level 13 on
}

// MaxRevoked bounds KeepOpenReply.Revoked. A session cannot have locks on more files than that. Any further revoked
// inodes are listed once the first ones are acknowledged.
const MaxRevoked = 1 << 14

// LockFileRequest is the body of POST /inodes/lock.
type LockFileRequest struct {
	At   dfs.Ref      `json:"at" dfs:"required"`
	Lock dfs.FileLock `json:"lock" dfs:"required"`
	Test bool         `json:"test,omitempty"`    // only look for a conflict
	Wait uint64       `json:"wait_ms,omitempty"` // how long to wait for a conflicting lock; a second at most
}

// MaxInvalidations bounds an InvalidationPage.
const MaxInvalidations = 1 << 16

// Invalidation says that the log entry at Index has changed an inode. Inode 0 means that any inode may
// have changed.
type Invalidation struct {
	Inode uint64 `json:"inode"`
	Index uint64 `json:"index"`
}

// InvalidationPage answers GET /inodes/changes. The next request passes Index as QuerySince.
type InvalidationPage struct {
	Changes []Invalidation `json:"changes"`
	Index   uint64         `json:"index"`
}
