package chunkstore

import (
	"context"
	"path/filepath"
	"regexp"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A spare is a second copy of a chunk on this node, which is not in the catalog. A disk that returns
// has one for each chunk that was repaired onto another disk meanwhile, and a crash leaves some of a
// drain or a compaction. One copy is deleted after the other has been read and found good. That may take
// hours for a whole disk, so it is done in the background, as the first part of compaction. A start finds
// the remaining spares again.

// sparesSpell is how long one volume settles spares before the next volume does. To settle a spare is to
// decide which of the two copies stays, and to delete the other.
const sparesSpell = 10 * time.Second

// oldQuarantined matches the names that releases up to 0.8.0 gave to files in quarantine, where they
// also put spares.
var oldQuarantined = regexp.MustCompile(`^([0-9a-f]{16})-[0-9]+-[0-9]+$`)

// spareState is what a volume has yet to settle. It is guarded by volume.compacting, or belongs to
// whoever loads the volume.
type spareState struct {
	spares      []found
	quarantined []string // names that match oldQuarantined
	listed      bool     // the quarantine has been read
}

func (s *spareState) settled() bool { return s.listed && len(s.spares)+len(s.quarantined) == 0 }

func (v *volume) addSpare(spare found) {
	v.spare.spares = append(v.spare.spares, spare)
	v.hasSpares.Store(true)
}

// compact gives back space on a volume. Segments wait for the spares, because their compaction
// discards every record that is not held.
func (set *volumeSet) compact(ctx context.Context, v *volume) {
	if !set.settleSpares(ctx, v) {
		return
	}
	v.compacting.Lock()
	defer v.compacting.Unlock()
	v.segments.Compact(ctx)
}

// settleSpares works for sparesSpell at most, and tells whether all are settled.
func (set *volumeSet) settleSpares(ctx context.Context, v *volume) bool {
	v.compacting.Lock()
	defer v.compacting.Unlock()
	for began := time.Now(); !v.spare.settled(); {
		usable := v.Steady() == nil || v.Draining() && v.Responds() // a read-only disk must not leave with a copy that is needed
		if ctx.Err() != nil || !usable || time.Since(began) > sparesSpell {
			return false
		}
		if err := set.settleNext(v); err != nil {
			v.Log.Warn("the second copies of chunks are deleted later", "error", err)
			return false
		}
	}
	v.spare = spareState{listed: true} // the lists may have been long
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
func (set *volumeSet) settleSpare(spare found) error {
	release, err := set.chunks.claim(spare.id)
	if err != nil {
		return err
	}
	defer release()
	return set.settleClaimed(spare)
}

// settleClaimed is settleSpare for a caller who has claimed the chunk. It is the only place that
// chooses between two copies for good.
func (set *volumeSet) settleClaimed(spare found) error {
	held, isHeld, err := set.heldCopy(spare.id)
	if err != nil {
		return err
	}
	if isHeld && held.Volume == spare.Volume && !held.Packed() && !spare.Packed() {
		return nil // a writer has replaced the file
	}
	copies := []found{spare}
	if isHeld {
		preferred, other := set.rank(held, spare)
		copies = []found{preferred, other}
	}
	intact, err := set.firstIntact(copies)
	if err != nil {
		return err
	}
	if intact < 0 { // a reader or the scrubber reports the held copy
		set.drop(spare, "it is damaged") // into quarantine
		return nil
	}
	kept := copies[intact]
	if kept == spare {
		if err := set.chunks.add(spare.id, spare.Entry, set.disks()[spare.Volume]); err != nil {
			return err
		}
		if !isShortRecord(spare.Entry) { // it may lie beside its partner
			set.requestSweep(sweep{chunks: []dfs.ChunkID{spare.id}, doubtful: true})
		}
	}
	keptIn := set.volumes()[kept.Volume].Dir
	for i, other := range copies {
		switch {
		case i == intact: // the copy that stays
		case i < intact: // firstIntact has found it damaged
			set.drop(other, "it is damaged, and the copy in "+keptIn+" is not")
		case other.Info(other.id) != kept.Info(kept.id):
			set.drop(other, "it differs from the copy in "+keptIn)
		default:
			set.dropCopy(other) // an equal copy is simply deleted
		}
	}
	return nil
}

// firstIntact reads copies until one is good, and returns its index, or -1.
func (set *volumeSet) firstIntact(copies []found) (int, error) {
	for i, f := range copies {
		if !set.volumes()[f.Volume].Reads() {
			return -1, disk.Unanswered(f.id)
		}
		if damaged, err := set.damaged(f); err != nil || !damaged {
			return i, err
		}
	}
	return -1, nil
}

// heldCopy returns the copy of a chunk that is in the catalog, if there is one.
func (set *volumeSet) heldCopy(id dfs.ChunkID) (held found, isHeld bool, err error) {
	e, err := set.chunks.entry(id)
	if dfs.CodeOf(err) == dfs.NotFound {
		return found{}, false, nil
	}
	return found{id, e}, err == nil, err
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

// settleQuarantined turns a file that an earlier release has put into quarantine into a spare. One
// that is damaged, differs from the held copy, or lies beside the held file, stays there.
func (set *volumeSet) settleQuarantined(v *volume, name string) error {
	path := filepath.Join(v.files.QuarantineDir(), name)
	var info Info
	err := v.NewReading("read a quarantined chunk").Run(disk.LoadTimeout, func(t *disk.Task) (err error) {
		info, err = v.files.VerifyFile(path, t.Moved)
		return err
	}, nil)
	if err != nil || info.ID.String() != oldQuarantined.FindStringSubmatch(name)[1] {
		return shortage(v.Dir, err)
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
	pathIsTaken := held.Volume == v.Index && !held.Packed()
	if isHeld && (held.Info(held.id) != info || pathIsTaken) {
		return nil
	}
	err = v.settling("take a chunk out of quarantine", func() error {
		if err := v.Place(path, v.files.Path(info.ID)); err != nil {
			return err
		}
		return v.SyncDir(v.files.ShardOf(info.ID))
	})
	if err != nil {
		v.Log.Warn("an intact chunk in quarantine is not used until the next start", "path", path, "error", err)
		return nil
	}
	return set.settleClaimed(found{info.ID, set.chunks.fileEntry(info, v.Disk)})
}
