package chunkstore

import (
	"errors"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
)

// The inventory here is the file of that name in a data directory. It lists the chunk files, so that a start
// need not open each of them (chunkfile/inventory.go).

// inventoryEvery is after how many new files a volume's inventory is replaced. A start after a
// crash opens that many at most, which takes a hard disk about a minute.
var inventoryEvery int64 = 16384 // less in tests

// anyUnlistedFile makes refreshInventory replace an inventory that lacks even one chunk file.
const anyUnlistedFile = 1

// refreshInventory replaces the inventory in the background if it lacks at least so many files.
func (v *volume) refreshInventory(lacking int64) {
	if v.files.Unlisted() < lacking || v.chunks.Ready() != nil || !v.Serves() {
		return
	}
	if !v.refreshing.CompareAndSwap(false, true) {
		return
	}
	v.inBackground("write the inventory", func() error {
		defer v.refreshing.Store(false)
		return v.saveInventory()
	})
}

// dropInventoryIfFailed makes the next start examine all files of a disk that has failed.
func (v *volume) dropInventoryIfFailed() {
	if v.Failure() != nil && v.Serves() {
		v.inBackground("remove the inventory", v.saveInventory) // which removes it, since the disk has failed
	}
}

// saveInventory writes the inventory file. If the disk has failed, it removes the file instead.
func (v *volume) saveInventory() error {
	v.listing.Lock()
	defer v.listing.Unlock()
	if v.Failure() != nil {
		return v.files.DropInventory()
	}
	return v.files.SaveInventory(v.chunks.filesOn(v.Index))
}

// saveInventories writes the inventory of each volume at a graceful stop.
func (set *volumeSet) saveInventories() {
	results := set.onEach("write the inventory", (*volume).saveInventory)
	if err := errors.Join(results...); err != nil {
		set.log.Warn("an inventory could not be written, so the next start takes longer", "error", err)
	}
}

// inBackground begins a task for which only Close waits.
func (v *volume) inBackground(what string, do func() error) {
	v.NewTask(what).Begin(func(*disk.Task) error {
		if err := do(); err != nil {
			v.Log.Warn("a background task has failed", "task", what, "error", err)
		}
		return nil
	}, nil)
}
