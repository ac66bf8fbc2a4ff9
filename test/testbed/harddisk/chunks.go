//go:build linux

package harddisk

import (
	"errors"
	"os"
	"slices"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// PlantChunks fills a data directory that nobody has open with valid chunks of the usual size. Only
// their footers are written, so reading their data, which is zeros, costs the disk nothing.
func (d *Disk) PlantChunks(dataDir string, ids []dfs.ChunkID) {
	d.t.Helper()
	const size = dfs.DefaultChunkSize
	files := chunkfile.New(disk.New(disk.Config{Dir: dataDir, Logger: hclog.NewNullLogger()}))
	footer := chunkfile.Footer{
		Size: size, CRC32C: dfs.ChecksumOf(make([]byte, size)),
		Blocks: slices.Repeat([]dfs.Checksum{dfs.ChecksumOf(make([]byte, dfs.BlockSize))}, size/dfs.BlockSize),
	}
	for _, id := range ids {
		footer.ID = id
		f, err := os.Create(files.Path(id))
		d.must(err)
		d.must(unix.Fallocate(int(f.Fd()), 0, 0, chunkfile.SizeOf(size)))
		_, err = f.WriteAt(footer.Encode(), size)
		d.must(errors.Join(err, f.Close()))
	}
}
