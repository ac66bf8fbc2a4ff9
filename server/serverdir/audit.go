package serverdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// A meta-dir is set aside and deleted when its vote moves, so the audit log lives beside it. Up to
// version 0.8.0 it was in the meta-dir.

// RescueAuditLogs moves the audit logs out of meta/, and out of the meta-dirs that were set aside.
// Configured is the audit-file of the NameNode, or "". The NameNode must not run.
func (d *Dir) RescueAuditLogs(configured string) error {
	entries, err := os.ReadDir(d.Path)
	if err != nil {
		return err
	}
	var failures error
	for _, e := range entries {
		suffix, isMeta := strings.CutPrefix(e.Name(), Meta) // "" for meta/, ".old-TIME" for one that was set aside
		if !isMeta || suffix != "" && !strings.HasPrefix(suffix, ".old-") {
			continue
		}
		failures = errors.Join(failures, d.rescue(d.File(e.Name()), Audit, suffix))
		if suffix != "" && filepath.Dir(configured) == d.File(Meta) {
			failures = errors.Join(failures, d.rescue(d.File(e.Name()), filepath.Base(configured), suffix))
		}
	}
	return failures
}

// rescue moves a log and its rotated files from a directory into d, with a suffix to their names.
// It replaces no file.
func (d *Dir) rescue(from, log, suffix string) error {
	entries, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !e.Type().IsRegular() || e.Name() != log && !strings.HasPrefix(e.Name(), log+".") {
			continue
		}
		target := d.File(e.Name() + suffix)
		for n := 1; exists(target); n++ {
			target = d.File(fmt.Sprintf("%s%s.old-%d", e.Name(), suffix, n))
		}
		if err := move(filepath.Join(from, e.Name()), target); err != nil {
			return err
		}
	}
	return nil
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

// move renames a file, or copies it if the meta-dir is on another disk.
func move(source, target string) error {
	if os.Rename(source, target) == nil {
		return durable.SyncDir(filepath.Dir(target))
	}
	in, err := os.Open(source)
	if err != nil {
		return err
	}
	defer in.Close() // it was only read
	out, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	if err := errors.Join(err, out.Sync(), out.Close(), durable.SyncDir(filepath.Dir(target))); err != nil {
		return errors.Join(err, os.Remove(target))
	}
	return durable.Remove(source)
}

// LinkAuditLog makes meta/audit.log lead to the audit log, for those who read it there.
func (d *Dir) LinkAuditLog() error {
	target := filepath.Join("..", Audit)
	if info, err := os.Lstat(d.File(Meta)); err == nil && !info.IsDir() { // it is a link, so its parent is elsewhere
		target = d.File(Audit)
	}
	link := filepath.Join(d.File(Meta), Audit)
	if _, err := os.Readlink(link); err == nil {
		return nil
	}
	return os.Symlink(target, link)
}
