package maintenance

import (
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Confirm reads a replica again and promises to keep it (see keep.go), for a node that is about to give up its own
// replica. If lately is true, it skips the read when the replica was read and found good within promiseLifetime.
func (w *Worker) Confirm(id dfs.ChunkID, lately bool) (info protocol.ChunkInfo, ok bool) {
	settle, ok := w.keeps.promise(id)
	if !ok {
		return info, false
	}
	defer func() { settle(ok) }()
	held, ok := w.store.Stat(id)
	if !ok {
		return info, false
	}
	if err := w.store.Steady(id); err != nil {
		return info, false
	}
	if lately && w.keeps.readLately(id) {
		return protocol.ChunkInfo(held), true
	}
	if err := w.store.Verify(id); err != nil {
		// The store logs damage itself, and NotFound only means that the replica was removed meanwhile.
		if code := dfs.CodeOf(err); code != dfs.Corrupt && code != dfs.NotFound {
			w.log.Error("a replica could not be read again to confirm it", "chunk", id, "error", err)
		}
		return info, false
	}
	if now, there := w.store.Stat(id); !there || now != held { // removed while it was being read
		return info, false
	}
	w.keeps.recordRead(id)
	if lately { // only the trim of a stripe sets lately, so the read counts as one for stripes
		w.metrics.stripeRead.Add(float64(held.Size))
	}
	return protocol.ChunkInfo(held), true
}
