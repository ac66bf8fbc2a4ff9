package compressed

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	magic       = "DFZ1"
	entrySize   = 8 // of the table: a length and a checksum
	trailerSize = 4 + len(magic)

	// After giveUpAfter frames in a row that did not compress, only every retryEvery-th is tried.
	giveUpAfter = 2
	retryEvery  = 8
)

// The shared zstd encoder and decoder start no goroutines, and are safe for concurrent use.
var (
	sharedEncoder = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false), zstd.WithWindowSize(dfs.BlockSize),
			zstd.WithAllLitEntropyCompression(true)) // or text without repeats, like hex and base64, stays as it is
	})
	sharedDecoder = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(dfs.BlockSize), zstd.WithDecodeAllCapLimit(true))
	})
)

// Compress returns the compressed chunk for content, or nil if that would save less than a tenth.
func Compress(content []byte) []byte {
	encoder, err := sharedEncoder()
	if err != nil { // only bad options could cause it, and storing the chunk uncompressed is always correct
		return nil
	}
	var frames [][]byte
	size := trailerSize                                             // of the compressed chunk
	misses := 0                                                     // the blocks in a row that are stored uncompressed
	scratch := make([]byte, 0, min(len(content), dfs.BlockSize)+64) // with room for zstd's own headers
	for block := range slices.Chunk(content, dfs.BlockSize) {
		shrinks := false // by more than an eighth
		if misses < giveUpAfter || misses%retryEvery == 0 {
			scratch = encoder.EncodeAll(block, scratch[:0])
			shrinks = len(scratch) < len(block)-len(block)/8
		}
		frame := block
		if shrinks {
			frame = slices.Clone(scratch)
			misses = 0
		} else {
			misses++
		}
		frames = append(frames, frame)
		size += len(frame) + entrySize
	}
	if size >= len(content)-len(content)/10 {
		return nil
	}
	chunk := make([]byte, 0, size)
	for _, frame := range frames {
		chunk = append(chunk, frame...)
	}
	for block := range slices.Chunk(content, dfs.BlockSize) { // the table; frames[0] is the frame of this block
		chunk = binary.LittleEndian.AppendUint32(chunk, uint32(len(frames[0])))
		chunk = binary.LittleEndian.AppendUint32(chunk, uint32(dfs.ChecksumOf(block)))
		frames = frames[1:]
	}
	chunk = binary.LittleEndian.AppendUint32(chunk, uint32(len(content)))
	return append(chunk, magic...)
}

// Memory is how many bytes a Reader needs at most, whatever the chunk claims: a frame, a block, and three times
// the longest table, for the table itself and the lists made from it.
const Memory = 2*dfs.BlockSize + 3*entrySize*dfs.MaxChunkSize/dfs.BlockSize

// Reader gives the content of a compressed chunk. It is not safe for concurrent use.
type Reader struct {
	Length   int64          // of the content
	Checksum dfs.Checksum   // of the content, as the table has it
	Blocks   []dfs.Checksum // the checksum of each block of the content, as the table has it

	source       io.ReaderAt
	starts       []int64 // the offset of each frame in the chunk, and then the end of the last frame
	frame, block []byte  // buffers that are reused
}

// NewReader reads the table of a chunk of size bytes. Errors: Corrupt, and those of source.
func NewReader(source io.ReaderAt, size int64) (*Reader, error) {
	if size < int64(trailerSize) {
		return nil, malformed("it has only %d bytes", size)
	}
	trailer := make([]byte, trailerSize)
	if err := readAt(source, trailer, size-int64(trailerSize)); err != nil {
		return nil, err
	}
	r := &Reader{source: source, Length: int64(binary.LittleEndian.Uint32(trailer)), starts: []int64{0}}
	count := (r.Length + dfs.BlockSize - 1) / dfs.BlockSize // frames, rounded up
	tableAt := size - int64(trailerSize) - count*entrySize
	switch {
	case string(trailer[4:]) != magic:
		return nil, malformed("it does not end in %s", magic)
	case r.Length <= size || r.Length > dfs.MaxChunkSize || tableAt < 0: // a compressed chunk is always shorter than its content
		return nil, malformed("its %d bytes cannot hold the %d that it claims", size, r.Length)
	}
	table := make([]byte, count*entrySize)
	if err := readAt(source, table, tableAt); err != nil {
		return nil, err
	}
	for i := range int(count) {
		entry := table[i*entrySize:]
		length := int64(binary.LittleEndian.Uint32(entry))
		sum := dfs.Checksum(binary.LittleEndian.Uint32(entry[4:]))
		if length < 1 || length > r.blockLength(i) {
			return nil, malformed("frame %d claims %d bytes", i, length)
		}
		r.starts = append(r.starts, r.starts[i]+length)
		r.Blocks = append(r.Blocks, sum)
		r.Checksum = dfs.Combine(r.Checksum, sum, r.blockLength(i))
	}
	if r.starts[count] != tableAt {
		return nil, malformed("its frames have %d bytes, and its table says %d", tableAt, r.starts[count])
	}
	return r, nil
}

func (r *Reader) blockLength(i int) int64 {
	return min(dfs.BlockSize, r.Length-int64(i)*dfs.BlockSize)
}

// Block returns the verified content of frame i, in memory that the next call uses again.
func (r *Reader) Block(i int) ([]byte, error) {
	if r.block == nil {
		r.block = make([]byte, r.blockLength(0))
	}
	block := r.block[:r.blockLength(i)]
	return block, r.decode(i, block)
}

// Fill puts the whole verified content into a buffer of its length.
func (r *Reader) Fill(content []byte) error {
	if int64(len(content)) != r.Length {
		return malformed("it holds %d bytes, not %d", r.Length, len(content))
	}
	for i := range r.Blocks {
		if err := r.decode(i, content[i*dfs.BlockSize:][:r.blockLength(i)]); err != nil {
			return err
		}
	}
	return nil
}

// decode reads frame i, and puts its verified content into block, which has the length of that content.
func (r *Reader) decode(i int, block []byte) error {
	frame := block // a frame that is not compressed is read straight into block
	length := int(r.starts[i+1] - r.starts[i])
	isCompressed := length < len(block)
	if isCompressed {
		r.frame = slices.Grow(r.frame[:0], length)[:length]
		frame = r.frame
	}
	if err := readAt(r.source, frame, r.starts[i]); err != nil {
		return err
	}
	if isCompressed {
		decoder, err := sharedDecoder()
		if err != nil {
			return dfs.Errorf(dfs.Internal, "there is no zstd decoder: %w", err)
		}
		decoded, err := decoder.DecodeAll(frame, block[:0:len(block)])
		if err != nil {
			return malformed("frame %d: %v", i, err)
		}
		if len(decoded) != len(block) {
			return malformed("frame %d holds %d bytes, not %d", i, len(decoded), len(block))
		}
		if &decoded[0] != &block[0] { // the decoder has used another buffer
			copy(block, decoded)
		}
	}
	if sum := dfs.ChecksumOf(block); sum != r.Blocks[i] {
		return malformed("frame %d has the checksum %s, not %s", i, sum, r.Blocks[i])
	}
	return nil
}

// readAt fills p. It ignores the io.EOF that an io.ReaderAt may return together with the last bytes.
func readAt(source io.ReaderAt, p []byte, offset int64) error {
	if n, err := source.ReadAt(p, offset); n < len(p) {
		return err
	}
	return nil
}

func malformed(format string, args ...any) error {
	return dfs.Errorf(dfs.Corrupt, "the compressed chunk is damaged: %s", fmt.Sprintf(format, args...))
}
