package metadir

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

const (
	testInstance = "0123456789abcdef0123456789abcdef"
	testCluster  = "fedcba9876543210fedcba9876543210"
)

func writeMetaFile(t *testing.T, dir, name, content string) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// namesIn lists all that lies below dir.
func namesIn(t *testing.T, dir string) (names string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		names += path + "\n"
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func mustOpenMeta(t *testing.T, dir string) *Dir {
	t.Helper()
	m, err := Open(dir, "nn1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() }) // some tests close it before
	return m
}

// onDisk is what identity.json says.
func onDisk(t *testing.T, dir string) Identity {
	t.Helper()
	read, err := ReadIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	return read
}

// TestStartsAreCounted: each start is on disk before the directory is handed
// out, an identity of an earlier version gets what it lacks, and a start that
// is refused does not count.
func TestStartsAreCounted(t *testing.T) {
	dir := t.TempDir()
	writeMetaFile(t, dir, owner.IdentityFile, `{"format":1,"node_id":"nn1","instance":"`+testInstance+`","cluster_id":"`+testCluster+`"}`)
	for start := range uint64(3) {
		m := mustOpenMeta(t, dir)
		want := Identity{Format: 1, Role: dfs.RoleNameNode, NodeID: "nn1", Instance: testInstance, ClusterID: testCluster, Incarnation: start + 1}
		if got := onDisk(t, dir); got != want || m.Current() != want {
			t.Errorf("%+v on disk, %+v, want %+v", got, m.Current(), want)
		}
		if _, err := Open(dir, "nn1"); dfs.CodeOf(err) != dfs.Conflict {
			t.Errorf("a second process: %v", err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(dir, "nn2"); dfs.CodeOf(err) != dfs.Conflict {
			t.Errorf("another NameNode: %v", err)
		}
	}
}

func TestRaiseGeneration(t *testing.T) {
	dir := t.TempDir()
	m := mustOpenMeta(t, dir)
	check := func(generation uint64, code dfs.Code, want uint64) {
		t.Helper()
		if err := m.RaiseGeneration(generation); dfs.CodeOf(err) != code {
			t.Errorf("generation %d: %v", generation, err)
		}
		if got := onDisk(t, dir); got.Generation != want || m.Current() != got {
			t.Errorf("generation %d: %+v on disk, %+v", generation, got, m.Current())
		}
	}
	check(0, "", 0)
	check(7, "", 7)
	check(7, "", 7)
	check(6, dfs.Conflict, 7)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = mustOpenMeta(t, dir)
	check(8, "", 8)
}

// TestMetaDirOfOthersIsLeftAlone: nothing is made in a directory in which a
// NameNode must not settle, and the sentence says what lies there.
func TestMetaDirOfOthersIsLeftAlone(t *testing.T) {
	snapshot := `{"format":1,"cluster_id":"` + testCluster + `","applied_index":42,"inodes":[`
	for name, c := range map[string]struct {
		files map[string]string
		code  dfs.Code
		want  []string
	}{
		"DataNode": {
			map[string]string{"identity.json": `{"format":1,"role":"datanode","node_id":"dn1"}`, "chunks/2a/000000000000002a": "x"},
			dfs.Conflict, []string{"is the data directory of DataNode dn1, with chunks", "nothing was changed", "another meta-dir"},
		},
		"copy": {
			map[string]string{"files.json": snapshot, "nodes.json": "{}"},
			dfs.Conflict, []string{"the namespace of cluster " + testCluster + " (files.json, at index 42)", "dfs namenode restore", "another meta-dir"},
		},
		"identity lost": {
			map[string]string{"raft/raft.db": "x"},
			dfs.Conflict, []string{"raft/", "put that file back", "dfs admin remove", "away"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, content := range c.files {
				writeMetaFile(t, dir, file, content)
			}
			before := namesIn(t, dir)
			_, err := Open(dir, "nn1")
			if dfs.CodeOf(err) != c.code {
				t.Errorf("%v", err)
			}
			for _, part := range c.want {
				if err == nil || !strings.Contains(err.Error(), part) {
					t.Errorf("%v does not say %q", err, part)
				}
			}
			if after := namesIn(t, dir); after != before {
				t.Errorf("before:\n%safter:\n%s", before, after)
			}
		})
	}
}

// TestDamagedMetaIdentity: what cannot be read is refused with advice that
// loses nothing.
func TestDamagedMetaIdentity(t *testing.T) {
	for name, harm := range map[string]func(path string) error{
		"cut off":   func(path string) error { return os.Truncate(path, 20) },
		"a FIFO":    func(path string) error { return errors.Join(os.Remove(path), syscall.Mkfifo(path, 0o600)) },
		"too large": func(path string) error { return os.Truncate(path, 2<<20) },
	} {
		dir := t.TempDir()
		if err := mustOpenMeta(t, dir).Close(); err != nil {
			t.Fatal(err)
		}
		if err := harm(filepath.Join(dir, owner.IdentityFile)); err != nil {
			t.Fatal(err)
		}
		_, err := Open(dir, "nn1")
		if dfs.CodeOf(err) != dfs.Corrupt || !strings.Contains(err.Error(), "move "+dir+" away") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestMetaDirIsWatched: whatever becomes of the directory is noticed, and
// nothing is written into what lies in its place.
func TestMetaDirIsWatched(t *testing.T) {
	replace := func(dir string) error {
		return errors.Join(os.Rename(dir, dir+"-away"), os.CopyFS(dir, os.DirFS(dir+"-away")))
	}
	for name, harm := range map[string]func(dir string) error{
		"removed":            os.RemoveAll,
		"moved":              func(dir string) error { return os.Rename(dir, dir+"-away") },
		"made anew":          func(dir string) error { return errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)) },
		"replaced by a copy": replace,
		"identity removed":   func(dir string) error { return os.Remove(filepath.Join(dir, owner.IdentityFile)) },
		"identity of another": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, owner.IdentityFile), []byte(`{"format":1,"node_id":"nn1","instance":"`+testInstance+`","cluster_id":"","incarnation":1}`), 0o600)
		},
		"identity damaged": func(dir string) error { return os.Truncate(filepath.Join(dir, owner.IdentityFile), 10) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "meta")
			m := mustOpenMeta(t, dir)
			if err := errors.Join(m.Check(), m.SetClusterID(testCluster), m.Check()); err != nil {
				t.Fatal(err)
			}
			if err := harm(dir); err != nil {
				t.Fatal(err)
			}
			before := dirContent(t, dir)
			for what, err := range map[string]error{"check": m.Check(), "write": m.SetRemoved(), "raise": m.RaiseGeneration(3)} {
				if dfs.CodeOf(err) != dfs.Internal || !strings.Contains(err.Error(), "dfs admin remove nn1") || strings.Contains(err.Error(), "empty") {
					t.Errorf("%s: %v", what, err)
				}
			}
			frozen := &frozenState{state: machineWith(t, "/d").Freeze(), dir: dir, check: m.Check}
			sink := &fullSink{freeSpace: 1 << 20}
			if err := frozen.Persist(sink); dfs.CodeOf(err) != dfs.Internal || !sink.cancelled {
				t.Errorf("snapshot: %v, cancelled: %v", err, sink.cancelled)
			}
			if after := dirContent(t, dir); after != before {
				t.Errorf("before:\n%safter:\n%s", before, after)
			}
		})
	}
}

