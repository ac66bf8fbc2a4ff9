package chunkstore

import (
	"context"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
)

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

// ShedDir is RemoveDirWith for peers that are taken to have a copy of every chunk.
//
// Deprecated: it gives up replicas even if the drain cannot end. Use RemoveDirWith.
func (s *Store) ShedDir(ctx context.Context, dir string, abandon bool, discard func(context.Context, []Info)) error {
	if discard == nil {
		return s.RemoveDir(ctx, dir, abandon)
	}
	return s.RemoveDirWith(ctx, dir, abandon, trustedPeers(discard))
}

type trustedPeers func(context.Context, []Info)

func (trustedPeers) Lacking(context.Context, []Info) []Info { return nil }

func (discard trustedPeers) Discard(ctx context.Context, chunks []Info) { discard(ctx, chunks) }
