package stripe

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/klauspost/reedsolomon"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// window is how many bytes of each shard are in memory at a time.
const window = 1 << 20

var windows = sync.Pool{New: func() any { return new([window]byte) }}

// Session is work on one stripe. It remembers which holders have failed.
type Session struct {
	Reserve bool // new shards may use the reserved space of a full disk; see protocol.Command.Reserve

	node    *Node
	stripe  *protocol.Stripe
	coder   reedsolomon.Encoder
	span    int64            // the size of the largest data chunk
	sources []*source        // one for each shard: the data chunks, then the parity chunks
	buffers []*[window]byte  // one for each shard, and a spare one; nil until it is needed
	blocks  [][]dfs.Checksum // of the data chunks; nil until they are needed
}

// Open begins work on a stripe; Close ends it. Errors: dfs.Invalid.
func (n *Node) Open(s *protocol.Stripe) (*Session, error) {
	if err := Check(s); err != nil {
		return nil, err
	}
	coder, err := coderOf(codeOf(s))
	if err != nil {
		return nil, err
	}
	session := &Session{node: n, stripe: s, coder: coder, span: slices.Max(dataSizes(s)), buffers: make([]*[window]byte, len(s.Shards)+1)}
	for _, shard := range s.Shards {
		session.sources = append(session.sources, newSource(n, shard))
	}
	return session, nil
}

// Close gives the memory back. What Read has returned is not to be used afterwards.
func (s *Session) Close() {
	for _, buffer := range s.buffers {
		if buffer != nil {
			windows.Put(buffer)
		}
	}
	s.buffers = nil
}

// Memory returns how many bytes a Read takes at most.
func (s *Session) Memory() int64 { return int64(s.stripe.Data+1) * window }

// buffer returns the session's buffer for a shard, cut to size bytes rounded up to whole blocks.
func (s *Session) buffer(index int, size int64) []byte {
	if s.buffers[index] == nil {
		s.buffers[index] = windows.Get().(*[window]byte)
	}
	return s.buffers[index][:roundUp(size)]
}

// readAll reads the same range of several shards in parallel, and stores each successful read in shards. It
// returns the first error, if any read has failed.
func (s *Session) readAll(ctx context.Context, indexes []int, at, size int64, shards [][]byte) error {
	errs := make([]error, len(indexes))
	var reading sync.WaitGroup
	for i, index := range indexes {
		buffer := s.buffer(index, size)
		reading.Go(func() {
			if errs[i] = s.sources[index].read(ctx, at, buffer); errs[i] == nil {
				shards[index] = buffer[:size]
			}
		})
	}
	reading.Wait()
	return cmp.Or(errs...)
}

// cheapest returns the shards with indexes in [from, to) that may be readable at an offset, the cheapest first:
// shards that end before the offset and are only zero padding there, then shards on this node, then all others
// that have a holder.
func (s *Session) cheapest(from, to int, at int64) (indexes []int) {
	for _, wanted := range []func(*source) bool{
		func(source *source) bool { return source.Size <= at },
		(*source).local,
		func(source *source) bool { return len(source.Holders) > 0 },
	} {
		for i := from; i < to; i++ {
			if wanted(s.sources[i]) && !slices.Contains(indexes, i) {
				indexes = append(indexes, i)
			}
		}
	}
	return indexes
}

// decode computes bytes of a shard from others.
func (s *Session) decode(ctx context.Context, index int, at, size int64) ([]byte, error) {
	shards := make([][]byte, len(s.sources))
	left := slices.DeleteFunc(s.cheapest(0, len(shards), at), func(i int) bool { return i == index })
	failure := s.sources[index].failure
	for needed := s.stripe.Data; needed > 0; {
		if len(left) < needed || ctx.Err() != nil {
			return nil, dfs.Errorf(dfs.Unavailable, "chunk %s cannot be reconstructed: fewer than %d other shards of its stripe can be read (%w)",
				s.sources[index].ID, s.stripe.Data, failure)
		}
		tried := left[:needed]
		left, failure = left[needed:], cmp.Or(s.readAll(ctx, tried, at, size, shards), failure)
		for _, i := range tried {
			if shards[i] != nil {
				needed--
			}
		}
	}
	return s.solve(shards, index, s.buffer(index, size))
}

// solve computes one shard, into a buffer, from those that are not nil.
func (s *Session) solve(shards [][]byte, index int, buffer []byte) ([]byte, error) {
	required := make([]bool, len(shards))
	shards[index], required[index] = buffer[:0], true
	if err := s.coder.ReconstructSome(shards, required); err != nil {
		return nil, dfs.Errorf(dfs.Internal, "chunk %s cannot be decoded: %w", s.sources[index].ID, err)
	}
	return shards[index], nil
}

