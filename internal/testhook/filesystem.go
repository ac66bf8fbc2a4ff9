package testhook

import (
	"strings"
	"sync"
	"sync/atomic"
)

// FileSystem is a plain directory that counts as a file system of its own, with the size and the
// free space that a test says. It needs no root.
type FileSystem struct {
	Device uint64                             // no real device has this number
	Space  func() (capacity, available int64) // in bytes
}

var (
	table      sync.Map // *FileSystem by mount point
	lastDevice atomic.Uint64
)

// Mount makes the tree at point, an absolute path, a FileSystem until unmount is called. Mount points do not nest.
func Mount(point string, space func() (capacity, available int64)) (unmount func()) {
	table.Store(point, &FileSystem{Device: 1<<63 | lastDevice.Add(1), Space: space})
	return func() { table.Delete(point) }
}

// FileSystemOf returns the FileSystem that a path is on, or nil if that is a real one.
func FileSystemOf(path string) (found *FileSystem) {
	for point, fileSystem := range table.Range {
		if strings.HasPrefix(path+"/", point.(string)+"/") {
			return fileSystem.(*FileSystem)
		}
	}
	return nil
}
