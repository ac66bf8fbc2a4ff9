package dfs

import (
	"fmt"
	"io/fs"
	"maps"
	"math"
	"strings"
)

// Attributes that a mount shows in stat(2).
const (
	AttrUID   = "uid"         // the owner, in decimal
	AttrGID   = "gid"         // the group, in decimal
	AttrATime = "posix.atime" // like AttrMTime; reading does not change it
	AttrNode  = "posix.node"  // makes an empty file a FIFO, a socket or a device; see Node
)

// Attributes in which a mount keeps a file name or a link target that is too long once it is escaped; see
// internal/localfs/posix.
const (
	AttrLongNamePrefix = "posix.name." // followed by the hash of the name
	AttrLongTarget     = "posix.target"
)

// Node is the value of AttrNode: "fifo", "socket", "char MAJOR MINOR" or "block MAJOR MINOR".
type Node struct {
	Type         fs.FileMode // fs.ModeNamedPipe, fs.ModeSocket, or fs.ModeDevice with or without fs.ModeCharDevice
	Major, Minor uint32
}

// String returns the value of AttrNode.
func (n Node) String() string {
	switch n.Type {
	case fs.ModeNamedPipe:
		return "fifo"
	case fs.ModeSocket:
		return "socket"
	case fs.ModeDevice:
		return fmt.Sprintf("block %d %d", n.Major, n.Minor)
	}
	return fmt.Sprintf("char %d %d", n.Major, n.Minor)
}

// Node returns what AttrNode says, and whether it is set to a valid value.
func (a Attributes) Node() (Node, bool) {
	text, _ := a.Get(AttrNode)
	return ParseNode(text)
}

// ParseNode reads a value of AttrNode.
func ParseNode(text string) (n Node, ok bool) {
	word, numbers, _ := strings.Cut(text, " ")
	switch word {
	case "fifo":
		n.Type = fs.ModeNamedPipe
	case "socket":
		n.Type = fs.ModeSocket
	case "block":
		n.Type = fs.ModeDevice
	case "char":
		n.Type = fs.ModeDevice | fs.ModeCharDevice
	default:
		return Node{}, false
	}
	if n.Type&fs.ModeDevice != 0 {
		_, _ = fmt.Sscan(numbers, &n.Major, &n.Minor) // the comparison below finds every fault
	}
	return n, n.String() == text
}

// Inheriting returns the attributes of a file that replaces one with the attributes old. It keeps
// the owner, group and permissions of old unless it brings its own. As after write(2), the set-ID
// bits are gone. Errors: TooLarge.
func (a Attributes) Inheriting(old Attributes) (Attributes, error) {
	kept := make(map[string]string)
	for _, name := range [...]string{AttrUID, AttrGID} {
		if value, ok := old.Get(name); ok {
			kept[name] = value
		}
	}
	if mode, ok := old.Mode(); ok {
		kept[AttrMode] = FormatMode(mode &^ (fs.ModeSetuid | fs.ModeSetgid))
	}
	if len(kept) == 0 {
		return a, nil
	}
	maps.Insert(kept, a.All())
	return NewAttributes(kept)
}

// Ref names something by the directory that it is in, so it stays right when that directory or one
// above it is moved.
type Ref struct {
	Dir   uint64 `json:"dir" dfs:"required"` // the inode of the directory
	Name  string `json:"name,omitempty"`     // in it; "" for the directory itself
	Inode uint64 `json:"inode,omitempty"`    // the expected inode, 0 for any; suffices to find a pinned (open) file
}

// LockKind says whom a FileLock excludes.
type LockKind string

// The kinds of FileLock.
const (
	LockShared    LockKind = "shared"
	LockExclusive LockKind = "exclusive"
	LockNone      LockKind = "none" // unlocks
)

// MaxOffset is the End of a FileLock that reaches to the end of the file, however it grows.
const MaxOffset = math.MaxInt64

// FileLock is an advisory lock of fcntl(2) or flock(2). Locks of one Session and Owner never
// conflict: a later one replaces them in its range.
type FileLock struct {
	Session uint64   `json:"session" dfs:"required"` // the lease of the mount that holds it
	Owner   uint64   `json:"owner"`                  // tells the lock holders of one session apart
	Kind    LockKind `json:"kind" dfs:"required"`
	Start   int64    `json:"start"`
	End     int64    `json:"end"`             // the last byte
	Flock   bool     `json:"flock,omitempty"` // as on Linux, locks of flock(2) and of fcntl(2) ignore each other
	PID     uint32   `json:"pid,omitempty"`   // only for display
}

// Check refuses a lock that nobody can hold.
func (l *FileLock) Check() error {
	if l.Kind != LockShared && l.Kind != LockExclusive && l.Kind != LockNone {
		return Errorf(Invalid, "the kind of a lock is shared, exclusive or none, not %.20q", l.Kind)
	}
	if l.Start < 0 || l.End < l.Start {
		return Errorf(Invalid, "bytes %d to %d are no range of a file", l.Start, l.End)
	}
	return nil
}

// MaxPinsPerRequest is how many files one request may pin, and how many it may unpin.
const MaxPinsPerRequest = 512
