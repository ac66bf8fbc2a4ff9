package chunkfile

import (
	"path/filepath"
	"strings"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxRemains bounds the files of one chunk that Remains reads.
const maxRemains = 4

// Remnant is a range of a file of a chunk that may be damaged.
type Remnant struct {
	Data   []byte         // zeros where the file cannot be read
	Blocks []dfs.Checksum // of the whole chunk; nil if the footer is damaged
}

// Remains reads a range from the file of a chunk and from its files in quarantine. It skips files
// whose footer has another checksum.
func (c *Files) Remains(id dfs.ChunkID, checksum dfs.Checksum, offset, length int64) (found []Remnant) {
	add := func(path string) {
		f, err := c.disk.Open(path)
		if err != nil {
			return
		}
		defer f.Close() // only read from
		foot, err := c.readFooter(f)
		if err == nil && foot.CRC32C != checksum {
			return
		}
		data := make([]byte, length)
		for at := int64(0); at < length; at += dfs.BlockSize {
			// Read block by block, so that a bad sector spoils only one. The block's checksum reveals the failure.
			_ = c.disk.ReadAt(f, data[at:min(at+dfs.BlockSize, length)], offset+at)
		}
		found = append(found, Remnant{data, foot.Blocks})
	}
	add(c.Path(id))
	entries, _ := disk.ReadDir(c.QuarantineDir()) // an operator may have removed it
	for _, entry := range entries {
		if len(found) < maxRemains && strings.HasPrefix(entry.Name(), id.String()+"-") {
			add(filepath.Join(c.QuarantineDir(), entry.Name()))
		}
	}
	return found
}
