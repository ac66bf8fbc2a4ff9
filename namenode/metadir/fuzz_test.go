package metadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

// memorySink is a raft.SnapshotSink.
type memorySink struct{ bytes.Buffer }

func (*memorySink) ID() string    { return "1" }
func (*memorySink) Close() error  { return nil }
func (*memorySink) Cancel() error { return nil }

// machineWith has a state with a little of everything that commands make.
func machineWith(t testing.TB, directory string) *fsm.Machine {
	t.Helper()
	m := fsm.New(nil)
	stamp := time.UnixMilli(1_900_000_000_000)
	for i, c := range []fsm.Command{
		&fsm.InitCluster{ClusterID: "0123456789abcdef0123456789abcdef"},
		&fsm.RegisterNode{ID: "dn1", URL: "http://dn1:9000", Rack: "r", Instance: "i", Incarnation: 1},
		&fsm.Mkdir{Path: fsmtest.Path(t, directory)},
		&fsm.BeginUpload{Path: fsmtest.Path(t, directory+"/file"), Replication: 1, ChunkSize: dfs.MinChunkSize, Targets: [][]fsm.NodeNum{{1}, {1}}},
		&fsm.Commit{Upload: 1, Chunks: []fsm.StoredChunk{{ID: 1, Size: 9, Checksum: 7, Nodes: []fsm.NodeNum{1}}}, Final: true},
		&fsm.Heartbeats{Reports: []fsm.NodeReport{{Node: 1, Incarnation: 1, Seq: 1, Added: []dfs.ChunkID{1, 2, 900}, Count: 3}}},
		&fsm.BeginUpload{Path: fsmtest.Path(t, directory+"/open"), Replication: 1, ChunkSize: dfs.MinChunkSize, Targets: [][]fsm.NodeNum{{1}}},
		&fsm.SetMember{ID: "nn1", Instance: "i", URL: "http://nn1:8000", RaftAddr: "nn1:7000"},
	} {
		if _, err := m.Apply(uint64(i+1), fsm.Encode(c, dfs.RequestID(fmt.Sprint("r", i)), stamp)); err != nil {
			t.Fatalf("%T: %v", c, err)
		}
	}
	return m
}

func contentOf(t testing.TB, m *fsm.Machine) string {
	t.Helper()
	var content bytes.Buffer
	frozen := m.Freeze()
	if err := errors.Join(frozen.WriteFiles(&content), frozen.WriteNodes(&content)); err != nil {
		t.Fatal(err)
	}
	return content.String()
}

// FuzzRestore restores a snapshot that is damaged in up to four bytes that are
// next to each other, or cut off, or followed by something. Either that changes
// nothing, and the state is that of the snapshot, or it is noticed, and the state
// is what it was before, and goes on.
func FuzzRestore(f *testing.F) {
	source := machineWith(f, "/new")
	want := contentOf(f, source)
	var sink memorySink
	if err := (&frozenState{state: source.Freeze(), dir: f.TempDir(), check: func() error { return nil }}).Persist(&sink); err != nil {
		f.Fatal(err)
	}
	snapshot := sink.Bytes()
	f.Add(uint(0), []byte(nil), uint(0), []byte(nil))
	f.Add(uint(0), []byte{1}, uint(0), []byte(nil))
	f.Add(uint(136), []byte{1, 1}, uint(0), []byte(nil)) // of a tar header, with the same sum
	f.Add(uint(600), []byte{0x20}, uint(0), []byte(nil))
	f.Add(uint(bytes.Index(snapshot, []byte(`"mtime_ms":`))+len(`"mtime_ms":`)), []byte{2}, uint(0), []byte(nil))
	f.Add(uint(0), []byte(nil), uint(1), []byte(nil))
	f.Add(uint(0), []byte(nil), uint(1024), []byte("x"))
	f.Add(uint(0), []byte(nil), uint(2000), []byte(nil))
	f.Add(uint(0), []byte(nil), uint(0), snapshot[:512])
	f.Fuzz(func(t *testing.T, at uint, damage []byte, cut uint, more []byte) {
		damaged := bytes.Clone(snapshot[:len(snapshot)-int(cut%uint(len(snapshot)+1))])
		for i, b := range damage[:min(len(damage), 4)] {
			if place := int(at%uint(len(snapshot))) + i; place < len(damaged) {
				damaged[place] ^= b
			}
		}
		damaged = append(damaged, more...)
		machine := machineWith(t, "/old")
		before := contentOf(t, machine)
		s := &StateMachine{Machine: machine, OnState: func(dfs.ClusterID, uint64) {}}
		if err := s.Restore(io.NopCloser(bytes.NewReader(damaged))); err == nil {
			if got := contentOf(t, machine); got != want {
				t.Fatalf("the damage was not noticed: %s", got)
			}
		} else if got := contentOf(t, machine); got != before || dfs.CodeOf(err) != dfs.Corrupt {
			t.Fatalf("%v; the state was\n%s\nand became\n%s", err, before, got)
		}
		next := machine.Freeze().AppliedIndex() + 1
		if _, err := machine.Apply(next, fsm.Encode(&fsm.Purge{Limit: 1}, "", time.UnixMilli(1_900_000_000_001))); err != nil || machine.Halted() != nil {
			t.Fatalf("it does not go on: %v, %v", err, machine.Halted())
		}
	})
}

// FuzzMetaIdentity: whatever identity.json holds, a meta-dir is refused or is the
// NameNode's own, and then reads the same after it was written again.
func FuzzMetaIdentity(f *testing.F) {
	f.Add([]byte(`{"format":1,"node_id":"nn1","instance":"0123456789abcdef0123456789abcdef","cluster_id":""}`))
	f.Add([]byte(`{"format":1,"node_id":"nn1","instance":"i","cluster_id":"0123456789abcdef0123456789abcdef","removed":true}`))
	f.Add([]byte(`{"format":2,"node_id":"nn1","instance":"i"}`))
	f.Add([]byte(`{"format":1,"node_id":"nn2","instance":"i"}`))
	f.Add([]byte(`null`))
	f.Add([]byte{})
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(filepath.Join(dir, owner.IdentityFile), data, 0o600); err != nil {
			t.Fatal(err)
		}
		m := &Dir{path: dir}
		if err := m.identify("nn1"); err != nil {
			if code := dfs.CodeOf(err); code != dfs.Corrupt && code != dfs.Invalid && code != dfs.Conflict {
				t.Fatalf("%s: %v", code, err)
			}
			return
		}
		found := m.Current()
		if found.Format != Format || found.NodeID != "nn1" || found.Instance == "" || found.Removed {
			t.Fatalf("%+v is accepted", found)
		}
		if err := m.update(func(*Identity) {}); err != nil {
			t.Fatal(err)
		}
		again := &Dir{path: dir}
		if err := again.identify("nn1"); err != nil || again.Current() != found {
			t.Fatalf("%+v came back as %+v, %v", found, again.Current(), err)
		}
	})
}
