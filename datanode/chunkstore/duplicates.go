package chunkstore

import (
	"context"
	"iter"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
)

// inventoryOf merges what loading has found into an inventory with one entry per chunk. Further copies of a
// chunk become spares (spares.go). It reads no chunk: settleSpare decides later which copy stays.
func (set *volumeSet) inventoryOf(ctx context.Context, contents []volumeContent) (*inventory.Inventory, error) {
	var lists [][]found
	for i := range contents {
		lists = append(lists, contents[i].packed, contents[i].files)
	}
	kept := new(inventory.Inventory)
	var best found
	haveBest := false // best is set
	for next := range merged(lists) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if haveBest && next.id == best.id {
			var spare found
			best, spare = set.rank(best, next)
			set.volumes()[spare.Volume].addSpare(spare)
			continue
		}
		if haveBest {
			kept.Load(best.id, best.Entry)
		}
		best = next
		haveBest = true
	}
	if haveBest {
		kept.Load(best.id, best.Entry)
	}
	return kept, nil
}

// merged yields the chunks of sorted lists in order. It does not change them: early
// lookups still search them.
func merged(lists [][]found) iter.Seq[found] {
	return func(yield func(found) bool) {
		for {
			least := -1
			for i, list := range lists {
				if len(list) > 0 && (least < 0 || list[0].compare(lists[least][0]) < 0) {
					least = i
				}
			}
			if least < 0 || !yield(lists[least][0]) {
				return
			}
			lists[least] = lists[least][1:]
		}
	}
}

// rank orders two copies of a chunk by which should stay if both are intact. It prefers a working disk, then a
// disk that is not draining, then the emptier disk. If the copies differ in content, it prefers first.
func (set *volumeSet) rank(first, second found) (preferred, other found) {
	a, b := set.volumes()[first.Volume], set.volumes()[second.Volume]
	onA, onB := a.Status(), b.Status()
	var swap bool
	switch {
	case first.Info(first.id) != second.Info(second.id): // different content: keep the order
	case (onA.Failure == nil) != (onB.Failure == nil):
		swap = onB.Failure == nil
	case a.Draining() != b.Draining():
		swap = a.Draining()
	case a != b && !sameFileSystem(onA, onB):
		swap = onB.Free > onA.Free
	}
	if swap {
		return second, first
	}
	return first, second
}

func sameFileSystem(a, b disk.Status) bool { return a.FileSystem != "" && a.FileSystem == b.FileSystem }

// dropCopy deletes a copy that is not held, after the held one was found good.
func (set *volumeSet) dropCopy(f found) {
	v := set.volumes()[f.Volume]
	err := v.settling("delete a second copy", func() error { return v.throwAway(f.id, f.Entry, 0) }) // 0: no trash
	if err == nil {
		return
	}
	if f.Packed() {
		v.segments.Count(f.Segment, -segment.RecordSize(int64(f.Size)), 0) // nobody needs it all the same
	}
	v.Log.Debug("a second copy of a chunk stays", "chunk", f.id, "error", err)
}

// drop moves a copy that is not held into quarantine. If that fails, the copy stays outside the catalog, and
// the next start finds it again.
func (set *volumeSet) drop(f found, why string) {
	v := set.volumes()[f.Volume]
	v.Log.Warn("one of several files of a chunk goes into quarantine", "chunk", f.id, "why", why)
	err := v.settling("put a chunk into quarantine", func() error { return v.moveAway(f.id, f.Entry) })
	if err != nil {
		v.Log.Error("it could not be put there and stays where it is", "chunk", f.id, "error", err)
	}
}

// settling runs a disk operation on a copy that is not held. It fails at once if the disk does not respond, so
// a disk that hangs costs one timeout, and not one for each chunk.
func (v *volume) settling(what string, do func() error) error {
	if !v.Responds() {
		return &disk.NoResponse{What: what}
	}
	return v.Within(disk.LoadTimeout, what, do)
}

// damaged reads a whole copy and tells whether it is bad. An unreadable copy counts as damaged, because there
// is another copy. It fails only when the process lacks file descriptors or memory.
func (set *volumeSet) damaged(which found) (bool, error) {
	v := set.volumes()[which.Volume]
	err := v.NewReading("read a chunk").Run(disk.LoadTimeout, func(t *disk.Task) error {
		if which.Packed() {
			_, err := v.segments.ReadData(which.Record(which.id), which.Segment)
			return err
		}
		return v.files.Verify(which.id, t.Moved)
	}, nil)
	return err != nil, shortage(v.Dir, err)
}

// shortage returns an error if err is a lack of file descriptors or memory, and nil for any other error.
func shortage(dir string, err error) error {
	if disk.IsShortage(err) {
		return disk.Unreadable(dir, err)
	}
	return nil
}
