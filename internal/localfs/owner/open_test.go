package owner_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// sparse makes a file of size bytes that takes no room.
func sparse(size int64) func(path string) error {
	return func(path string) error {
		return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size))
	}
}

// TestOpenFile: what nobody has written is refused before anything of it is read.
func TestOpenFile(t *testing.T) {
	for says, lay := range map[string]func(path string) error{
		"larger than 100 bytes":                           func(path string) error { return os.WriteFile(path, make([]byte, 101), 0o600) },
		"not a regular file":                              func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"d is not a regular file":                         func(path string) error { return os.Mkdir(path, 0o700) },
		"link is not a regular file":                      func(path string) error { return os.Symlink("/dev/zero", path) },
		"has a size of 1073741824 bytes but is almost":    sparse(1 << 30),
		"has a size of 1099511627776 bytes but is almost": sparse(1 << 40),
	} {
		path := filepath.Join(t.TempDir(), strings.Fields(says)[0])
		if err := lay(path); err != nil {
			t.Fatal(err)
		}
		most := int64(100)
		if strings.HasPrefix(says, "has a size") {
			most = 1 << 50
		}
		opened := make(chan error, 1)
		go func() {
			f, err := owner.OpenFile(path, most)
			if err == nil {
				f.Close()
			}
			opened <- err
		}()
		select {
		case err := <-opened:
			if dfs.CodeOf(err) != dfs.Corrupt || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %v", says, err)
			}
		case <-time.After(time.Minute):
			t.Fatalf("%s: it is still being opened", says)
		}
		if content, err := owner.ReadFile(path, 100); dfs.CodeOf(err) != dfs.Corrupt || content != nil {
			t.Errorf("%s: %d bytes, %v", says, len(content), err)
		}
	}
	full := bytes.Repeat([]byte("x"), 100)
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, full, 0o600); err != nil {
		t.Fatal(err)
	}
	if content, err := owner.ReadFile(path, 100); err != nil || !bytes.Equal(content, full) {
		t.Errorf("%q, %v", content, err)
	}
	if _, err := owner.OpenFile(path+"x", 100); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%v", err)
	}
}

// TestLookWaitsForNobody: what lies in the place of a directory may be anything.
func TestLookWaitsForNobody(t *testing.T) {
	root := dir(t, files{"identity.json": dataNode})
	for _, name := range []string{"segments", "chunks", "files.json", "raft"} {
		if err := syscall.Mkfifo(filepath.Join(root, name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	looked := make(chan error, 1)
	go func() {
		found, err := owner.Look(root)
		if err == nil {
			err = found.ForNameNode()
		}
		looked <- err
	}()
	select {
	case err := <-looked:
		if dfs.CodeOf(err) != dfs.Conflict {
			t.Errorf("%v", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("it is still looking")
	}
}
