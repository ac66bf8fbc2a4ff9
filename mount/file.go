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
	maintaining atomic.Bool                  // a goroutine of maintainFiles is working on the file
	createdHere atomic.Bool                  // this mount has created the file
	everMapped  atomic.Bool                  // the kernel has written back a mapped page since the file was opened
	inherited   atomic.Bool                  // a child of an opener may map the file; see recordFiller
	collected   atomic.Bool                  // collect has dropped pages since the file was opened
	overdue     atomic.Pointer[pendingWrite] // the last write that outlasted its request; may be nil
	cleanAt     atomic.Pointer[time.Time]    // no dirty mapped page is older; not nil while the file has handles
	refills     refills
	backlog     backlog

	// The file's lock guards these.
	splitAt     time.Time // when the last append came, if it may be the first part of a write; else zero
	openedEmpty bool      // the file was truncated by O_TRUNC, and not written since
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
	readWrite := flags&syscall.O_ACCMODE == syscall.O_RDWR
	h := &openfile.Handle{Opener: thread, Direct: direct, Writable: opensToWrite(flags), Mappable: readWrite}
	f.Add(h)
	return &handle{f, h}
}

func closeFile(opened *client.File) {
	if opened != nil {
		_ = opened.Close() // only read from
	}
}
