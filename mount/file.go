//go:build linux

package mount

import (
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// The types of the node table, with this package's open files.
type (
	node     = inodes.Node[file]
	name     = inodes.Name[file]
	location = inodes.Location
)

// file is an openfile.File with what concerns the kernel's pages.
type file struct {
	*openfile.File[file]
	tending    atomic.Bool                  // fileSystem.tend is working on it
	everMapped atomic.Bool                  // the kernel has written back a mapped page since it was opened
	inherited  atomic.Bool                  // a process has filled pages through a mappable handle that another has opened
	collected  atomic.Bool                  // its pages were dropped since then, to have them written back
	overdue    atomic.Pointer[pendingWrite] // the last write that outlasted its request; may be nil
	cleanAt    atomic.Pointer[time.Time]    // the kernel has no mapped page that was changed before; not nil while it has handles
	refills    refills
	backlog    backlog

	// The file's lock guards these.
	splitAt     time.Time // of the last append, if that may be the first part of a write; else zero
	openedEmpty bool      // by O_TRUNC, and not written since
}

// handle is a file that a program has opened.
type handle struct {
	*file
	*openfile.Handle
}

// newHandle adds a handle. Call it after File.Enter. The caller holds the file's lock.
func (f *file) newHandle(thread, flags uint32, direct bool) *handle {
	if len(f.Handles()) == 0 {
		f.everMapped.Store(false)
		f.collected.Store(false)
		f.inherited.Store(false)
		f.refills.reset()
		f.openedEmpty = false
	}
	if len(f.mappers()) == 0 {
		f.cleanAt.Store(new(time.Now()))
	}
	h := &openfile.Handle{Opener: thread, Direct: direct, Writable: writes(flags), Mappable: flags&syscall.O_ACCMODE == syscall.O_RDWR}
	f.Add(h)
	return &handle{f, h}
}

func closeFile(opened *client.File) {
	if opened != nil {
		_ = opened.Close() // only read from
	}
}
