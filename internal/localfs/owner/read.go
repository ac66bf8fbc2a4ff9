package owner

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// IdentityFile is the file in each daemon's directory that says whose it is.
const IdentityFile = "identity.json"

// maxIdentity is far more than any identity needs, in bytes.
const maxIdentity = 1 << 20

// maxHead is how many bytes of a snapshot's document copyOf reads. The cluster and the index are in its first
// fields.
const maxHead = 64 << 10

// maxDocument is as large as a document of a snapshot can be, in bytes.
const maxDocument = 1 << 40

// ReadIdentity returns the content of a directory's identity file. It fails like OpenFile.
func ReadIdentity(dir string) ([]byte, error) {
	return ReadFile(filepath.Join(dir, IdentityFile), maxIdentity)
}

// ReadFile returns the content of a file that is no larger than most bytes. It fails like OpenFile.
func ReadFile(path string, most int64) ([]byte, error) {
	f, err := OpenFile(path, most)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	// Allocate the whole buffer at once: for a large journal, growing it would take longer than the reading.
	content := bytes.NewBuffer(make([]byte, 0, min(info.Size(), most)+bytes.MinRead))
	if _, err := content.ReadFrom(io.LimitReader(f, most+1)); err != nil {
		return nil, err
	}
	if int64(content.Len()) > most { // it has grown since it was checked
		return nil, tooLarge(path, most)
	}
	return content.Bytes(), nil
}

// OpenFile opens a file for reading that a daemon has written, or an operator has named. It fails with Corrupt,
// without reading anything, if the file:
//
//   - is not a regular file (opening a FIFO blocks, and opening a device may have side effects),
//   - is larger than most bytes, or
//   - is almost entirely a hole, which could take hours to read.
//
// Other errors are those of the operating system.
func OpenFile(path string, most int64) (*os.File, error) {
	if err := CheckFile(path, most); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		err = check(path, info, most) // it may have been replaced
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// CheckFile makes the checks of OpenFile, for a caller that lets other code open the file.
func CheckFile(path string, most int64) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return check(path, info, most)
}

// A file counts as a hole if it has at least holeFrom bytes, and less than 1/holeRatio of them is allocated on disk.
// No compressing file system reaches that ratio with what the daemons write.
const (
	holeFrom  = 64 << 20
	holeRatio = 1000
)

func check(path string, info os.FileInfo, most int64) error {
	switch size := info.Size(); {
	case !info.Mode().IsRegular():
		return dfs.Errorf(dfs.Corrupt, "%s is not a regular file", path)
	case size > most:
		return tooLarge(path, most)
	case size >= holeFrom && allocated(info) < size/holeRatio:
		return dfs.Errorf(dfs.Corrupt, "%s has a size of %d bytes but is almost entirely a hole, so DFS-Go did not write it", path, size)
	}
	return nil
}

func tooLarge(path string, most int64) error {
	return dfs.Errorf(dfs.Corrupt, "%s is larger than %d bytes", path, most)
}

// sector is the unit of Stat_t.Blocks, in bytes.
const sector = 512

// allocated returns how many bytes a file takes on the disk, all of its size when
// that cannot be told.
func allocated(info os.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Blocks * sector
	}
	return info.Size()
}

// copyOf reads the cluster ID and the log index from the first fields of a snapshot's JSON document. It stops at
// the first array or nested object. A value that it has not found by then is zero.
func copyOf(path string) (cluster dfs.ClusterID, index uint64) {
	f, err := OpenFile(path, maxDocument)
	if err != nil {
		return "", 0
	}
	defer f.Close() // only read from
	decoder := json.NewDecoder(io.LimitReader(f, maxHead))
	decoder.UseNumber()
	if open, err := decoder.Token(); err != nil || open != json.Delim('{') {
		return "", 0
	}
	for {
		name, err := decoder.Token()
		if err != nil {
			return cluster, index
		}
		value, err := decoder.Token()
		if _, nested := value.(json.Delim); err != nil || nested {
			return cluster, index
		}
		switch name {
		case "cluster_id":
			if id, err := dfs.ParseClusterID(fmt.Sprint(value)); err == nil {
				cluster = id
			}
		case "applied_index":
			if _, err := fmt.Sscan(fmt.Sprint(value), &index); err != nil {
				index = 0
			}
		}
	}
}
