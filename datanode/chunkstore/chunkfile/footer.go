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
	t := tail[len(tail)-trailerSize:]
	size := binary.LittleEndian.Uint64(t[24:]) // t: magic 0, format 8, ID 16, size 24, checksums 32 and 36
	switch {
	case string(t[:8]) != magic:
		return Footer{}, disk.Damage("there is no footer at the end")
	case !bytes.Equal(t[8:16], formatFields()):
		return Footer{}, classifyFormat(tail, length)
	case size < 1 || size > dfs.MaxChunkSize:
		return Footer{}, disk.Damagef("a data size of %d bytes is not possible", size)
	case SizeOf(int64(size)) != length:
		return Footer{}, disk.Damagef("the file has %d bytes instead of %d", length, SizeOf(int64(size)))
	}
	f := Footer{
		ID:     dfs.ChunkID(binary.LittleEndian.Uint64(t[16:])),
		Size:   int64(size),
		CRC32C: dfs.Checksum(binary.LittleEndian.Uint32(t[32:]))}
	if need := footerSize(f.Size); need > int64(len(tail)) {
		return Footer{}, errors.New("the footer was not read wholly") // the caller's fault; never of a file
	}
	all := tail[int64(len(tail))-footerSize(f.Size):]
	if uint32(dfs.ChecksumOf(all[:len(all)-checksumSize])) != binary.LittleEndian.Uint32(t[36:]) {
		return Footer{}, disk.Damage("the footer's checksum is wrong")
	}
	if f.ID == 0 {
		return Footer{}, disk.Damage("the footer has no chunk ID")
	}
	f.Blocks = make([]dfs.Checksum, blockCount(f.Size))
	for i := range f.Blocks {
		f.Blocks[i] = dfs.Checksum(binary.LittleEndian.Uint32(all[i*checksumSize:]))
	}
	return f, nil
}

// formatFields are the fields that tell how to read the others.
func formatFields() []byte {
	b := binary.LittleEndian.AppendUint32(nil, formatVersion)
	return binary.LittleEndian.AppendUint32(b, dfs.BlockSize)
}

// classifyFormat decides whether unknown format fields mean a newer format or damage. It puts this version's
// fields in their place: if the footer is then valid, it was written in this format and the fields are damaged.
func classifyFormat(tail []byte, length int64) error {
	fields := tail[len(tail)-trailerSize+8:][:8]
	restored := bytes.Clone(tail)
	copy(restored[len(tail)-trailerSize+8:], formatFields())
	version, size := binary.LittleEndian.Uint32(fields), binary.LittleEndian.Uint32(fields[4:])
	if _, err := decodeFooter(restored, length); err == nil {
		return disk.Damagef("the footer says format version %d and block size %d, which is not what was written", version, size)
	}
	return disk.ErrNewer
}
