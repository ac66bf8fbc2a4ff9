package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/shell"
)

// Mount is a line of /proc/self/mountinfo; see proc(5).
type Mount struct {
	Device, Point, Kind string
	Options             []string
}

// Tables reads the files of the system: os.ReadFile, outside tests.
type Tables func(name string) ([]byte, error)

// Existing returns the nearest directory on the way to dir that is there, and where dir is or
// will be, both without links.
func Existing(dir string) (there, wanted string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return "", "", err
	}
	for rest := ""; ; dir, rest = filepath.Dir(dir), filepath.Join(filepath.Base(dir), rest) {
		if there, err = filepath.EvalSymlinks(dir); !errors.Is(err, fs.ErrNotExist) {
			return there, filepath.Join(there, rest), err
		}
	}
}

func within(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// fields returns those of each line of a table of the system; none where there is no such table.
func (t Tables) fields(file string) (lines [][]string) {
	content, _ := t(file) // other systems than Linux have none, and less is checked
	for line := range strings.Lines(string(content)) {
		if fields := strings.Fields(line); len(fields) > 0 && !strings.HasPrefix(fields[0], "#") {
			for i := range fields {
				fields[i] = strings.ReplaceAll(fields[i], `\040`, " ")
			}
			lines = append(lines, fields)
		}
	}
	return lines
}

// Of returns the mount that a path without links lies on; the zero Mount if that is not known.
func (t Tables) Of(path string) (m Mount) {
	for _, f := range t.fields("/proc/self/mountinfo") {
		dash := slices.Index(f, "-")
		if dash >= 6 && len(f) > dash+3 && within(path, f[4]) && len(f[4]) >= len(m.Point) {
			m = Mount{Device: f[2], Point: f[4], Kind: f[dash+1], Options: strings.Split(f[5]+","+f[dash+3], ",")}
		}
	}
	return m
}

// Unmounted returns a mount point of /etc/fstab between path and the one that it lies on.
func (t Tables) Unmounted(path, mounted string) string {
	for _, f := range t.fields("/etc/fstab") {
		if len(f) > 1 && mounted != "" && filepath.IsAbs(f[1]) && within(path, f[1]) && len(filepath.Clean(f[1])) > len(mounted) {
			return f[1]
		}
	}
	return ""
}

// Check refuses a directory below a mount point of /etc/fstab that is not mounted. What is written
// there would fill the system disk, and be hidden once the disk is mounted.
func (t Tables) Check(dir string) error {
	there, wanted, err := Existing(dir)
	if err != nil {
		return err
	}
	point := t.Unmounted(wanted, t.Of(there).Point)
	if point == "" {
		return nil
	}
	return fmt.Errorf("/etc/fstab has a disk for %s, which is not mounted; nothing was changed; run: mount %s", point, shell.Quote(point))
}
