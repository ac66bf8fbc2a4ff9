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
	enabled := u.uploader.Streams && !u.stoppedStreaming.Load()
	large := length >= dfs.LargeChunk && length > int64(u.uploader.FanOut)
	bufferMayGrow := int64(len(buffer)) != u.chunkSize // only readChunk can grow a buffer
	needsWholeChunkFirst := reduces(u.reduction) || u.journal != nil || u.throttle != nil
	if !enabled || !large || bufferMayGrow || needsWholeChunkFirst {
		return 0
	}
	return int(length)
}

// readStreaming fills the buffer like readChunk, and meanwhile sends its first length bytes to the targets of the
// chunk. If the source gives exactly length bytes within streamTimeout, readStreaming sets chunk.stream, which the
// caller must close. Otherwise it abandons the stream, and the upload streams no further chunk.
func (u *Upload) readStreaming(ctx context.Context, r io.Reader, buffer []byte, length int, chunk *allocated) (n int, err error) {
	targets := u.uploader.Data.Local.FirstToWrite(chunk.Targets)
	if len(targets) == 0 || u.nodes.AnyFailed(targets) || len(u.uploader.Data.Slow.Among(targets)) > 0 {
		return readFull(ctx, r, buffer) // no stream: only place can work around failed or slow targets
	}
	stream := u.uploader.Data.BeginStream(ctx, chunk.ID, buffer[:length], targets)
	timeout := time.AfterFunc(streamTimeout, stream.Abort)
	for n < len(buffer) && err == nil {
		var more int
		more, err = readFull(ctx, r, buffer[n:min(n+streamPiece, len(buffer))])
		n += more
		stream.Filled(min(n, length))
	}
	inTime := timeout.Stop()
	if inTime && n == length {
		chunk.stream = stream
		return n, err
	}
	stream.Close()
	u.stoppedStreaming.Store(true)
	return n, err
}

// finishStream completes the stream, which serves as the chunk's first pipeline, and notes who holds the chunk. It
// blames no node for a failed stream: such a node stays untried, and gets the whole chunk next.
func (p *placement) finishStream(ctx context.Context, stream *datanodes.Stream) {
	write := p.write
	write.Stream = stream
	reply, direct, err := p.u.uploader.Data.PutPipeline(ctx, write, stream.Targets)
	if direct != nil { // the stream lagged, and direct writes to its nodes have finished first
		p.recordDirect(ctx, stream.Targets, direct)
		return
	}
	if err != nil || len(reply.Failed) > 0 {
		p.u.stoppedStreaming.Store(true)
	}
	if err == nil {
		p.recordStored(reply.Nodes)
	}
}
