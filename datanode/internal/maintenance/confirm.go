package maintenance

import (
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Confirm reads a replica again and promises to keep it (see keep.go), for a node that is about to give up its own
// replica. If lately is true, it skips the read when the replica was read and found good within promiseLifetime.
func (u *Worker) Confirm(id dfs.ChunkID, lately bool) (info protocol.ChunkInfo, ok bool) {
	settle, ok := u.keeps.promise(id)
	if !ok {
		return info, false
	}
	defer func() { settle(ok) }()
	held, ok := u.store.Stat(id)
	if !ok {
		return info, false
	}
	if err := u.store.Steady(id); err != nil {
		return info, false
	}
	if lately && u.keeps.readLately(id) {
		return protocol.ChunkInfo(held), true
	}
	if err := u.store.Verify(id); err != nil {
		if code := dfs.CodeOf(err); code != dfs.Corrupt && code != dfs.NotFound { // logged by the store; removed meanwhile
			u.log.Error("a replica could not be read again to confirm it", "chunk", id, "error", err)
		}
		return info, false
	}
	if now, there := u.store.Stat(id); !there || now != held { // removed while it was being read
		return info, false
	}
	if u.keeps.recordRead(id); lately {
		u.metrics.stripeRead.Add(float64(held.Size))
	}
	return protocol.ChunkInfo(held), true
}
