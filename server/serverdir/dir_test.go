package serverdir

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/namenode/backup"
)

func TestAForbiddenDirectoryComesWithItsRemedy(t *testing.T) {
	remedy := "install -d -o " + userName(os.Geteuid()) + " '/disk 1/dfs'"
	if err := unwritable("/disk 1/dfs", &os.PathError{Op: "mkdir", Err: os.ErrPermission}); !strings.HasSuffix(err.Error(), remedy) {
		t.Error(err)
	}
	if err := unwritable("/disk 1/dfs", io.ErrShortWrite); strings.Contains(err.Error(), "install") {
		t.Error(err)
	}
}

func TestAnotherUserIsRefused(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	me := os.Geteuid()
	if err := d.checkUser(me + 1); err != nil {
		t.Errorf("a first start in a directory that a group may write: %v", err)
	}
	if err := d.Save(new(Record)); err != nil {
		t.Fatal(err)
	}
	if err := d.checkUser(me); err != nil {
		t.Errorf("the usual user: %v", err)
	}
	if err := d.checkUser(me + 1); err == nil || !strings.Contains(err.Error(), "chown -R") {
		t.Errorf("another user: %v", err)
	}
	if me != 0 {
		return // only root can give a directory away
	}
	theirs := t.TempDir()
	if err := os.Chown(theirs, 1234, 1234); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(theirs, true); err == nil || !strings.Contains(err.Error(), "start the server as "+userName(1234)) {
		t.Errorf("a first start as root in a user's directory: %v", err)
	}
}

func TestBackupsAreBounded(t *testing.T) {
	shelf := boundedShelf{Directory: backup.Directory(t.TempDir())}
	var spare int64 // of the disk, without the backups
	shelf.space = func(string) (free, size int64, err error) {
		_, total, err := shelf.files(t.Context(), "")
		return raftSpace + spare - total, 350 * backupShare, err
	}
	for i, step := range []struct {
		spare, size int64
		fails       bool
		left        []int
	}{
		{9000, 100, false, []int{0}},
		{9000, 100, false, []int{0, 1}},
		{9000, 100, false, []int{0, 1, 2}},
		{9000, 100, false, []int{1, 2, 3}}, // their share
		{9000, 500, false, []int{4}},       // the newest stays, however large
		{9000, 100, false, []int{5}},
		{9000, 100, false, []int{5, 6}},
		{450, 100, false, []int{7}}, // older ones make room
		{300, 100, true, []int{7}},  // but not the last
	} {
		spare = step.spare
		err := shelf.Put(t.Context(), backup.Name("c", "n", uint64(i)), func(w io.Writer) error {
			_, err := w.Write(make([]byte, step.size))
			return err
		}, func(io.Reader) error { return nil })
		if (err != nil) != step.fails {
			t.Fatalf("backup %d: %v", i, err)
		}
		var want []string
		for _, index := range step.left {
			want = append(want, fmt.Sprintf("dfs-c-n-%d.dfsbackup", index))
		}
		if got, err := shelf.List(t.Context(), ""); err != nil || !slices.Equal(got, want) {
			t.Fatalf("after backup %d there are %q, %v; want %q", i, got, err, want)
		}
	}
}

func TestACompressedBackupLeavesRoomForTwoSnapshots(t *testing.T) {
	const snapshot = 1_000_000
	var content bytes.Buffer
	archive := tar.NewWriter(&content)
	header := fmt.Appendf(nil, `{"format": 2, "level": 11, "files_size": %d}`, snapshot)
	err := archive.WriteHeader(&tar.Header{Name: "backup.json", Size: int64(len(header))})
	if _, failed := archive.Write(header); err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	for spare, fits := range map[int64]bool{2 * snapshot: false, 2*snapshot + int64(content.Len()): true} {
		shelf := boundedShelf{backup.Directory(t.TempDir()), func(string) (free, size int64, err error) { return raftSpace + spare, 1 << 30, nil }}
		err := shelf.Put(t.Context(), backup.Name("c", "n", 1), func(w io.Writer) error {
			_, err := w.Write(content.Bytes())
			return err
		}, func(io.Reader) error { return nil })
		if (err == nil) != fits {
			t.Errorf("with %d bytes to spare: %v", spare, err)
		}
	}
}

// A disk that does not tell its free space is not taken for a full one, and only backups make room.
func TestWhatMayNotMakeRoomForABackup(t *testing.T) {
	dir, unknown := t.TempDir(), errors.New("statfs has failed")
	all := []string{"a note", backup.Name("c", "n", 1), backup.Name("c", "n", 2)}
	for _, name := range all {
		if err := os.WriteFile(dir+"/"+name, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		fault error
		left  int
	}{{unknown, 3}, {nil, 2}} {
		shelf := boundedShelf{backup.Directory(dir), func(string) (free, size int64, err error) { return 0, 0, step.fault }}
		err := shelf.Put(t.Context(), backup.Name("c", "n", 3), func(w io.Writer) error {
			_, err := io.WriteString(w, "x")
			return err
		}, func(io.Reader) error { return nil })
		if err == nil || step.fault != nil && !errors.Is(err, step.fault) {
			t.Errorf("error %v", err)
		}
		if got, err := shelf.List(t.Context(), ""); err != nil || len(got) != step.left || got[0] != "a note" {
			t.Errorf("with the fault %v there are %q, %v", step.fault, got, err)
		}
	}
}

// A record that cannot be used is never taken for a missing one, which would found a new cluster.
func TestOnlyItsOwnBackupsAreRetired(t *testing.T) {
	dir := t.TempDir()
	moves := map[string]bool{
		"dfs-0123abcd-host-7.dfsbackup": true, "dfs-0123abcd-host-9.g2.dfsbackup.age": true,
		"dfs-0123abcd-host-2-7.dfsbackup": false, "dfs-ffffffff-host-7.dfsbackup": false, "before-upgrade.dfsbackup": false,
	}
	for name := range moves {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if moved, err := RetireBackups(dir, "0123abcdef", "host"); moved != 2 || err != nil {
		t.Errorf("%d were moved: %v", moved, err)
	}
	for name, want := range moves {
		if exists(filepath.Join(dir, OutdatedBackups, name)) != want || exists(filepath.Join(dir, name)) == want {
			t.Errorf("%s is in the wrong place", name)
		}
	}
}

func TestUnusableRecordIsRefused(t *testing.T) {
	for content, says := range map[string]string{
		`{"format": 2, "namenode_id": "a", "datanode_id": "a"}`: "upgrade this server",
		`{"format": 1, "namenode_id": "a", "datan`:              "is damaged",
		`{"format": 1, "namenode_id": "a"}`:                     "is damaged",
		``:                                                      "is damaged",
		strings.Repeat(" ", maxFile+1):                          "cannot be used",
	} {
		d := &Dir{Path: t.TempDir()}
		if err := d.Write(recordFile, []byte(content)); err != nil {
			t.Fatal(err)
		}
		if record, err := d.Load(); record != nil || err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%.60q: %+v, %v", content, record, err)
		}
	}
}
