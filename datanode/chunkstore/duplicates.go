package chunkstore

import (
	"context"
	"iter"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/segment"
)

// settleDuplicates leaves each chunk in one place, and returns the inventory of
// them all. A directory that was out of service may come back with chunks that were
// copied to another meanwhile, and a segment that was being compacted has some
// that are in another already. The first volume keeps the chunk, and the newest
// record on it, unless they differ: then the one does that is good, and the others
// go into quarantine. An equal copy becomes a spare (spares.go), except for what a drain or
// compacting has left: see settleCopy.
func (set *volumeSet) settleDuplicates(ctx context.Context, contents []volumeContent) (*inventory.Inventory, error) {
	var lists [][]found
	for i := range contents {
		lists = append(lists, contents[i].packed, contents[i].files)
	}
	kept := new(inventory.Inventory)
	var keeper found
	held := false
	for next := range merged(lists) {
		err := ctx.Err()
		switch {
		case err != nil:
		case !held:
			keeper, held = next, true
		case next.id != keeper.id:
			kept.Load(keeper.id, keeper.Entry)
			keeper = next
		default:
			keeper, held, err = set.settleDuplicate(contents, keeper, next)
		}
		if err != nil {
			return nil, err
		}
	}
	if held {
		kept.Load(keeper.id, keeper.Entry)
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

// settleDuplicate returns which of two is to be kept, if one is: not when both
// are damaged.
func (set *volumeSet) settleDuplicate(contents []volumeContent, first, second found) (keeper found, held bool, err error) {
	good, spare := first, second
	if first.Info(first.id) != second.Info(second.id) {
		damagedFirst, err := set.damaged(first)
		if err != nil {
			return found{}, false, err
		}
		damagedSecond, err := set.damaged(second)
		if err != nil {
			return found{}, false, err
		}
		if damagedFirst {
			good, spare = second, first
		}
		if damagedFirst && damagedSecond {
			content := &contents[first.Volume]
			content.lost = append(content.lost, first.id)
			set.drop(first, "it is damaged, and so is another that is here")
			set.drop(second, "it is damaged, and so is another that is here")
			return found{}, false, nil
		}
		set.drop(spare, "it differs from the copy in "+set.volumes()[good.Volume].Dir)
		return good, true, nil
	}
	from, to := set.volumes()[first.Volume], set.volumes()[second.Volume]
	if from.Draining() && !to.Draining() {
		good, spare = second, first
	}
	if from.Draining() != to.Draining() || first.Packed() && second.Packed() && from == to {
		keeper, err = set.settleCopy(good, spare)
		return keeper, true, err
	}
	to.spare.spares = append(to.spare.spares, spare)
	return good, true, nil
}

// settleCopy ends a move that was interrupted, and returns the copy that is kept. It deletes the
// original only after it has read the new copy.
func (set *volumeSet) settleCopy(moved, original found) (keeper found, err error) {
	intact := func(f found) (bool, error) {
		if !set.volumes()[f.Volume].Reads() { // one wait for a disk that hangs is enough
			return false, nil
		}
		damaged, err := set.damaged(f)
		return !damaged, err
	}
	good, err := intact(moved)
	if err != nil {
		return found{}, err
	}
	if good {
		set.dropCopy(original)
		return moved, nil
	}
	good, err = intact(original)
	if err != nil {
		return found{}, err
	}
	if good {
		set.drop(moved, "it cannot be read, and the copy that it was made from can")
		return original, nil
	}
	set.drop(original, "it cannot be read, and neither can the copy that was made from it")
	return moved, nil // a reader or the scrubber tells whether it is lost
}

// dropCopy deletes a copy that is not held, after the held one was found good.
func (set *volumeSet) dropCopy(f found) {
	v := set.volumes()[f.Volume]
	err := v.settling("delete a second copy", func() error { return v.throwAway(f.id, f.Entry, 0) })
	if err == nil {
		return
	}
	if f.Packed() {
		v.segments.Count(f.Segment, -segment.RecordSize(int64(f.Size)), 0) // nobody needs it all the same
	}
	v.Log.Debug("a second copy of a chunk stays", "chunk", f.id, "error", err)
}

// drop moves a chunk away, or leaves it alone when that is not possible: it is
// not in the index then, and the next start finds it again.
func (set *volumeSet) drop(f found, why string) {
	v := set.volumes()[f.Volume]
	v.Log.Warn("one of several files of a chunk goes into quarantine", "chunk", f.id, "why", why)
	err := v.settling("put a chunk into quarantine", func() error { return v.moveAway(f.id, f.Entry) })
	if err != nil {
		v.Log.Error("it could not be put there and stays where it is", "chunk", f.id, "error", err)
	}
}

// settling does something to a chunk that is not held. A disk that does not
// answer costs the start its patience once: what is not done stays as it is.
func (v *volume) settling(what string, do func() error) error {
	if !v.Answers() {
		return &disk.NoAnswer{What: what}
	}
	return v.Within(disk.LoadTimeout, what, do)
}

// damaged reads a chunk wholly. One that the disk does not let be read is no
// better than a damaged one here: there is another.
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

// shortage is err if that is of the process, not of the file.
func shortage(dir string, err error) error {
	if disk.IsShortage(err) {
		return disk.Unreadable(dir, err)
	}
	return nil
}
