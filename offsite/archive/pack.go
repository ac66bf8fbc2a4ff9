package archive

import (
	"context"
	"crypto/sha256"
	"io"
	"math/bits"
	"sync"
)

// Frame is a compressed blob, one zstd frame, that lies in no pack yet.
type Frame struct {
	blob Blob
	data []byte
}

// Compress reads size bytes from r and makes a frame of them. The argument from is their offset in the chunk.
func Compress(chunk Chunk, from int64, r io.Reader, size int) (Frame, error) {
	data := takeBuffer(size)
	if _, err := io.ReadFull(r, data); err != nil {
		return Frame{}, err
	}
	defer returnBuffer(data)
	output := takeBuffer(encoder().MaxEncodedSize(size)) // Pack.Add returns it to the pool
	frame := encoder().EncodeAll(data, output[:0])
	blob := Blob{From: from, Bytes: int64(size), SHA256: sha256.Sum256(data), Length: int64(len(frame))}
	blob.SetSource(chunk)
	return Frame{blob, frame}, nil
}

// Holds reads b.Bytes bytes from r, and tells whether they have the SHA-256 of the blob.
func (b *Blob) Holds(r io.Reader) (bool, error) {
	data := takeBuffer(int(b.Bytes))
	if _, err := io.ReadFull(r, data); err != nil {
		return false, err
	}
	defer returnBuffer(data)
	return sha256.Sum256(data) == b.SHA256, nil
}

// buffers has a pool for each size class, so that a small file holds no large buffer. The class of a buffer is the
// bit length of its capacity.
var buffers [bits.UintSize]sync.Pool // of *[]byte

func takeBuffer(size int) []byte {
	class := bits.Len(uint(size))
	if b, ok := buffers[class].Get().(*[]byte); ok && cap(*b) >= size {
		return (*b)[:size]
	}
	return make([]byte, size)
}

func returnBuffer(b []byte) { buffers[bits.Len(uint(cap(b)))].Put(&b) }

// Pack is a pack that is being filled in memory, by one goroutine at a time.
type Pack struct {
	builder *builder
	blobs   []Blob
}

// NewPack returns an empty pack with space for about capacity bytes.
func (a *Archive) NewPack(capacity int) (*Pack, error) {
	b, err := a.newBuilder(capacity)
	return &Pack{builder: b}, err
}

// Add appends a frame, which must not be used again.
func (p *Pack) Add(f Frame) error {
	defer returnBuffer(f.data)
	f.blob.Offset = p.builder.size
	p.blobs = append(p.blobs, f.blob)
	return p.builder.write(f.data)
}

// Size returns the bytes of the pack so far, before encryption.
func (p *Pack) Size() int64 { return p.builder.size }

// Len is the number of its frames.
func (p *Pack) Len() int { return len(p.blobs) }

// PutPack stores a pack, and returns its blobs in the order in which they were added.
func (a *Archive) PutPack(ctx context.Context, p *Pack) ([]Blob, error) {
	o, sum, err := a.put(ctx, Packs, "", p.builder)
	if err != nil {
		return nil, err
	}
	for i := range p.blobs {
		p.blobs[i].Pack, p.blobs[i].PackSize = sum, o.Size
	}
	return p.blobs, nil
}

// Check reads a whole object, and checks it against its name. For a pack it also decodes the given
// blobs and checks their hashes.
func (a *Archive) Check(ctx context.Context, o Object, blobs []Blob) error {
	content, err := a.read(ctx, o)
	if err != nil {
		return err
	}
	for i := range blobs {
		frame := cut(content, blobs[i].Offset, blobs[i].Length)
		if _, err := blobs[i].decode(frame); err != nil {
			return err
		}
	}
	return nil
}

// cut returns the part of a range that lies within data.
func cut(data []byte, offset, length int64) []byte {
	size := int64(len(data))
	return data[min(offset, size):min(offset+length, size)]
}

// decode decompresses the frame of the blob, and checks the size and the hash of the result.
func (b *Blob) decode(frame []byte) ([]byte, error) {
	data, err := blobDecoder().DecodeAll(frame, make([]byte, 0, b.Bytes))
	if err != nil || int64(len(data)) != b.Bytes || sha256.Sum256(data) != b.SHA256 {
		return nil, damaged(Object{Dir: Packs, Name: b.Pack.String()}, "the data at byte %d does not have its SHA-256", b.Offset)
	}
	return data, nil
}
