package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// A delegation is a lease that a mount holds on a directory tree, and that the leader can recall. The holder of a
// write delegation queues its changes as Operations, and sends them later.

const (
	// QueryDelegation is the token of a delegation.
	QueryDelegation = "delegation"
	// QueryUnlessAudited is true if a leader that writes an audit log is to refuse or recall the delegation.
	QueryUnlessAudited = "unless_audited"
)

// DelegateRequest is the body of POST /inodes/delegation. The header HeaderSession names the holder.
type DelegateRequest struct {
	Path   string `json:"path" dfs:"required"`
	Write  bool   `json:"write,omitempty"`
	Inodes int    `json:"inodes,omitempty"` // how many inode numbers to reserve for a write delegation
}

// Delegation answers POST /inodes/delegation. The holder gives it back with POST /leases/end.
type Delegation struct {
	Token      uint64 `json:"token"`
	Index      uint64 `json:"index"`                 // of the log entry that has granted it
	FirstInode uint64 `json:"first_inode,omitempty"` // the first of the reserved inode numbers
	Quota      bool   `json:"quota,omitempty"`       // a quota on bytes applies
	Snapshots  bool   `json:"snapshots,omitempty"`   // some directory in the tree has a snapshot
	Recalled   bool   `json:"recalled,omitempty"`
	Replay     bool   `json:"replay,omitempty"` // the holder may set Operations.Replay
}

// DelegationState answers GET /inodes/delegation.
type DelegationState struct {
	Recalled bool `json:"recalled"`
}

// Operation is a change that the holder of a write delegation has queued. For "create" and "mkdir", At.Inode is a
// reserved inode number. For the other kinds it is the inode that the name leads to.
type Operation struct {
	Kind       string         `json:"kind" dfs:"required"` // create, mkdir, unlink, rmdir or setattr
	At         dfs.Ref        `json:"at" dfs:"required"`
	Attributes dfs.Attributes `json:"attributes,omitempty"`
	Session    uint64         `json:"session,omitempty"` // pins a file that is made or unlinked, if it can

	// These are what the holder knew when it queued the change. They count only with Operations.Replay. After a
	// revocation, Version and Previous show whether somebody else has changed the file meanwhile.
	Time     int64          `json:"time_ms,omitempty"`  // the time that the holder has shown for the change
	Version  uint64         `json:"version,omitempty"`  // the content version of the file; 0 for any
	Previous dfs.Attributes `json:"previous,omitempty"` // the values that Attributes replace
}

// Operations is the body of POST /inodes/operations.
type Operations struct {
	Delegation uint64      `json:"delegation" dfs:"required"`
	After      uint64      `json:"after,omitempty"` // how many operations of the delegation come before these
	Operations []Operation `json:"operations" dfs:"required,max=128"`
	Replay     bool        `json:"replay,omitempty"` // apply even after a revocation, unless the inodes have changed
}

// OperationsReply says how many operations of the delegation were applied in all.
type OperationsReply struct {
	Applied uint64 `json:"applied"`
}
