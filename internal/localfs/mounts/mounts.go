package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Mount is a line of /proc/self/mountinfo; see proc(5).
type Mount struct {
	Device, Point, Kind string
	Options             []string
}

// Tables reads the files of the system: os.ReadFile, outside tests.
type Tables func(name string) ([]byte, error)

// Existing resolves the symbolic links of a directory that may not exist yet. It returns the resolved path of the
// nearest ancestor that exists, which may be dir itself, and the resolved path that dir has or would have.
func Existing(dir string) (existing, full string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return "", "", err
	}
	missing := "" // the names below dir that do not exist
	for {
		existing, err = filepath.EvalSymlinks(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			return existing, filepath.Join(existing, missing), err
		}
		missing = filepath.Join(filepath.Base(dir), missing)
		dir = filepath.Dir(dir)
	}
}

func within(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// Of returns the mount that a path without links lies on; the zero Mount if that is not known.
func (t Tables) Of(path string) (m Mount) {
	for _, row := range t.mounts() {
		// The deepest mount point wins, and of several mounts on one point the last.
		if within(path, row.Mountpoint) && len(row.Mountpoint) >= len(m.Point) {
			options := strings.Split(row.Options+","+row.VFSOptions, ",")
			m = Mount{Device: fmt.Sprintf("%d:%d", row.Major, row.Minor), Point: row.Mountpoint, Kind: row.FSType, Options: options}
		}
	}
	return m
}

// Unmounted returns a mount point of /etc/fstab that should hold path but is not mounted, or "". The argument
// mounted is the mount point on which path lies now, so any deeper one that contains path is missing.
func (t Tables) Unmounted(path, mounted string) string {
	fstab, _ := t("/etc/fstab") // without it no disk is wanted
	for line := range strings.Lines(string(fstab)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		point := strings.ReplaceAll(fields[1], `\040`, " ")
		holdsPath := filepath.IsAbs(point) && within(path, point)
		isDeeper := mounted != "" && len(filepath.Clean(point)) > len(mounted) // "" means that the mounts are unknown
		if holdsPath && isDeeper {
			return point
		}
	}
	return ""
}

// Check refuses a directory below a mount point of /etc/fstab that is not mounted. What is written
// there would fill the system disk, and be hidden once the disk is mounted.
func (t Tables) Check(dir string) error {
	existing, full, err := Existing(dir)
	if err != nil {
		return err
	}
	point := t.Unmounted(full, t.Of(existing).Point)
	if point == "" {
		return nil
	}
	return fmt.Errorf("/etc/fstab has a disk for %s, which is not mounted; nothing was changed; run: mount %s", point, dfs.ShellQuote(point))
}
