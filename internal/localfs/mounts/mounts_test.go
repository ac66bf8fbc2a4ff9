package mounts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckRefusesABareMountPoint(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"late", "mounted"} {
		if err := os.Mkdir(filepath.Join(root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	files := map[string]string{
		"/etc/fstab":           "/dev/sdb ROOT/late ext4 nofail 0 2\n/dev/sdc ROOT/mounted ext4 nofail 0 2\n# /dev/sdd ROOT/gone ext4 defaults 0 2",
		"/proc/self/mountinfo": "1 0 8:1 / / rw - ext4 /dev/sda rw\n2 1 8:32 / ROOT/mounted rw - ext4 /dev/sdc rw\n",
	}
	tables := Tables(func(name string) ([]byte, error) { return []byte(strings.ReplaceAll(files[name], "ROOT", root)), nil })
	for dir, refused := range map[string]bool{"late": true, "late/not/yet": true, "later": false, "mounted/dfs": false, "gone/dfs": false} {
		if err := tables.Check(filepath.Join(root, dir)); (err != nil) != refused {
			t.Errorf("%s: %v", dir, err)
		}
	}
}

func TestTheAdviceQuotesTheMountPoint(t *testing.T) {
	files := map[string]string{"/etc/fstab": `/dev/sdb /no\040such;disk ext4 nofail 0 2`, "/proc/self/mountinfo": "1 0 8:1 / / rw - ext4 /dev/sda rw\n"}
	tables := Tables(func(name string) ([]byte, error) { return []byte(files[name]), nil })
	if err := tables.Check("/no such;disk/dfs"); err == nil || !strings.HasSuffix(err.Error(), "mount '/no such;disk'") {
		t.Errorf("the refusal is %v", err)
	}
}
