package serverdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

const nextStartFile = "next-start.json"

// NextStart returns the flags that wait for the next start, each like --name=value.
func (d *Dir) NextStart() (flags []string, err error) {
	content, err := owner.ReadFile(d.File(nextStartFile), maxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(content)
	if err == nil {
		err = json.Unmarshal([]byte(text), &flags)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is damaged (%w); run 'dfs server next-start' again, with flags or with --cancel", d.File(nextStartFile), err)
	}
	return flags, nil
}

// SetNextStart replaces the flags for the next start. It makes the directory if that is missing, and needs no lock.
// Root may call it for the user that the directory belongs to.
func (d *Dir) SetNextStart(flags []string) error {
	if err := d.checkFirstStart(); err != nil {
		return err
	}
	if err := d.mkdirAll(d.Path); err != nil {
		return unusable(d.Path, err)
	}
	// Only an empty directory can be encrypted, so do that before the first file goes in.
	if entries, err := os.ReadDir(d.Path); err == nil && len(entries) == 0 {
		if err := d.Keyring.Prepare(d.Path); err != nil {
			return err
		}
	}
	content, err := json.Marshal(flags)
	if err != nil {
		return err
	}
	if err := d.replaceForOwner(nextStartFile, append(content, '\n')); err != nil {
		return unusable(d.Path, err)
	}
	return nil
}

// ClearNextStart removes the flags for the next start, if there are any.
func (d *Dir) ClearNextStart() error {
	if _, err := os.Lstat(d.File(nextStartFile)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := durable.Remove(d.File(nextStartFile)); err != nil {
		return err
	}
	return durable.SyncDir(d.Path)
}

// replaceForOwner durably replaces a file. When run as root, it gives the file to the server's user, who must be
// able to read it. That user is the owner of server.json, or else of the directory.
func (d *Dir) replaceForOwner(name string, content []byte) error {
	uid, known := ownerOf(d.File(recordFile))
	if !known {
		uid, known = ownerOf(d.Path)
	}
	return durable.ReplaceVia(d.File(name+".tmp"), d.File(name), content, func(f *os.File) error {
		if !known || os.Geteuid() != 0 {
			return nil
		}
		return f.Chown(uid, -1)
	})
}
