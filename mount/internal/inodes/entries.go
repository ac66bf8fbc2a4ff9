//go:build linux

package inodes

import (
	"cmp"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// SpecialTypes are the types of stat(2) that dfs.AttrNode can give a file.
var SpecialTypes = map[fs.FileMode]uint32{
	fs.ModeNamedPipe: syscall.S_IFIFO, fs.ModeSocket: syscall.S_IFSOCK, fs.ModeDevice: syscall.S_IFBLK, fs.ModeDevice | fs.ModeCharDevice: syscall.S_IFCHR,
}

// SpecialOf describes a FIFO, a socket or a device, which are stored as empty files with dfs.AttrNode. It returns the
// zero Node for any other entry.
func SpecialOf(entry client.Entry) dfs.Node {
	if text, _ := entry.Attributes.Get(dfs.AttrNode); text != "" && entry.Type == client.TypeFile && entry.Size == 0 {
		if special, ok := dfs.ParseNode(text); ok {
			return special
		}
	}
	return dfs.Node{}
}

// TypeOf returns the S_IFMT bits of stat(2).
func TypeOf(entry client.Entry) uint32 {
	switch entry.Type {
	case client.TypeDirectory:
		return syscall.S_IFDIR
	case client.TypeSymlink:
		return syscall.S_IFLNK
	}
	return cmp.Or(SpecialTypes[SpecialOf(entry).Type], syscall.S_IFREG)
}

// SnapshotOf cuts a path after the name of its snapshot, or after dfs.SnapshotDir and a slash if no name follows. It
// returns "" for a path without dfs.SnapshotDir.
func SnapshotOf(path string) string {
	const step = "/" + dfs.SnapshotDir + "/"
	dir, rest, ok := strings.Cut(path+"/", step)
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return dir + step + name
}

// ChangeTime returns a ctime as the cluster keeps it, so that it does not move when it is stored.
func ChangeTime(t time.Time) time.Time { return time.UnixMilli(t.UnixMilli()) }

// Plain is the inode of an entry of which nothing else is known.
func Plain(entry client.Entry) Inode {
	return Inode{Entry: entry, CTime: entry.MTime, Subdirectories: -1}
}