// dirContent is the names in dir and what identity.json says, "" when dir is
// not there.
func dirContent(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	content, _ := os.ReadFile(filepath.Join(dir, owner.IdentityFile))
	text := string(content) + "\n"
	for _, entry := range entries {
		text += entry.Name() + "\n"
	}
	return text
}

// TestRestoredGenerationIsNoted: a directory that gets the state of a later
// history of the cluster says so, and not again that of an earlier one.
func TestRestoredGenerationIsNoted(t *testing.T) {
	dir := t.TempDir()
	m := mustOpenMeta(t, dir)
	var failed error
	machine := &StateMachine{Machine: fsm.New(nil), OnState: func(id dfs.ClusterID, generation uint64) { failed = errors.Join(failed, m.Learn(id, generation)) }}
	for _, c := range []struct{ generation, want uint64 }{{9, 9}, {0, 9}, {12, 12}} {
		state := machineWith(t, "/d").Freeze()
		if c.generation > 0 {
			state.Renew(fsm.Renewal{Generation: c.generation, Member: fsm.Member{ID: "nn1", Instance: testInstance}})
		}
		var sink memorySink
		frozen := &frozenState{state: state, dir: t.TempDir(), check: func() error { return nil }}
		if err := frozen.Persist(&sink); err != nil {
			t.Fatal(err)
		}
		if err := machine.Restore(io.NopCloser(bytes.NewReader(sink.Bytes()))); err != nil {
			t.Fatal(err)
		}
		if got := onDisk(t, dir); got.Generation != c.want || got.ClusterID == "" || failed != nil {
			t.Errorf("generation %d: %+v, %v", c.generation, got, failed)
		}
	}
}
