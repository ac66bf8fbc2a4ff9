package chunkstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A scrub reads all chunks again to find damage. This file saves its position in scrub.json, so that a pass
// continues after a restart.

const (
	scrubFile    = "scrub.json"
	scrubFormat  = 1
	maxScrubSize = 4 << 10 // bytes
)

// ScrubState is the position of a scrub. The zero state means that no scrub has begun in the directory.
type ScrubState struct {
	Started time.Time   `json:"started"`        // when the latest pass began
	After   dfs.ChunkID `json:"after,omitzero"` // the last chunk that was read; 0 at the beginning
	Done    bool        `json:"done"`           // the pass has come to its end
	Chunks  int64       `json:"chunks"`         // read in the pass so far
	Bytes   int64       `json:"bytes"`          // read in the pass so far
	Damaged int64       `json:"damaged"`        // how many of these chunks were damaged
}

type scrubDocument struct {
	Format int `json:"format"` // 1
	ScrubState
}

// LoadScrub returns the most advanced state that any directory has saved. It fails, with Corrupt for a damaged file,
// only if no directory has a usable state; then only the position is lost. For the position of a single directory,
// see ScrubDirs.
func (set *volumeSet) LoadScrub() (ScrubState, error) {
	var newest ScrubState
	var failure error
	for _, v := range set.volumes() {
		if !v.Responds() {
			continue
		}
		state, err := ScrubDir{v}.Load()
		if err != nil {
			failure = err
			continue
		}
		if state.isLaterThan(newest) {
			newest = state
		}
	}
	if newest != (ScrubState{}) {
		return newest, nil
	}
	return ScrubState{}, failure
}

// isLaterThan tells whether s belongs to a later pass than other, or is further along in the same pass.
func (s ScrubState) isLaterThan(other ScrubState) bool {
	if !s.Started.Equal(other.Started) {
		return s.Started.After(other.Started)
	}
	if s.Done != other.Done {
		return s.Done
	}
	return s.After > other.After
}

func (v *volume) loadScrub() (ScrubState, error) {
	f, err := disk.OpenRegular(filepath.Join(v.Dir, scrubFile), os.O_RDONLY)
	if disk.IsDamage(err) {
		return ScrubState{}, dfs.Errorf(dfs.Corrupt, "%s in %s cannot be used (%w); it is reset", scrubFile, v.Dir, err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return ScrubState{}, nil
	}
	if err != nil {
		return ScrubState{}, disk.Unreadable(v.Dir, err)
	}
	defer f.Close() // only read from
	content, err := io.ReadAll(io.LimitReader(f, maxScrubSize))
	if err != nil {
		return ScrubState{}, disk.Unreadable(v.Dir, err)
	}
	state, err := decodeScrub(content)
	if err != nil {
		return ScrubState{}, dfs.Errorf(dfs.Corrupt, "%s in %s is damaged (%w); it is reset", scrubFile, v.Dir, err)
	}
	return state, nil
}

func decodeScrub(content []byte) (ScrubState, error) {
	var document scrubDocument
	if err := json.Unmarshal(content, &document); err != nil {
		return ScrubState{}, err
	}
	state := document.ScrubState
	switch {
	case document.Format != scrubFormat:
		return ScrubState{}, fmt.Errorf("format %d is not known", document.Format)
	case state.Chunks < 0 || state.Bytes < 0 || state.Damaged < 0:
		return ScrubState{}, errors.New("a count is negative")
	}
	return state, nil
}

// SaveScrub replaces the saved state durably, in the first directory that
// takes it. It fails with Internal when none does.
func (set *volumeSet) SaveScrub(state ScrubState) error {
	failure := dfs.Errorf(dfs.Internal, "%s cannot be written: no data directory is in service", scrubFile)
	for _, v := range set.volumes() {
		if !v.Responds() {
			continue
		}
		failure = ScrubDir{v}.Save(state)
		if failure == nil {
			return nil
		}
	}
	return failure
}
