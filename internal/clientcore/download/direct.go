package download

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

// cachedTimeout bounds the opening of a replica for writeDirect, and each read. What takes longer is not in memory.
const cachedTimeout = 100 * time.Millisecond

// writeDirect writes the beginning of a range from the page cache of the DataNode in this process, and
// returns how many bytes. An error is that of w or of ctx.
//
// It is faster than a Stream because its one small buffer stays in the CPU cache, which a Stream's buffers of whole
// chunks do not. But a Stream is better when there is a disk or another server to wait for. So writeDirect does
// nothing unless the whole range is local, and stops at the first bytes that it cannot read at once and verify. The
// caller then uses a Stream for the rest, which fetches ahead, hedges, and reports errors and damage.
func (v *Version) writeDirect(ctx context.Context, w io.Writer, from, to int64) (written int64, _ error) {
	hasOwnDataNode := v.d.Data.Replicas != nil
	short := to-from <= byterange.ReplicaStep // a Stream's buffer would be as small
	if !hasOwnDataNode || short || v.checkRange(from, to) != nil {
		return 0, nil
	}
	parts := v.partsOf(from, to)
	isRemote := func(p part) bool {
		_, local := v.sourceInProcess(p)
		return !local
	}
	if slices.ContainsFunc(parts, isRemote) {
		return 0, nil
	}
	for _, p := range parts {
		source, local := v.sourceInProcess(p)
		if !local { // another download has found the DataNode slow meanwhile
			break
		}
		n, err := waiting.Interruptibly(ctx, w, func() (int, error) { return v.writeCached(ctx, w, source, p[0]) })
		if ctx.Err() != nil {
			return written, v.Interrupted(ctx, err)
		}
		written += int64(n)
		if err != nil {
			return written, Unwritable(err)
		}
		if int64(n) < p.length() {
			break
		}
	}
	return written, nil
}

// sourceInProcess returns the first choice among the locations of a part. The result found is true if the part is a
// single piece, and that location is the DataNode in this process.
func (v *Version) sourceInProcess(p part) (source protocol.Target, found bool) {
	targets := v.targetsOf(p[0].ID)
	if len(p) > 1 || len(targets) == 0 {
		return source, false
	}
	return targets[0], v.d.Data.InProcess(targets[0], p[0])
}

// writeCached writes as much of a piece to w as it can read from the page cache and verify. It returns only errors
// of w. After any other failure it just stops, and the Stream that takes over meets the same cause and handles it.
func (v *Version) writeCached(ctx context.Context, w io.Writer, source protocol.Target, p byterange.Range) (written int, _ error) {
	opening, cancel := context.WithTimeout(ctx, cachedTimeout)
	defer cancel()
	replica, err := v.d.Data.OpenReplica(opening, source, p)
	if err != nil {
		return 0, nil
	}
	defer replica.Close()
	verifier, err := p.NewVerifier(replica.Blocks(), func(data []byte, offset int64) error {
		reading, cancel := context.WithTimeout(ctx, cachedTimeout)
		defer cancel()
		return replica.ReadCached(reading, data, offset)
	})
	if err != nil {
		return 0, nil
	}
	buffers := v.d.Buffers.Limit(1, byterange.ReplicaStep)
	buffer, err := buffers.Get(ctx)
	if err != nil {
		return 0, nil
	}
	defer buffers.Put(buffer)
	for int64(written) < p.Length() && ctx.Err() == nil {
		at := p.From + int64(written)
		verified, err := verifier.Step((*buffer)[:min(byterange.ReplicaStep, p.To-at)], at)
		if err != nil {
			break
		}
		n, err := w.Write((*buffer)[:verified])
		written += n
		if err != nil {
			return written, err
		}
		if n < verified {
			return written, io.ErrShortWrite
		}
	}
	return written, nil
}
