package renewal

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// within fails when f has not ended after a time that is long for it.
func within(t *testing.T, what string, f func() error) error {
	t.Helper()
	ended := make(chan error, 1)
	go func() { ended <- f() }()
	select {
	case err := <-ended:
		return err
	case <-time.After(time.Minute):
		t.Fatalf("%s has not ended", what)
		return nil
	}
}

// TestHostileMetaDir: what lies in the place of a file of the meta-dir is not
// waited for, and not read without end.
func TestHostileMetaDir(t *testing.T) {
	for kind, lay := range map[string]func(path string) error{
		"FIFO":      func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"directory": func(path string) error { return os.Mkdir(path, 0o700) },
		"device":    func(path string) error { return os.Symlink("/dev/zero", path) },
		"gigabyte":  func(path string) error { return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 1<<30)) },
	} {
		for _, name := range []string{"identity.json", "lock", renewalFile} {
			dir := t.TempDir()
			m, err := metadir.Open(dir, "nn1")
			if err == nil {
				err = m.Close()
			}
			if err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(dir, name)
			if err := errors.Join(os.RemoveAll(path), lay(path)); err != nil {
				t.Fatal(err)
			}
			err = within(t, "a start with a "+kind+" for "+name, func() error {
				m, err := metadir.Open(dir, "nn1")
				if err != nil {
					return err
				}
				return errors.Join(RefuseHalfDone(dir, "nn1"), m.Close())
			})
			if code := dfs.CodeOf(err); code != dfs.Corrupt && code != dfs.Invalid || !strings.Contains(err.Error(), dir) {
				t.Errorf("%s for %s: %v", kind, name, err)
			}
		}
		// What is only written to is replaced, or that is refused.
		dir := t.TempDir()
		path := filepath.Join(dir, "files.json")
		if err := lay(path + ".tmp"); err != nil {
			t.Fatal(err)
		}
		if err := within(t, "writing beside a "+kind, func() error { return durable.Replace(path, make([]byte, 1<<20)) }); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
		if info, err := os.Stat(path); err != nil || info.Size() != 1<<20 {
			t.Errorf("%s: %v, %v", kind, info, err)
		}
	}
}

// TestHostileBackup: to bring back what is no backup is refused, whatever it is,
// and nothing is waited for.
func TestHostileBackup(t *testing.T) {
	for kind, lay := range map[string]func(path string) error{
		"FIFO":     func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"device":   func(path string) error { return os.Symlink("/dev/zero", path) },
		"terabyte": func(path string) error { return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 1<<40)) },
	} {
		for _, name := range []string{"x.dfsbackup", "files.json", "nodes.json"} {
			dir := t.TempDir()
			for _, beside := range []string{"files.json", "nodes.json"} {
				if err := os.WriteFile(filepath.Join(dir, beside), []byte(`{"format":1}`), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			path := filepath.Join(dir, name)
			if err := errors.Join(os.RemoveAll(path), lay(path)); err != nil {
				t.Fatal(err)
			}
			from := path
			if name == "nodes.json" {
				from = filepath.Join(dir, "files.json")
			}
			target := filepath.Join(t.TempDir(), "meta")
			err := within(t, "restoring from a "+kind+" called "+name, func() error {
				_, err := Restore(t.Context(), RestoreConfig{ID: "nn1", MetaDir: target, File: from})
				return err
			})
			if code := dfs.CodeOf(err); code != dfs.Corrupt && code != dfs.Invalid {
				t.Errorf("%s called %s: %v", kind, name, err)
			}
			if _, err := os.Stat(target); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s called %s: something was made: %v", kind, name, err)
			}
		}
	}
}
