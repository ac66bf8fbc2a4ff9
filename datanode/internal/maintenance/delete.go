package maintenance

import (
	"context"
	"errors"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// deletedTogether is how many small chunks are deleted after one check of the fence (see commands.fence). That
// takes milliseconds.
const deletedTogether = 256

// delete removes chunks that nothing uses any more. A chunk that this node does not hold counts as done. A chunk
// that cannot be removed does not stop the others; the first such failure is returned.
//
// Unlike a trim, a delete asks no other node, and ignores the promises of keep.go: a chunk that is garbage once is
// garbage for ever. The fence guards against a leader that is wrong.
func (o *commands) delete(ctx context.Context, chunks []dfs.ChunkID, fence func() error) error {
	var failure error
	failed, deleted := 0, 0
	defer func() {
		if deleted > 0 {
			o.metrics.deleted.Add(float64(deleted))
			o.store.Hurry()
		}
	}()
	note := func(err error) {
		switch {
		case err == nil:
			deleted++
		case dfs.CodeOf(err) != dfs.NotFound:
			failed++
			if failure == nil {
				failure = err
			}
		}
	}
	allowed := func() error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return fence()
	}
	for some := range slices.Chunk(chunks, deletedTogether) {
		if err := allowed(); err != nil {
			return err
		}
		var alone []dfs.ChunkID
		for i, err := range o.store.RemoveTogether(some) {
			if errors.Is(err, chunkstore.ErrAlone) {
				alone = append(alone, some[i])
			} else {
				note(err)
			}
		}
		for _, id := range alone {
			if err := allowed(); err != nil {
				return err
			}
			note(o.store.Remove(id))
		}
	}
	if failure != nil {
		return dfs.Errorf(dfs.Internal, "%d of %d chunks could not be deleted: %w", failed, len(chunks), failure)
	}
	return nil
}

func checkDelete(o protocol.Command) error {
	switch {
	case len(o.Chunks) == 0 || len(o.Chunks) > protocol.MaxCommandChunks:
		return dfs.Errorf(dfs.Invalid, "a delete command names %d chunks; 1 to %d are allowed", len(o.Chunks), protocol.MaxCommandChunks)
	case slices.Contains(o.Chunks, 0):
		return dfs.Errorf(dfs.Invalid, "the command names a chunk without an ID")
	}
	return nil
}
