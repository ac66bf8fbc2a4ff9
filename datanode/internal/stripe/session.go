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
	span    int64            // the size of the largest data chunk, and so of the parity before its description
	sources []*source        // one for each shard: the data chunks, then the parity chunks
	buffers []*[window]byte  // one for each shard, and a spare one at the end; each is nil until it is needed
	blocks  [][]dfs.Checksum // the block checksums of each data chunk; nil until they are needed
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

// Close releases the buffers. The slices that Read has returned must not be used afterwards.
func (s *Session) Close() {
	for _, buffer := range s.buffers {
		if buffer != nil {
			windows.Put(buffer)
		}
	}
	s.buffers = nil
}

// Memory returns how many bytes of buffers a Read needs at most.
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
			errs[i] = s.sources[index].read(ctx, at, buffer)
			if errs[i] == nil {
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
	onlyPadding := func(shard *source) bool { return shard.Size <= at }
	hasHolder := func(shard *source) bool { return len(shard.Holders) > 0 }
	for _, wanted := range []func(*source) bool{onlyPadding, (*source).local, hasHolder} {
		for i := from; i < to; i++ {
			if wanted(s.sources[i]) && !slices.Contains(indexes, i) {
				indexes = append(indexes, i)
			}
		}
	}
	return indexes
}

// decode computes size bytes of a shard, from the offset at on, out of K other shards. It reads the cheapest shards
// first, and replaces each that fails with the next candidate.
func (s *Session) decode(ctx context.Context, index int, at, size int64) ([]byte, error) {
	shards := make([][]byte, len(s.sources))
	candidates := slices.DeleteFunc(s.cheapest(0, len(shards), at), func(i int) bool { return i == index })
	failure := s.sources[index].failure // the latest failure, for the error message
	for needed := s.stripe.Data; needed > 0; {
		if len(candidates) < needed || ctx.Err() != nil {
			return nil, dfs.Errorf(dfs.Unavailable, "chunk %s cannot be reconstructed: fewer than %d other shards of its stripe can be read (%w)",
				s.sources[index].ID, s.stripe.Data, failure)
		}
		tried := candidates[:needed]
		candidates = candidates[needed:]
		if err := s.readAll(ctx, tried, at, size, shards); err != nil {
			failure = err
		}
		for _, i := range tried {
			if shards[i] != nil {
				needed--
			}
		}
	}
	return s.solve(shards, index, s.buffer(index, size))
}

// solve computes the shard with the given index from the other shards that are not nil, into buffer. It ignores and
// replaces shards[index].
func (s *Session) solve(shards [][]byte, index int, buffer []byte) ([]byte, error) {
	required := make([]bool, len(shards))
	required[index] = true
	shards[index] = buffer[:0] // the coder takes an empty shard as missing, and decodes into its capacity
	if err := s.coder.ReconstructSome(shards, required); err != nil {
		return nil, dfs.Errorf(dfs.Internal, "chunk %s cannot be decoded: %w", s.sources[index].ID, err)
	}
	return shards[index], nil
}

// description reads the stripe description at the end of a parity chunk (see parity.go), and returns the block
// checksums of the data chunks from it.
func (s *Session) description(ctx context.Context, index int) ([][]dfs.Checksum, error) {
	// The description begins at s.span. Reads begin at a block, so round that down.
	at := s.span / dfs.BlockSize * dfs.BlockSize
	end := s.sources[index].Size
	buffer := s.buffer(index, end-at)
	if err := s.sources[index].read(ctx, at, buffer); err != nil {
		return nil, err
	}
	return parseDescription(s.stripe, index, buffer[s.span-at:end-at])
}

// Blocks returns the checksums of the blocks of each data chunk: from a parity chunk, or else from
// the data chunks themselves.
func (s *Session) Blocks(ctx context.Context) ([][]dfs.Checksum, error) {
	if s.blocks != nil {
		return s.blocks, nil
	}
	data := s.stripe.Data
	var parityErr error
	for _, index := range s.cheapest(data, len(s.sources), 0) {
		s.blocks, parityErr = s.description(ctx, index)
		if s.blocks != nil {
			return s.blocks, nil
		}
	}
	// Any read of a chunk brings all its block checksums, so read the first block of each data chunk.
	firstBlocks := make([][]byte, data)
	if err := s.readAll(ctx, upTo(data), 0, dfs.BlockSize, firstBlocks); err != nil {
		return nil, cmp.Or(parityErr, err)
	}
	s.blocks = s.blocksRead()
	return s.blocks, nil
}

// blocksRead returns the block checksums that came with the data chunks. Each data chunk must have been read from.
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

// Read returns a prefix of the range [from, end) of a shard: at least one byte, and at most a window. The range must
// lie within the shard, and in a parity chunk before the description. The bytes come from a holder or are decoded,
// and are valid until the next call. The bytes of a data chunk are verified.
func (s *Session) Read(ctx context.Context, index int, from, end int64) ([]byte, error) {
	// Only whole blocks can be verified. So read the blocks around the range, and cut the range out of them.
	at := from / dfs.BlockSize * dfs.BlockSize
	shardEnd := min(s.span, s.sources[index].Size) // without the description of a parity chunk
	size := min(window, roundUp(end)-at, shardEnd-at)
	cutRange := func(data []byte) []byte { return data[from-at : min(size, end-at)] }
	buffer := s.buffer(index, size)
	if err := s.sources[index].read(ctx, at, buffer); err == nil {
		return cutRange(buffer), nil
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
	return cutRange(data), nil
}

// create begins to store a shard here, on another disk than its partner: the stripe's other shard on this node.
func (s *Session) create(index int) (*chunkstore.Writer, error) {
	shard := s.stripe.Shards[index]
	return s.node.Store.CreateApart(shard.ID, shard.Partner, shard.Size, s.Reserve)
}

// Reconstruct reads or decodes a shard, and stores it on this node. It does nothing if the node already holds the
// shard with the size and the checksum that the namespace knows.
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
	end := min(want.Size, s.span) // the description of a parity chunk is added below
	for at := int64(0); at < end; {
		data, err := s.Read(ctx, index, at, end)
		if err != nil {
			return err
		}
		if _, err := writer.Write(data); err != nil {
			s.buffers[index] = nil // keep the buffer out of the pool: a disk that hangs may still read from it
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
	// Another shard of the stripe may have come to this node since the command was given. Have the store check that
	// the two do not share a disk.
	const doubtful = false // the store goes on reporting its pairs as checked
	s.node.Store.SweepChunk(want.ID, doubtful)
	return nil
}
