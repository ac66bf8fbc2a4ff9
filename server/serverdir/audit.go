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

// When a server loses its vote, its meta-dir is renamed to meta.old-TIME and later deleted. The audit log must
// survive that, so it lives beside the meta-dir. A directory from version 0.8.0 or earlier has it inside.

// RescueAuditLogs moves the audit logs from meta/ and from each meta.old-TIME/ into the server's directory.
// auditFile is the NameNode's setting audit-file, or "". The NameNode must not be running.
func (d *Dir) RescueAuditLogs(auditFile string) error {
	entries, err := os.ReadDir(d.Path)
	if err != nil {
		return err
	}
	var failures error
	for _, e := range entries {
		suffix, hasPrefix := strings.CutPrefix(e.Name(), Meta)
		isCurrent := hasPrefix && suffix == ""
		isOld := hasPrefix && strings.HasPrefix(suffix, ".old-")
		if !isCurrent && !isOld {
			continue
		}
		metaDir := d.File(e.Name())
		failures = errors.Join(failures, d.rescue(metaDir, Audit, suffix))
		// The operator may have put audit-file inside meta/. There it stays in use, so rescue only the old ones.
		if isOld && filepath.Dir(auditFile) == d.File(Meta) {
			failures = errors.Join(failures, d.rescue(metaDir, filepath.Base(auditFile), suffix))
		}
	}
	return failures
}

// rescue moves the log logName and its rotated files from metaDir into d, and appends suffix to their names.
// It replaces no file: a name that is taken gets a number.
func (d *Dir) rescue(metaDir, logName, suffix string) error {
	entries, err := os.ReadDir(metaDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		isLog := e.Name() == logName || strings.HasPrefix(e.Name(), logName+".")
		if !isLog || !e.Type().IsRegular() {
			continue
		}
		target := d.File(e.Name() + suffix)
		for n := 1; exists(target); n++ {
			target = d.File(fmt.Sprintf("%s%s.old-%d", e.Name(), suffix, n))
		}
		if err := move(filepath.Join(metaDir, e.Name()), target); err != nil {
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

// LinkAuditLog makes meta/audit.log a symbolic link to the audit log, for readers that look for it in the meta-dir.
func (d *Dir) LinkAuditLog() error {
	target := filepath.Join("..", Audit)
	if info, err := os.Lstat(d.File(Meta)); err == nil && !info.IsDir() { // meta is a link, so ".." leads elsewhere
		target = d.File(Audit)
	}
	link := filepath.Join(d.File(Meta), Audit)
	if _, err := os.Readlink(link); err == nil {
		return nil
	}
	return os.Symlink(target, link)
}
