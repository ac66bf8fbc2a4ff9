package chunkstore

import (
	"encoding/json"
	"fmt"
	"iter"
	"path/filepath"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ScrubDir is one data directory, for a scrubber that paces each disk by itself.
type ScrubDir struct{ v *volume }

// ScrubDirs returns the data directories, in the order in which they were added. Those that
// were removed stay in the list, out of service.
func (set *volumeSet) ScrubDirs() []ScrubDir {
	volumes := set.volumes()
	dirs := make([]ScrubDir, len(volumes))
	for i, v := range volumes {
		dirs[i] = ScrubDir{v}
	}
	return dirs
}

// Path is the directory as it was configured.
func (d ScrubDir) Path() string { return d.v.Dir }

// Kind is that of the directory's disk.
func (d ScrubDir) Kind() disk.Kind { return d.v.Kind() }

// Serves tells whether the directory is in service.
func (d ScrubDir) Serves() bool { return d.v.Serves() }

// Requests counts the reads and writes of chunks in the directory, without those of Verify.
func (d ScrubDir) Requests() uint64 { return d.v.requests.Load() }

// Chunks lists the chunks of the directory with an ID above after, in order. It holds no
// lock while it yields, so a chunk may be gone by then.
func (d ScrubDir) Chunks(after dfs.ChunkID) iter.Seq[Info] {
	return func(yield func(Info) bool) {
		for chunk := range d.v.chunks.chunksOn(d.v.Index, after) {
			if !yield(chunk.Info(chunk.id)) {
				return
			}
		}
	}
}

// Load returns the position that was saved in the directory, or the zero one. It fails with
// Corrupt when the file makes no sense.
func (d ScrubDir) Load() (ScrubState, error) {
	var state ScrubState
	err := d.v.Within(disk.HangTimeout, "read "+scrubFile, func() (err error) {
		state, err = d.v.loadScrub()
		return err
	})
	if err != nil {
		return ScrubState{}, err // the task may still be running
	}
	return state, nil
}

// Save replaces the saved position durably. It fails with Internal.
func (d ScrubDir) Save(state ScrubState) error {
	content, err := json.MarshalIndent(scrubDocument{Format: scrubFormat, ScrubState: state}, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the state of the scrubber: %w", err)
	}
	if !d.v.Responds() {
		return dfs.Errorf(dfs.Internal, "%s in %s cannot be written: the disk does not respond", scrubFile, d.v.Dir)
	}
	err = d.v.Within(disk.HangTimeout, "write "+scrubFile, func() error {
		return d.v.WriteFile(filepath.Join(d.v.Dir, scrubFile), append(content, '\n'))
	})
	if err != nil {
		return dfs.Errorf(dfs.Internal, "%s in %s could not be written: %w", scrubFile, d.v.Dir, disk.Cause(err))
	}
	return nil
}
