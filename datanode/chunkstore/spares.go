package chunkstore

import (
	"context"
	"path/filepath"
	"regexp"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A spare is a second copy of a chunk on this node, which is not in the catalog. Spares arise when a disk returns
// whose chunks were repaired onto other disks meanwhile, and when a crash interrupts a drain or a compaction.
//
// To settle a spare is to verify one of the two copies, and then delete the other. That may take hours for a whole
// disk, so it is done in the background, as the first part of compaction. The list of spares is not saved: a start
// finds the remaining ones again.

// settleTimeSlice is how long one volume settles spares before the next volume gets its turn.
const settleTimeSlice = 10 * time.Second

// oldQuarantined matches the names that releases up to 0.8.0 gave to files in quarantine, where they
// also put spares.
var oldQuarantined = regexp.MustCompile(`^([0-9a-f]{16})-[0-9]+-[0-9]+$`)

// spareState is what a volume has yet to settle. It is guarded by volume.compacting, or belongs to
// whoever loads the volume.
type spareState struct {
	spares      []chunkCopy
	quarantined []string // names that match oldQuarantined
	listed      bool     // the quarantine has been read
}

func (s *spareState) settled() bool { return s.listed && len(s.spares)+len(s.quarantined) == 0 }

func (v *volume) addSpare(spare chunkCopy) {
	v.spare.spares = append(v.spare.spares, spare)
	v.hasSpares.Store(true)
}

// compact frees space on a volume: it settles the spares, and then compacts the segments. Compaction must wait
// until all spares are settled, because it discards every record that is not held.
func (set *volumeSet) compact(ctx context.Context, v *volume) {
	if !set.settleSpares(ctx, v) {
		return
	}
	v.compacting.Lock()
	defer v.compacting.Unlock()
	v.segments.Compact(ctx)
}

// settleSpares works for settleTimeSlice at most, and tells whether all are settled.
func (set *volumeSet) settleSpares(ctx context.Context, v *volume) bool {
	v.compacting.Lock()
	defer v.compacting.Unlock()
	began := time.Now()
	for !v.spare.settled() {
		// A draining disk is settled even if it is read-only or has failed: it must not leave with the only good copy.
		usable := v.Steady() == nil || (v.Draining() && v.Responds())
		if !usable || ctx.Err() != nil || time.Since(began) > settleTimeSlice {
			return false
		}
		if err := set.settleNext(v); err != nil {
			v.Log.Warn("the second copies of chunks are deleted later", "error", err)
			return false
		}
	}
	v.spare = spareState{listed: true} // frees the memory of the lists
	v.hasSpares.Store(false)
	return true
}

// settleNext takes one step: it settles a spare, or else a file in quarantine, or else lists the quarantine. After
// an error, the next call repeats the step.
func (set *volumeSet) settleNext(v *volume) error {
	state := &v.spare
	switch {
	case len(state.spares) > 0:
		if err := set.settleSpare(state.spares[0]); err != nil {
			return err
		}
		state.spares = state.spares[1:]
	case len(state.quarantined) > 0:
		if err := set.settleQuarantined(v, state.quarantined[0]); err != nil {
			return err
		}
		state.quarantined = state.quarantined[1:]
	default:
		names, err := v.listOldQuarantine()
		if err != nil {
			return err
		}
		state.quarantined = names
		state.listed = true
	}
	return nil
}

// settleSpare keeps either a spare or the held copy of its chunk. If the chunk is not held any more, the spare
// becomes the held copy, and the NameNodes decide whether it is still needed.
func (set *volumeSet) settleSpare(spare chunkCopy) error {
	release, err := set.chunks.claim(spare.id)
	if err != nil {
		return err
	}
	defer release()
	return set.settleClaimed(spare)
}

// settleClaimed is settleSpare for a caller who has claimed the chunk. It is the only place that
// chooses between two copies for good.
func (set *volumeSet) settleClaimed(spare chunkCopy) error {
	held, isHeld, err := set.heldCopy(spare.id)
	if err != nil {
		return err
	}
	bothAreFiles := isHeld && !held.Packed() && !spare.Packed()
	if bothAreFiles && held.Volume == spare.Volume {
		return nil // they have the same path: a writer has replaced the spare's file with the held one
	}
	copies := []chunkCopy{spare}
	if isHeld {
		preferred, other := set.rank(held, spare)
		copies = []chunkCopy{preferred, other}
	}
	intact, err := set.firstIntact(copies)
	if err != nil {
		return err
	}
	if intact < 0 { // no copy is intact; a held copy stays until a reader or the scrubber reports it
		set.quarantineCopy(spare, "it is damaged")
		return nil
	}
	kept := copies[intact]
	if kept == spare {
		if err := set.chunks.add(spare.id, spare.Entry, set.disks()[spare.Volume]); err != nil {
			return err
		}
		if !isShortRecord(spare.Entry) { // it may be a shard on the disk of its partner
			set.requestSweep(sweep{chunks: []dfs.ChunkID{spare.id}, doubtful: true})
		}
	}
	keptIn := set.volumes()[kept.Volume].Dir
	for i, other := range copies {
		switch {
		case i == intact: // the copy that stays
		case i < intact: // firstIntact has found it damaged
			set.quarantineCopy(other, "it is damaged, and the copy in "+keptIn+" is not")
		case other.Info(other.id) != kept.Info(kept.id):
			set.quarantineCopy(other, "it differs from the copy in "+keptIn)
		default:
			set.deleteCopy(other) // an equal copy is simply deleted
		}
	}
	return nil
}

// firstIntact reads copies until one is good, and returns its index, or -1.
func (set *volumeSet) firstIntact(copies []chunkCopy) (int, error) {
	for i, c := range copies {
		if !set.volumes()[c.Volume].Reads() {
			return -1, disk.Unanswered(c.id)
		}
		bad, err := set.isDamaged(c)
		if err != nil {
			return i, err
		}
		if !bad {
			return i, nil
		}
	}
	return -1, nil
}

// heldCopy returns the copy of a chunk that is in the catalog, if there is one.
func (set *volumeSet) heldCopy(id dfs.ChunkID) (held chunkCopy, isHeld bool, err error) {
	e, err := set.chunks.entry(id)
	if dfs.CodeOf(err) == dfs.NotFound {
		return chunkCopy{}, false, nil
	}
	if err != nil {
		return chunkCopy{}, false, err
	}
	return chunkCopy{id, e}, true, nil
}

func (v *volume) listOldQuarantine() ([]string, error) {
	var names []string
	err := v.Within(disk.LoadTimeout, "list the quarantine", func() error {
		entries, _ := disk.ReadDir(v.files.QuarantineDir()) // an operator may have removed it
		for _, entry := range entries {
			if oldQuarantined.MatchString(entry.Name()) {
				names = append(names, entry.Name())
			}
		}
		return nil
	})
	if err != nil {
		return nil, err // the task may still be running
	}
	return names, nil
}

// settleQuarantined takes a file that an earlier release has put into quarantine, and settles it like a spare. The
// file stays in quarantine if it is damaged, if it differs from the held copy, or if the held copy has its path.
func (set *volumeSet) settleQuarantined(v *volume, name string) error {
	path := filepath.Join(v.files.QuarantineDir(), name)
	var info Info
	err := v.NewReading("read a quarantined chunk").Run(disk.LoadTimeout, func(t *disk.Task) (err error) {
		info, err = v.files.VerifyFile(path, t.Moved)
		return err
	}, nil)
	if err != nil {
		return onlyIfShortage(v.Dir, err) // after any other error, the file stays in quarantine
	}
	if idInName := oldQuarantined.FindStringSubmatch(name)[1]; info.ID.String() != idInName {
		return nil
	}
	release, err := set.chunks.claim(info.ID)
	if err != nil {
		return err
	}
	defer release()
	held, isHeld, err := set.heldCopy(info.ID)
	if err != nil {
		return err
	}
	if isHeld {
		differs := held.Info(held.id) != info
		pathIsTaken := held.Volume == v.Index && !held.Packed()
		if differs || pathIsTaken {
			return nil
		}
	}
	err = v.runIfResponding("take a chunk out of quarantine", func() error {
		if err := v.Place(path, v.files.Path(info.ID)); err != nil {
			return err
		}
		return v.SyncDir(v.files.ShardOf(info.ID))
	})
	if err != nil {
		v.Log.Warn("an intact chunk in quarantine is not used until the next start", "path", path, "error", err)
		return nil
	}
	return set.settleClaimed(chunkCopy{info.ID, set.chunks.fileEntry(info, v.Disk)})
}
