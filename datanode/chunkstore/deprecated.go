package chunkstore

import "github.com/dfs-go/dfs-go/datanode/chunkstore/disk"

// Types that have moved.
//
// Deprecated: Use those of package disk.
type (
	Hook  = disk.Hook
	Op    = disk.Op
	Space = disk.Space
)

// The operations that a Hook sees.
//
// Deprecated: Use those of package disk.
const (
	OpAllocate = disk.OpAllocate
	OpCreate   = disk.OpCreate
	OpOpen     = disk.OpOpen
	OpRead     = disk.OpRead
	OpRemove   = disk.OpRemove
	OpRename   = disk.OpRename
	OpStat     = disk.OpStat
	OpSyncData = disk.OpSyncData
	OpSyncDir  = disk.OpSyncDir
	OpSyncFile = disk.OpSyncFile
	OpTruncate = disk.OpTruncate
	OpWrite    = disk.OpWrite
)

// IsUnreadable tells whether err is about one place on a disk, or a file that is gone.
//
// Deprecated: Use disk.IsUnreadable.
func IsUnreadable(err error) bool { return disk.IsUnreadable(err) }
