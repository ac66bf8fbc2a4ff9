package chunkfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ShardCount is how many directories ("shards") the chunk files are spread over.
const ShardCount = 256

// Files manages the chunks of one data directory that have files of their own. It also moves
// their files into the trash or into quarantine.
type Files struct {
	// Incarnation counts the starts of the DataNode, and keeps new file names apart from those of
	// earlier starts. It must be set before any file is loaded, written or removed.
	Incarnation uint64

	disk    *disk.Disk
	nameSeq atomic.Uint64         // numbers the generated file names, to keep them unique
	shards  [ShardCount]syncGroup // lets the writers in one directory share an fsync

	unlisted     atomic.Int64 // see Unlisted
	loadedShards atomic.Int64 // see LoadedPercent
}

// New returns the chunk files on a disk. It does no I/O.
func New(d *disk.Disk) *Files { return &Files{disk: d} }

// Dir is the directory above the shards.
func (c *Files) Dir() string { return filepath.Join(c.disk.Dir, "chunks") }

// TempDir is where files are written before they get their place.
func (c *Files) TempDir() string { return filepath.Join(c.disk.Dir, disk.TempDir) }

// QuarantineDir is where damaged chunks are kept for people.
func (c *Files) QuarantineDir() string { return filepath.Join(c.disk.Dir, "quarantine") }

// Shards are the directories that have the files.
func (c *Files) Shards() []string {
	dirs := make([]string, ShardCount)
	for shard := range dirs {
		dirs[shard] = c.shardDir(shard)
	}
	return dirs
}

func (c *Files) shardDir(shard int) string {
	return filepath.Join(c.Dir(), fmt.Sprintf("%02x", shard))
}

func shardOf(id dfs.ChunkID) int { return int(id & (ShardCount - 1)) }

// ShardOf is the directory of the file of a chunk.
func (c *Files) ShardOf(id dfs.ChunkID) string { return c.shardDir(shardOf(id)) }

// Path is where the file of a chunk is.
func (c *Files) Path(id dfs.ChunkID) string {
	return filepath.Join(c.ShardOf(id), id.String())
}

// newName returns a unique name for a chunk's file in the trash, in quarantine or in the temporary directory.
func (c *Files) newName(id dfs.ChunkID) string {
	return fmt.Sprintf("%s-%d-%d", id, c.Incarnation, c.nameSeq.Add(1))
}

// quarantineName returns a unique name for a damaged file in quarantine. The suffix distinguishes it
// from the intact duplicates that releases up to 0.8.0 have put there.
func (c *Files) quarantineName(id dfs.ChunkID) string { return c.newName(id) + ".bad" }

// EmptyTemp removes what an earlier process was writing.
func (c *Files) EmptyTemp() error {
	entries, err := disk.ReadDir(c.TempDir())
	if err != nil {
		return disk.Unreadable(c.disk.Dir, err)
	}
	for _, e := range entries {
		path := filepath.Join(c.TempDir(), e.Name())
		if e.IsDir() {
			c.disk.Log.Warn("this is not a temporary chunk and is left alone", "path", path)
			continue
		}
		if err := c.disk.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return disk.Unreadable(c.disk.Dir, err)
		}
	}
	return nil
}

// ThrowAway moves the file of a chunk with size bytes of data into the trash. If that fails, or keep is 0, the file
// is removed for good.
func (c *Files) ThrowAway(id dfs.ChunkID, size int64, keep time.Duration) error {
	if keep > 0 {
		name := c.newName(id)
		err := c.putAside(id, c.disk.TrashDir(), name)
		if err == nil {
			c.disk.AddTrash(name, SizeOf(size))
			return nil
		}
		if errors.Is(err, fs.ErrNotExist) {
			return err
		}
		c.disk.Log.Warn("a chunk cannot be moved into the trash and is removed at once", "chunk", id, "error", err)
	}
	return c.disk.Remove(c.Path(id))
}

// Quarantine moves the file of a chunk, if there is one, to where people find it.
func (c *Files) Quarantine(id dfs.ChunkID) error {
	return disk.QuarantineError(id, c.putAside(id, c.QuarantineDir(), c.quarantineName(id)))
}

// QuarantineData writes a chunk file with the given data into quarantine. It is for a damaged
// chunk that has no file of its own.
func (c *Files) QuarantineData(foot Footer, data []byte) error {
	return c.writeFile(filepath.Join(c.QuarantineDir(), c.quarantineName(foot.ID)), foot, data)
}

// Restore writes a chunk file for a chunk that has none. The caller must fsync the directory ShardOf(foot.ID)
// to make it durable.
func (c *Files) Restore(foot Footer, data []byte) error {
	temp := filepath.Join(c.TempDir(), c.newName(foot.ID))
	if err := c.writeFile(temp, foot, data); err != nil {
		return err
	}
	return c.disk.Replace(temp, c.Path(foot.ID))
}

// writeFile writes the file of a chunk, and makes it durable, but not its name.
func (c *Files) writeFile(path string, foot Footer, data []byte) error {
	f, err := c.disk.MakeFile(path)
	if err != nil {
		return err
	}
	err = c.disk.Write(f, append(data, foot.Encode()...))
	if err == nil {
		err = c.disk.SyncFile(f)
	}
	err = errors.Join(err, f.Close())
	if err != nil {
		_ = c.disk.Remove(path) // the first error is the one to report
	}
	return err
}

// putAside moves the file of a chunk into a directory, which is made anew if
// somebody has removed it. It fails with fs.ErrNotExist when there is no file.
func (c *Files) putAside(id dfs.ChunkID, dir, name string) error {
	from, to := c.Path(id), filepath.Join(dir, name)
	err := c.disk.Replace(from, to)
	if !disk.IsMissing(err) {
		return err
	}
	// Either the file or the target directory is missing.
	if _, statErr := os.Lstat(from); statErr != nil {
		return err
	}
	mkdirErr := c.disk.Mkdir(dir)
	// A failed Mkdir does no harm if the directory exists now: a concurrent call may have made it.
	if _, statErr := os.Stat(dir); mkdirErr != nil && statErr != nil {
		return mkdirErr
	}
	return c.disk.Replace(from, to)
}