// description reads the stripe description at the end of a parity chunk (see parity.go), and returns the block
// checksums of the data chunks from it.
func (s *Session) description(ctx context.Context, index int) ([][]dfs.Checksum, error) {
	// The description begins at s.span. Reads begin at a block, so round that down.
	at, end := s.span/dfs.BlockSize*dfs.BlockSize, s.sources[index].Size
	buffer := s.buffer(index, end-at)
	if err := s.sources[index].read(ctx, at, buffer); err != nil {
		return nil, err
	}
	return parseDescription(s.stripe, index, buffer[s.span-at:end-at])
}

// Blocks returns the checksums of the blocks of each data chunk: from a parity chunk, or else from
// the data chunks themselves.
func (s *Session) Blocks(ctx context.Context) (_ [][]dfs.Checksum, err error) {
	for _, index := range s.cheapest(s.stripe.Data, len(s.sources), 0) {
		if s.blocks == nil {
			s.blocks, err = s.description(ctx, index)
		}
	}
	if s.blocks != nil {
		return s.blocks, nil
	}
	if failure := s.readAll(ctx, upTo(s.stripe.Data), 0, dfs.BlockSize, make([][]byte, s.stripe.Data)); failure != nil {
		return nil, cmp.Or(err, failure)
	}
	s.blocks = s.blocksRead()
	return s.blocks, nil
}

// blocksRead returns the checksums that came with the data chunks, which all have been read.
func (s *Session) blocksRead() (blocks [][]dfs.Checksum) {
	for _, source := range s.sources[:s.stripe.Data] {
		blocks = append(blocks, source.blocks)
	}
	return blocks
}

// upTo returns the indexes from 0 to count-1.
func upTo(count int) []int {
	indexes := make([]int, count)
	for i := range indexes {
		indexes[i] = i
	}
	return indexes
}

// Read returns the first bytes of the range [from, end) of a shard, at least one. End must not lie beyond the
// shard's data or parity. The bytes come from a holder or are decoded, and are valid until the next call. The
// bytes of a data chunk are verified.
func (s *Session) Read(ctx context.Context, index int, from, end int64) ([]byte, error) {
	at := from / dfs.BlockSize * dfs.BlockSize // rounded down to a block
	size := min(window, roundUp(end)-at, s.span-at, s.sources[index].Size-at)
	wanted := func(data []byte) []byte { return data[from-at : min(size, end-at)] }
	if buffer := s.buffer(index, size); s.sources[index].read(ctx, at, buffer) == nil {
		return wanted(buffer), nil
	}
	// No holder could be read, so decode the bytes from other shards.
	blocks, err := s.Blocks(ctx)
	if err != nil {
		return nil, err
	}
	data, err := s.decode(ctx, index, at, size)
	if err != nil {
		return nil, err
	}
	if index < s.stripe.Data {
		if err := checkBlocks(blocks[index], at, data); err != nil {
			return nil, dfs.Errorf(dfs.Corrupt, "chunk %s was reconstructed wrongly: %w", s.sources[index].ID, err)
		}
	}
	return wanted(data), nil
}

// create begins to store a shard here, on another disk than its partner: the stripe's other shard on this node.
func (s *Session) create(index int) (*chunkstore.Writer, error) {
	shard := s.stripe.Shards[index]
	return s.node.Store.CreateApart(shard.ID, shard.Partner, shard.Size, s.Reserve)
}

// Reconstruct stores a shard on this node, unless the node holds it with the size and the checksum that the namespace
// knows.
func (s *Session) Reconstruct(ctx context.Context, index int) error {
	want := s.stripe.Shards[index].ChunkInfo
	if held, ok := s.node.Store.Stat(want.ID); ok && protocol.ChunkInfo(held) == want {
		return nil
	}
	writer, err := s.create(index)
	if err != nil {
		return err
	}
	defer writer.Abort()
	for at, end := int64(0), min(want.Size, s.span); at < end; {
		data, err := s.Read(ctx, index, at, end)
		if err != nil {
			return err
		}
		if _, err := writer.Write(data); err != nil {
			s.buffers[index] = nil // a disk that hangs may still use it
			return err
		}
		at += int64(len(data))
	}
	if index >= s.stripe.Data {
		blocks, err := s.Blocks(ctx)
		if err != nil {
			return err
		}
		if _, err := writer.Write(describe(s.stripe, index, blocks)); err != nil {
			return err
		}
	}
	if _, err := writer.Commit(want.CRC32C); err != nil {
		return err
	}
	writer.Uncache()
	// Have the store check that the shard shares its disk with no other of the stripe.
	s.node.Store.SweepChunk(want.ID, false) // another shard may have come here since the command was given
	return nil
}
