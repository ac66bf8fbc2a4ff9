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
func checkSalvage(o protocol.Command) error {
	switch {
	case len(o.Sources) > dfs.MaxReplication:
		return checkSources(o)
	case o.Twin != nil && (o.Twin.Size < o.Size || o.Twin.Size > dfs.MaxChunkSize):
		return dfs.Errorf(dfs.Invalid, "a chunk of %d bytes cannot be made from one of %d", o.Size, o.Twin.Size)
	case o.Stripe == nil:
		return nil
	}
	if err := stripe.Check(o.Stripe); err != nil {
		return err
	}
	if at := stripe.Index(o.Stripe, o.Chunk); at < 0 || at >= o.Stripe.Data {
		return dfs.Errorf(dfs.Invalid, "chunk %s is no data shard of the command's stripe", o.Chunk)
	}
	return nil
}

// salvage rebuilds a chunk that has no good replica. It is kept only with the size and the checksum
// that the namespace knows.
func (o *commands) salvage(ctx context.Context, command protocol.Command) error {
	want := infoOf(command)
	if held, ok := o.store.Stat(want.ID); ok && held == want {
		return nil
	}
	writer, err := o.store.CreateInReserve(want.ID, want.Size)
	if err != nil {
		return err
	}
	defer writer.Abort()
	if command.Twin != nil {
		err = o.fetcher.copyTwin(ctx, command, writer)
	} else {
		err = o.coder.node.Salvage(ctx, protocol.Shard{ChunkInfo: protocol.ChunkInfo(want), Holders: command.Sources}, command.Stripe, writer)
	}
	if err != nil {
		return err
	}
	if _, err := writer.Commit(want.CRC32C); err != nil {
		return err
	}
	o.log.Info("a chunk without a good replica has been rebuilt", "chunk", want.ID)
	o.store.SweepChunk(want.ID, true) // the command names no partner
	o.store.Hurry()
	return nil
}

// copyTwin rebuilds a lost chunk from its twin, another chunk with the same content. It compresses the content if
// the lost chunk was compressed.
func (f *fetcher) copyTwin(ctx context.Context, command protocol.Command, to io.Writer) error {
	twin := protocol.LocatedChunk{ID: command.Twin.ID, Size: command.Twin.Size, CRC32C: command.Twin.CRC32C, Locations: command.Sources}
	data := make([]byte, twin.Size)
	whole := byterange.New(twin, 0, twin.Size)
	if err := f.fetchSpan(ctx, byterange.Span{Range: whole, Parts: []byterange.Range{whole}}, data); err != nil {
		return err
	}
	if command.Size < twin.Size {
		data = compressed.Compress(data)
	}
	_, err := to.Write(data)
	return err
}
