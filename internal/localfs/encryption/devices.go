package encryption

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Verdict says whether a block device is encrypted by dm-crypt.
type Verdict int

// The verdicts.
const (
	CannotTell Verdict = iota
	NotEncrypted
	Encrypted
)

// maxStacking bounds how many devices are followed down.
const maxStacking = 16

// Sysfs reads /sys, or a model of it.
type Sysfs struct {
	ReadFile func(name string) ([]byte, error)
	ReadDir  func(name string) ([]os.DirEntry, error)
}

// DMCrypt tells whether all the devices, given as their directories in sysfs, are encrypted. A device is encrypted
// if it is a dm-crypt device, or if all the devices that it is made of are encrypted.
func (s Sysfs) DMCrypt(devices ...string) Verdict { return s.all(devices, maxStacking) }

// all combines the verdicts for several devices: NotEncrypted outweighs CannotTell, which outweighs Encrypted.
func (s Sysfs) all(devices []string, depth int) Verdict {
	if len(devices) == 0 {
		return CannotTell
	}
	verdict := Encrypted
	for _, device := range devices {
		switch s.one(device, depth) {
		case NotEncrypted:
			return NotEncrypted
		case CannotTell:
			verdict = CannotTell
		}
	}
	return verdict
}

// one returns the verdict for one device, and follows it down through at most depth layers.
func (s Sysfs) one(device string, depth int) Verdict {
	if !s.has(device+"/dev") || depth == 0 {
		return CannotTell
	}
	content, _ := s.ReadFile(device + "/dm/uuid") // only device-mapper has one
	switch uuid := string(content); {
	case strings.HasPrefix(uuid, "CRYPT-VERITY-"), strings.HasPrefix(uuid, "CRYPT-INTEGRITY-"):
		// cryptsetup makes these too, but they do not encrypt, so look at the devices below.
	case strings.HasPrefix(uuid, "CRYPT-"):
		return Encrypted
	case s.has(device + "/loop/backing_file"): // a loop device: its file may lie on any disk
		return CannotTell
	}
	below, err := s.below(device)
	if err != nil {
		return CannotTell
	}
	if len(below) == 0 { // a physical disk, reached without passing dm-crypt
		return NotEncrypted
	}
	return s.all(below, depth-1)
}

func (s Sysfs) has(file string) bool {
	_, err := s.ReadFile(file)
	return err == nil
}

// below returns the next lower layer of a device: the disk of a partition, or the members of a stacked device.
func (s Sysfs) below(device string) (devices []string, err error) {
	if s.has(device + "/partition") {
		return []string{device + "/.."}, nil
	}
	entries, err := s.ReadDir(device + "/slaves")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		devices = append(devices, device+"/slaves/"+entry.Name())
	}
	return devices, nil
}

// disks returns the device numbers of the whole disks below some devices.
func (s Sysfs) disks(devices []string, depth int) (numbers []string) {
	for _, device := range devices {
		if below, _ := s.below(device); len(below) > 0 && depth > 0 {
			numbers = append(numbers, s.disks(below, depth-1)...)
		} else if number, err := s.ReadFile(device + "/dev"); err == nil {
			numbers = append(numbers, string(number))
		}
	}
	return numbers
}

// exposes tells whether the thief of a disk that holds a directory also gets the key file. That is so if the key
// file's devices are not known to be encrypted, and share a disk with the directory's devices.
func (s Sysfs) exposes(keyDevices, dirDevices []string) bool {
	if s.DMCrypt(keyDevices...) == Encrypted {
		return false
	}
	keyDisks := s.disks(keyDevices, maxStacking)
	return slices.ContainsFunc(s.disks(dirDevices, maxStacking), func(disk string) bool { return slices.Contains(keyDisks, disk) })
}

// resolve returns an absolute path without symbolic links, as far as it exists.
func resolve(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolve(parent), filepath.Base(path))
	}
	return path
}
