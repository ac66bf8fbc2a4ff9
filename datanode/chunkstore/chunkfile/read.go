package chunkfile

import (
	"errors"
	"io"
	"os"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Open opens the file of a chunk and reads its footer. If only the footer fails, it returns the open file with
// the error, and the caller must close it. It fails like the disk, with a Damage, or with ErrNewer.
func (c *Files) Open(id dfs.ChunkID) (*os.File, Footer, error) {
	f, err := c.disk.Open(c.Path(id))
	if err != nil {
		return nil, Footer{}, err
	}
	foot, err := c.readFooter(f)
	return f, foot, err
}

// readFooter reads and checks the footer. It fails like decodeFooter, or with
// the error of the disk.
func (c *Files) readFooter(f *os.File) (Footer, error) {
	stat, err := f.Stat()
	if err != nil {
		return Footer{}, err
	}
	tail := make([]byte, min(stat.Size(), maxFooterSize))
	switch err := c.disk.ReadAt(f, tail, stat.Size()-int64(len(tail))); {
	case errors.Is(err, io.EOF):
		return Footer{}, disk.Damage("the file has become shorter")
	case err != nil:
		return Footer{}, err
	}
	return decodeFooter(tail, stat.Size())
}

// Verify reads the whole file of a chunk and checks its checksums. It fails like Open and Check.
func (c *Files) Verify(id dfs.ChunkID, progress func()) error {
	_, err := c.VerifyFile(c.Path(id), progress)
	return err
}

// VerifyFile is Verify for a chunk file at any path. It returns what the footer says.
func (c *Files) VerifyFile(path string, progress func()) (Info, error) {
	f, err := c.disk.Open(path)
	if err != nil {
		return Info{}, err
	}
	defer f.Close() // only read from
	foot, err := c.readFooter(f)
	if err != nil {
		return Info{}, err
	}
	return foot.Info, c.Check(f, 0, foot, progress)
}

// Check reads all data of a chunk, which begins at start in a file, and compares it with its footer. It calls
// progress after each block. It fails with a disk.Damage, or with the error of the disk.
func (c *Files) Check(f *os.File, start int64, foot Footer, progress func()) error {
	buffer := make([]byte, min(foot.Size, dfs.BlockSize))
	ahead := c.disk.NewReadAhead(f, start, foot.Size)
	for i, want := range foot.Blocks {
		offset := int64(i) * dfs.BlockSize
		block := buffer[:min(dfs.BlockSize, foot.Size-offset)]
		ahead.Before(start+offset, int64(len(block)))
		switch err := c.disk.ReadAt(f, block, start+offset); {
		case errors.Is(err, io.EOF):
			return disk.Damage("the file has become shorter")
		case err != nil:
			return err
		case dfs.ChecksumOf(block) != want:
			return disk.Damagef("the block at byte %d is not what was written", offset)
		}
		progress()
	}
	if !foot.AddsUp() {
		return disk.Damage("the checksum of the whole is wrong")
	}
	return nil
}
