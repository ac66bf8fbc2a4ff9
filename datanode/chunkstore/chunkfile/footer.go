package chunkfile

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	magic         = "DFSCHUNK"
	formatVersion = 1
	checksumSize  = 4
	trailerSize   = 40 // the fixed fields after the block checksums; doc.go has their offsets
	maxBlocks     = dfs.MaxChunkSize / dfs.BlockSize
	maxFooterSize = maxBlocks*checksumSize + trailerSize
)

// The offsets of the fields within the trailer, which begins with the magic.
const (
	versionAt   = 8
	blockSizeAt = 12
	idAt        = 16
	dataSizeAt  = 24
	dataCRCAt   = 32
	footerCRCAt = 36
)

// Info describes a chunk.
type Info struct {
	ID     dfs.ChunkID
	Size   int64 // bytes of data
	CRC32C dfs.Checksum
}

// Footer is what a chunk file says about its data; doc.go has the layout.
type Footer struct {
	Info
	Blocks []dfs.Checksum // of each block of the data
}

func blockCount(size int64) int64 { return (size + dfs.BlockSize - 1) / dfs.BlockSize }

func footerSize(size int64) int64 { return blockCount(size)*checksumSize + trailerSize }

// SizeOf is how long the file of a chunk with so many bytes of data is.
func SizeOf(size int64) int64 { return size + footerSize(size) }

// AddsUp tells whether the checksums of the blocks combine to that of the data.
func (f Footer) AddsUp() bool {
	var whole dfs.Checksum
	for i, sum := range f.Blocks {
		whole = dfs.Combine(whole, sum, min(dfs.BlockSize, f.Size-int64(i)*dfs.BlockSize))
	}
	return whole == f.CRC32C
}

// Encode returns the footer as it stands in a file.
func (f Footer) Encode() []byte {
	b := make([]byte, 0, footerSize(f.Size))
	for _, sum := range f.Blocks {
		b = binary.LittleEndian.AppendUint32(b, uint32(sum))
	}
	b = append(b, magic...)
	b = binary.LittleEndian.AppendUint32(b, formatVersion)
	b = binary.LittleEndian.AppendUint32(b, dfs.BlockSize)
	b = binary.LittleEndian.AppendUint64(b, uint64(f.ID))
	b = binary.LittleEndian.AppendUint64(b, uint64(f.Size))
	b = binary.LittleEndian.AppendUint32(b, uint32(f.CRC32C))
	return binary.LittleEndian.AppendUint32(b, uint32(dfs.ChecksumOf(b)))
}

// decodeFooter reads the footer of a file of the given length from its last
// bytes: maxFooterSize of them, or the whole file when it is shorter. It fails
// with a disk.Damage, or with disk.ErrNewer.
func decodeFooter(tail []byte, length int64) (Footer, error) {
	if len(tail) < trailerSize {
		return Footer{}, disk.Damagef("the file has only %d bytes", length)
	}
	trailer := tail[len(tail)-trailerSize:]
	size := binary.LittleEndian.Uint64(trailer[dataSizeAt:])
	switch {
	case string(trailer[:versionAt]) != magic:
		return Footer{}, disk.Damage("there is no footer at the end")
	case !bytes.Equal(trailer[versionAt:idAt], formatFields()):
		return Footer{}, classifyFormat(tail, length)
	case size < 1 || size > dfs.MaxChunkSize:
		return Footer{}, disk.Damagef("a data size of %d bytes is not possible", size)
	case SizeOf(int64(size)) != length:
		return Footer{}, disk.Damagef("the file has %d bytes instead of %d", length, SizeOf(int64(size)))
	}
	f := Footer{
		ID:     dfs.ChunkID(binary.LittleEndian.Uint64(trailer[idAt:])),
		Size:   int64(size),
		CRC32C: dfs.Checksum(binary.LittleEndian.Uint32(trailer[dataCRCAt:])),
	}
	footerStart := int64(len(tail)) - footerSize(f.Size)
	if footerStart < 0 { // the caller has passed too short a tail; no file can cause this
		return Footer{}, errors.New("the footer was not read wholly")
	}
	covered := tail[footerStart : len(tail)-checksumSize] // the footer without its own checksum
	if uint32(dfs.ChecksumOf(covered)) != binary.LittleEndian.Uint32(trailer[footerCRCAt:]) {
		return Footer{}, disk.Damage("the footer's checksum is wrong")
	}
	if f.ID == 0 {
		return Footer{}, disk.Damage("the footer has no chunk ID")
	}
	f.Blocks = make([]dfs.Checksum, blockCount(f.Size))
	for i := range f.Blocks {
		f.Blocks[i] = dfs.Checksum(binary.LittleEndian.Uint32(covered[i*checksumSize:]))
	}
	return f, nil
}

// formatFields returns the encoded format version and block size, which determine how the rest of a footer is read.
func formatFields() []byte {
	b := binary.LittleEndian.AppendUint32(nil, formatVersion)
	return binary.LittleEndian.AppendUint32(b, dfs.BlockSize)
}

// classifyFormat decides whether unknown format fields mean a newer format or damage. It puts this version's
// fields in their place: if the footer is then valid, it was written in this format and the fields are damaged.
func classifyFormat(tail []byte, length int64) error {
	trailerStart := len(tail) - trailerSize
	restored := bytes.Clone(tail)
	copy(restored[trailerStart+versionAt:], formatFields())
	if _, err := decodeFooter(restored, length); err == nil {
		version := binary.LittleEndian.Uint32(tail[trailerStart+versionAt:])
		size := binary.LittleEndian.Uint32(tail[trailerStart+blockSizeAt:])
		return disk.Damagef("the footer says format version %d and block size %d, which is not what was written", version, size)
	}
	return disk.ErrNewer
}
