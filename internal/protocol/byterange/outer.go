package byterange

import (
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Outer is the checksums of the bytes of a chunk that lie before a range, and after it.
type Outer struct{ Before, After dfs.Checksum }

// String returns the value of protocol.HeaderOuterChecksums.
func (o Outer) String() string { return o.Before.String() + "," + o.After.String() }

func parseOuter(text string) (Outer, error) {
	first, second, _ := strings.Cut(text, ",")
	before, errBefore := dfs.ParseChecksum(first)
	after, errAfter := dfs.ParseChecksum(second)
	if errBefore != nil || errAfter != nil {
		return Outer{}, dfs.Errorf(dfs.Corrupt, "%.40q are not the two checksums around a range", text)
	}
	return Outer{before, after}, nil
}

// Outer computes the checksums of the bytes before and after the range. For the blocks that lie wholly outside the
// range, it combines their stored checksums, which are in blocks. If the range begins or ends inside a block, it gets
// that block from readBlock, and sums the bytes outside the range. It does not use the stored checksum of such a
// block, so a reader notices damage anywhere in it.
func (p Range) Outer(blocks []dfs.Checksum, readBlock func(index int) ([]byte, error)) (Outer, error) {
	wide := p.Blocks()
	around := outerOfBlocks(blocks, wide)
	first, last := int(p.From/dfs.BlockSize), int((p.To-1)/dfs.BlockSize)
	var block []byte
	var err error
	if p.From > wide.From { // the range begins inside a block
		if block, err = readBlock(first); err != nil {
			return Outer{}, err
		}
		around.Before = around.Before.Update(block[:p.From-wide.From])
	}
	if p.To < wide.To { // the range ends inside a block
		if block == nil || last != first { // else that block was read above
			if block, err = readBlock(last); err != nil {
				return Outer{}, err
			}
		}
		restOfBlock := dfs.ChecksumOf(block[p.To%dfs.BlockSize:])
		around.After = dfs.Combine(restOfBlock, around.After, p.Size-wide.To)
	}
	return around, nil
}

// outerOfBlocks is Outer for a range of whole blocks.
func outerOfBlocks(blocks []dfs.Checksum, p Range) (around Outer) {
	for i, sum := range blocks {
		start := int64(i) * dfs.BlockSize
		length := min(dfs.BlockSize, p.Size-start)
		if start < p.From {
			around.Before = dfs.Combine(around.Before, sum, length)
		} else if start >= p.To {
			around.After = dfs.Combine(around.After, sum, length)
		}
	}
	return around
}
