package archive

import (
	"context"
	"crypto/sha256"
	"io"
	"math/bits"
	"sync"
)

// Frame is a blob that lies in no pack yet.
type Frame struct {
	blob Blob
	data []byte
}

// Compress reads size bytes from r and makes a frame of them. They are the bytes of the chunk from the offset
// from on.
func Compress(chunk Chunk, from int64, r io.Reader, size int) (Frame, error) {
	data := takeBuffer(size)
	if _, err := io.ReadFull(r, data); err != nil {
		return Frame{}, err
	}
	defer returnBuffer(data)
	frame := encoder().EncodeAll(data, takeBuffer(encoder().MaxEncodedSize(size))[:0])
	blob := Blob{From: from, Bytes: int64(size), SHA256: sha256.Sum256(data), Length: int64(len(frame))}
	blob.SetSource(chunk)
	return Frame{blob, frame}, nil
}

// Holds tells whether the blob has the bytes that r gives.
func (b *Blob) Holds(r io.Reader) (bool, error) {
	data := takeBuffer(int(b.Bytes))
	if _, err := io.ReadFull(r, data); err != nil {
		return false, err
	}
	defer returnBuffer(data)
	return sha256.Sum256(data) == b.SHA256, nil
}

// buffers has a pool for each bit length of a capacity, so that a small file holds no large buffer.
var buffers [bits.UintSize]sync.Pool // of *[]byte

func takeBuffer(size int) []byte {
	if b, ok := buffers[bits.Len(uint(size))].Get().(*[]byte); ok && cap(*b) >= size {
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

// NewPack returns an empty pack with space for about so many bytes.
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

// Check reads a whole object, and checks it against its name. For a pack it also checks blobs.
func (a *Archive) Check(ctx context.Context, o Object, blobs []Blob) error {
	content, err := a.read(ctx, o)
	for i := 0; i < len(blobs) && err == nil; i++ {
		_, err = blobs[i].decode(cut(content, blobs[i].Offset, blobs[i].Length))
	}
	return err
}

// cut returns the part of a range that lies within data.
func cut(data []byte, offset, length int64) []byte {
	size := int64(len(data))
	return data[min(offset, size):min(offset+length, size)]
}

func (b *Blob) decode(frame []byte) ([]byte, error) {
	data, err := blobDecoder().DecodeAll(frame, make([]byte, 0, b.Bytes))
	if err != nil || int64(len(data)) != b.Bytes || sha256.Sum256(data) != b.SHA256 {
		return nil, damaged(Object{Dir: Packs, Name: b.Pack.String()}, "the data at byte %d does not have its SHA-256", b.Offset)
	}
	return data, nil
}
