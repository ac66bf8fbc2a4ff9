package chunkfile

import (
	"bytes"
	"encoding/binary"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The inventory is a file that lists the ID, size and checksum of each chunk file, so that a start need not
// open them all. It is only a cache: Load still lists the directories, and examines the files that the
// inventory lacks. The file has a head, the entries in the order of their IDs, and a CRC-32C of both.

const (
	inventoryMagic = "DFSINV\x00\x01"
	inventoryHead  = 16 // bytes: the magic and the incarnation
	inventoryEntry = 16 // bytes: ID (8), size (4), CRC-32C (4)

	// MinInventory is the fewest files for which an inventory is written. Fewer files are examined in a moment,
	// which also finds those that were damaged meanwhile.
	MinInventory = 1000
	maxInventory = 1 << 25 // files; 128 TiB of usual chunks
)

// InventoryPath is where the list of the files lies.
func (c *Files) InventoryPath() string { return filepath.Join(c.disk.Dir, "inventory") }

// SaveInventory writes the inventory of the held files, which must come in the order of their IDs. With fewer than
// MinInventory files, it removes the inventory instead. After an error of the disk, the old inventory stays.
func (c *Files) SaveInventory(held iter.Seq[Info]) error {
	c.unlisted.Store(0) // even if saving fails, so that a full disk is not tried again after each new file
	data := binary.LittleEndian.AppendUint64([]byte(inventoryMagic), c.Incarnation)
	for info := range held {
		data = binary.LittleEndian.AppendUint64(data, uint64(info.ID))
		data = binary.LittleEndian.AppendUint32(data, uint32(info.Size))
		data = binary.LittleEndian.AppendUint32(data, uint32(info.CRC32C))
	}
	switch count := (len(data) - inventoryHead) / inventoryEntry; {
	case count < MinInventory:
		return c.DropInventory()
	case count > maxInventory: // too large; an older inventory is still valid
		return nil
	}
	data = binary.LittleEndian.AppendUint32(data, uint32(dfs.ChecksumOf(data)))
	return c.disk.WriteFile(c.InventoryPath(), data)
}

// DropInventory removes the inventory durably, so that the next Load examines every file.
func (c *Files) DropInventory() error {
	if _, err := os.Lstat(c.InventoryPath()); disk.IsMissing(err) {
		return nil
	}
	if err := c.disk.Remove(c.InventoryPath()); err != nil {
		return err
	}
	return c.disk.SyncDir(c.disk.Dir)
}

// Unlisted counts the files that were written or examined since the inventory was saved.
func (c *Files) Unlisted() int64 { return c.unlisted.Load() }

// loadInventory returns the entries of the inventory by shard, each list sorted by ID. It returns no entries
// if the inventory is missing, unreadable or invalid.
func (c *Files) loadInventory() (known [ShardCount][]Info) {
	if _, err := os.Lstat(c.InventoryPath()); disk.IsMissing(err) {
		return known
	}
	data, err := c.readInventory()
	if err == nil {
		known, err = decodeInventory(data, c.Incarnation-1)
	}
	if err != nil {
		c.disk.Log.Warn("the inventory is not used, so all chunk files are examined", "why", err)
		return [ShardCount][]Info{}
	}
	return known
}

func (c *Files) readInventory() ([]byte, error) {
	f, err := c.disk.Open(c.InventoryPath())
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	stat, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if stat.Size() > inventoryHead+maxInventory*inventoryEntry+checksumSize {
		return nil, disk.Damage("it exceeds the maximum size")
	}
	data := make([]byte, stat.Size())
	return data, c.disk.ReadWhole(f, data, 0)
}

// decodeInventory parses an inventory that was written by lastIncarnation, the previous start, or by an earlier one.
// Chunks never change, so its age does not matter.
func decodeInventory(data []byte, lastIncarnation uint64) (known [ShardCount][]Info, err error) {
	little := binary.LittleEndian
	end := len(data) - checksumSize // of the entries
	validLength := end >= inventoryHead && (end-inventoryHead)%inventoryEntry == 0
	switch {
	case !validLength || !bytes.HasPrefix(data, []byte(inventoryMagic)):
		return known, disk.Damage("it is not an inventory that this version can read")
	case uint32(dfs.ChecksumOf(data[:end])) != little.Uint32(data[end:]):
		return known, disk.Damage("its checksum is wrong")
	case little.Uint64(data[len(inventoryMagic):]) > lastIncarnation:
		return known, disk.Damage("it is newer than the directory")
	}
	entries := slices.Chunk(data[inventoryHead:end], inventoryEntry)
	// Count the entries first, so that each list is allocated once: there may be millions.
	var counts [ShardCount]int
	for entry := range entries {
		id := dfs.ChunkID(little.Uint64(entry))
		counts[shardOf(id)]++
	}
	for shard, count := range counts {
		known[shard] = make([]Info, 0, count)
	}
	var last dfs.ChunkID
	for entry := range entries {
		info := Info{
			ID:     dfs.ChunkID(little.Uint64(entry)),
			Size:   int64(little.Uint32(entry[8:])),
			CRC32C: dfs.Checksum(little.Uint32(entry[12:])),
		}
		if info.ID <= last || info.Size < 1 || info.Size > dfs.MaxChunkSize {
			return known, disk.Damagef("what it says of chunk %s is not possible", info.ID)
		}
		last = info.ID
		shard := shardOf(info.ID)
		known[shard] = append(known[shard], info)
	}
	return known, nil
}
