package upload

import (
	"context"
	"io"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	streamPiece = 256 << 10 // bytes that are read before they are passed on

	// streamTimeout is how long the source may take for a chunk. A stream holds a slot on each of its
	// DataNodes, which slow sources would take from others.
	streamTimeout = 2 * time.Second
)

// streamLength returns the length of the chunk at a position if it is to be sent while it is read,
// else 0. That pays for a source on the network; a local one fills a buffer in no time.
func (u *Upload) streamLength(position int, buffer []byte) int {
	length := min(u.chunkSize, u.size-int64(position)*u.chunkSize)
	switch {
	case !u.by.Streams || u.stoppedStreaming.Load():
	case length < dfs.LargeChunk || length <= int64(u.by.FanOut) || int64(len(buffer)) != u.chunkSize:
	case reduces(u.reduction) || u.journal != nil || u.throttle != nil: // they need the whole chunk first
	default:
		return int(length)
	}
	return 0
}

// readStreaming fills the buffer like readChunk, and meanwhile sends its first length bytes to the
// targets of a chunk. If that has gone well so far, the chunk has the stream, which the caller closes.
func (u *Upload) readStreaming(ctx context.Context, r io.Reader, buffer []byte, length int, chunk *allocated) (n int, err error) {
	targets := u.by.Data.Local.FirstToWrite(chunk.Targets)
	if len(targets) == 0 || u.nodes.AnyFailed(targets) || len(u.by.Data.Slow.Among(targets)) > 0 { // place knows what to do
		return readFull(ctx, r, buffer)
	}
	stream := u.by.Data.BeginStream(ctx, chunk.ID, buffer[:length], targets)
	late := time.AfterFunc(streamTimeout, stream.Abort)
	for more := 0; n < len(buffer) && err == nil; {
		more, err = readFull(ctx, r, buffer[n:min(n+streamPiece, len(buffer))])
		n += more
		stream.Filled(min(n, length))
	}
	if inTime := late.Stop(); inTime && n == length {
		chunk.stream = stream
		return n, err
	}
	stream.Close()
	u.stoppedStreaming.Store(true)
	return n, err
}

// finishStream takes the place of the first pipeline. It blames no node for a failed stream: the node
// gets the whole chunk next.
func (p *placement) finishStream(ctx context.Context, stream *datanodes.Stream) {
	write := p.write
	write.Stream = stream
	reply, direct, err := p.u.by.Data.PutPipeline(ctx, write, stream.Targets)
	if direct != nil {
		p.record(ctx, stream.Targets, direct)
		return
	}
	if err != nil || len(reply.Failed) > 0 {
		p.u.stoppedStreaming.Store(true)
	}
	if err == nil {
		p.stored(reply.Nodes)
	}
}
