package datanodes

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

// errUseHTTP says that the DataNode in this process has to be asked like any other.
var errUseHTTP = errors.New("the replica cannot be opened in this process")

// InProcess tells whether a piece can be read from a target without a socket. A compressed chunk
// cannot: the checksums of its blocks are not those of its content.
func (d *Caller) InProcess(target protocol.Target, p byterange.Range) bool {
	return d.Replicas != nil && d.Local.Has(target) && !p.ID.IsDecompressed()
}

// OpenReplica opens the replica of a piece for which InProcess holds. The caller must close it.
func (d *Caller) OpenReplica(ctx context.Context, target protocol.Target, p byterange.Range) (byterange.LocalReplica, error) {
	return d.Replicas(ctx, p.ID, accesstoken.Prove(target.Ticket, ""))
}

// getInProcess is GetCounted for a piece for which InProcess holds. It fails with errUseHTTP if the replica cannot
// be opened: asked over HTTP, the DataNode may reconstruct the chunk, or else gives its usual rejection.
func (d *Caller) getInProcess(ctx context.Context, target protocol.Target, p byterange.Range, buffer []byte, received *atomic.Int64) error {
	replica, err := d.OpenReplica(ctx, target, p)
	if err != nil {
		// The DataNode has put a damaged replica into quarantine, so it is not asked again.
		if ctx.Err() != nil || dfs.CodeOf(err) == dfs.Corrupt {
			return err
		}
		return errUseHTTP
	}
	defer replica.Close()
	blocks := p.Blocks()
	replica.WillRead(blocks.From, blocks.Length())
	readAt := func(data []byte, offset int64) error { return replica.Read(ctx, data, offset) }
	verifier, err := p.NewVerifier(replica.Blocks(), readAt)
	for done := 0; err == nil && done < len(buffer); {
		var n int
		n, err = verifier.Step(buffer[done:], p.From+int64(done))
		done += n
		received.Add(int64(n))
	}
	if dfs.CodeOf(err) == dfs.Corrupt {
		return &MismatchError{err}
	}
	return err
}
