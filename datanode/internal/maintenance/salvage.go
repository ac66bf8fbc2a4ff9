package maintenance

import (
	"context"
	"io"

	"github.com/dfs-go/dfs-go/datanode/internal/stripe"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
)

// checkSalvage validates the fields that only a salvage command has. checkCommand validates the others.
func checkSalvage(cmd protocol.Command) error {
	switch {
	case len(cmd.Sources) > dfs.MaxReplication: // unlike a copy, a salvage may have no sources
		return checkSources(cmd) // for its error
	case cmd.Twin != nil && (cmd.Twin.Size < cmd.Size || cmd.Twin.Size > dfs.MaxChunkSize):
		return dfs.Errorf(dfs.Invalid, "a chunk of %d bytes cannot be made from one of %d", cmd.Size, cmd.Twin.Size)
	case cmd.Stripe == nil:
		return nil
	}
	if err := stripe.Check(cmd.Stripe); err != nil {
		return err
	}
	if at := stripe.Index(cmd.Stripe, cmd.Chunk); at < 0 || at >= cmd.Stripe.Data {
		return dfs.Errorf(dfs.Invalid, "chunk %s is no data shard of the command's stripe", cmd.Chunk)
	}
	return nil
}

// salvage rebuilds a chunk that has no good replica: from its twin if the command names one, and else from the good
// blocks of its damaged replicas and of its stripe. The result is stored only if it has the size and the checksum
// that the namespace knows.
func (c *commands) salvage(ctx context.Context, cmd protocol.Command) error {
	want := infoOf(cmd)
	if held, ok := c.store.Stat(want.ID); ok && held == want {
		return nil
	}
	writer, err := c.store.CreateInReserve(want.ID, want.Size)
	if err != nil {
		return err
	}
	defer writer.Abort()
	if cmd.Twin != nil {
		err = c.fetcher.copyTwin(ctx, cmd, writer)
	} else {
		damaged := protocol.Shard{ChunkInfo: protocol.ChunkInfo(want), Holders: cmd.Sources}
		err = c.coder.node.Salvage(ctx, damaged, cmd.Stripe, writer)
	}
	if err != nil {
		return err
	}
	if _, err := writer.Commit(want.CRC32C); err != nil {
		return err
	}
	c.log.Info("a chunk without a good replica has been rebuilt", "chunk", want.ID)
	// The chunk may now share a disk with another shard of its stripe (pairs.go), because the command names no
	// partner to avoid. Have the store check that, and report its pairs as unchecked until then.
	const doubtful = true
	c.store.SweepChunk(want.ID, doubtful)
	c.store.Hurry() // report the new replica in an early heartbeat
	return nil
}

// copyTwin rebuilds a lost chunk from its twin, another chunk with the same content. It compresses the content if
// the lost chunk was compressed.
func (f *fetcher) copyTwin(ctx context.Context, cmd protocol.Command, to io.Writer) error {
	twin := protocol.LocatedChunk{ID: cmd.Twin.ID, Size: cmd.Twin.Size, CRC32C: cmd.Twin.CRC32C, Locations: cmd.Sources}
	data := make([]byte, twin.Size)
	whole := byterange.New(twin, 0, twin.Size)
	if err := f.fetchSpan(ctx, byterange.Span{Range: whole, Parts: []byterange.Range{whole}}, data); err != nil {
		return err
	}
	if cmd.Size < twin.Size {
		data = compressed.Compress(data)
	}
	_, err := to.Write(data)
	return err
}
