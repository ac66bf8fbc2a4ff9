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
func (c *commands) delete(ctx context.Context, chunks []dfs.ChunkID, fence func() error) error {
	var failure error
	failed, deleted := 0, 0
	defer func() {
		if deleted > 0 {
			c.metrics.deleted.Add(float64(deleted))
			c.store.Hurry() // report the removals in an early heartbeat
		}
	}()
	record := func(err error) {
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
	mayGoOn := func() error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return fence()
	}
	for group := range slices.Chunk(chunks, deletedTogether) {
		if err := mayGoOn(); err != nil {
			return err
		}
		var alone []dfs.ChunkID // the chunks that the store can only remove one by one
		for i, err := range c.store.RemoveTogether(group) {
			if errors.Is(err, chunkstore.ErrAlone) {
				alone = append(alone, group[i])
			} else {
				record(err)
			}
		}
		for _, id := range alone {
			if err := mayGoOn(); err != nil {
				return err
			}
			record(c.store.Remove(id))
		}
	}
	if failure != nil {
		return dfs.Errorf(dfs.Internal, "%d of %d chunks could not be deleted: %w", failed, len(chunks), failure)
	}
	return nil
}

func checkDelete(cmd protocol.Command) error {
	switch {
	case len(cmd.Chunks) == 0 || len(cmd.Chunks) > protocol.MaxCommandChunks:
		return dfs.Errorf(dfs.Invalid, "a delete command names %d chunks; 1 to %d are allowed", len(cmd.Chunks), protocol.MaxCommandChunks)
	case slices.Contains(cmd.Chunks, 0):
		return dfs.Errorf(dfs.Invalid, "the command names a chunk without an ID")
	}
	return nil
}
