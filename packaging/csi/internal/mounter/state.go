//go:build linux

package mounter

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// Each staged volume has a directory in the state directory, with these in it.
const (
	volumePrefix = "volume-"
	recordFile   = "mount.json"
	spoolDir     = "spool"
)

// record is what the next mounter needs to mount a volume again. It is stored, and that mounter may be of a later
// release.
type record struct {
	Request
	Boot    string   `json:"boot"`              // the boot ID of the machine when it was staged
	Device  uint64   `json:"device,omitempty"`  // the device number of the latest mount; 0 after leaveStaging
	Targets []string `json:"targets,omitempty"` // the targets that show a dead mount, and are yet to be covered
	Fenced  bool     `json:"fenced,omitempty"`  // see mounts.ErrFenced; it is mounted again only for new pods
}

// newVolume returns the volume of a record. Its directory is named by a hash of the staging path.
func (m *mounter) newVolume(r record) *volume {
	sum := sha256.Sum256([]byte(r.Staging))
	dir := filepath.Join(m.StateDir, fmt.Sprintf("%s%x", volumePrefix, sum[:16]))
	return &volume{record: r, dir: dir, program: m.Program, log: m.Log.With("volume", r.Volume)}
}

func (v *volume) save() error {
	text, err := json.Marshal(v.record)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(v.dir, spoolDir), 0o700); err != nil {
		return err
	}
	return durable.Replace(filepath.Join(v.dir, recordFile), text)
}

// load returns the volumes that an earlier mounter had staged. After a reboot it discards all records, because the
// pods may have moved to other nodes, and an exclusive mount here would lock them out.
func (m *mounter) load() (staged []*volume, err error) {
	entries, err := os.ReadDir(m.StateDir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if ours, _ := filepath.Match(volumePrefix+"*", entry.Name()); !ours || !entry.IsDir() {
			continue
		}
		dir := filepath.Join(m.StateDir, entry.Name())
		var r record
		text, err := os.ReadFile(filepath.Join(dir, recordFile))
		if err == nil {
			err = json.Unmarshal(text, &r)
		}
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist): // only logged, so that the others are mounted
			m.Log.Error("a record cannot be read, so its volume is not mounted again", "directory", dir, "error", err)
		case r.Boot == m.boot:
			staged = append(staged, m.newVolume(r))
		default: // from before a reboot, or without a record
			if err := removeVolumeDir(dir); err != nil {
				m.Log.Error("an outdated record cannot be removed", "error", err)
			}
		}
	}
	return staged, nil
}

// removeVolumeDir removes the directory of a volume. It first moves the files in which the mount has saved
// uncommitted writes up into the state directory, so that they are kept.
func removeVolumeDir(dir string) error {
	spool := filepath.Join(dir, spoolDir)
	entries, err := os.ReadDir(spool)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		if saved, _ := filepath.Match("dfs-saved-*", entry.Name()); !saved {
			continue
		}
		if err := os.Rename(filepath.Join(spool, entry.Name()), filepath.Join(filepath.Dir(dir), entry.Name())); err != nil {
			return err
		}
	}
	return os.RemoveAll(dir)
}
