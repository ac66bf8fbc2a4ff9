package namenode_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/renewal"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// backedUp is the configuration of a NameNode, and a backup of it.
type backedUp struct {
	config namenode.Config
	file   string // a backup
	header backup.Header
}

// saveBackup writes a backup of the leader to a file.
func (n *nameNode) saveBackup() *backedUp {
	n.t.Helper()
	header, data, _ := n.backup("?leader=true")
	file := filepath.Join(n.t.TempDir(), "x.dfsbackup")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		n.t.Fatal(err)
	}
	return &backedUp{config: n.config, file: file, header: header}
}

// backUp runs a NameNode, which has a directory /kept in the backup and a
// directory /later after it, and stops it.
func backUp(t *testing.T) *backedUp {
	t.Helper()
	n := single(t)
	n.must(http.MethodPost, "/mkdir", `{"path":"/kept"}`, nil)
	b := n.saveBackup()
	n.must(http.MethodPost, "/cluster/snapshot", protocol.SnapshotRequest{}, &protocol.SnapshotReply{})
	n.must(http.MethodPost, "/mkdir", `{"path":"/later"}`, nil)
	n.stop()
	return b
}

// begin starts the NameNode from a meta-dir, by its usual line, with peers that
// do not matter any more.
func (b *backedUp) begin(t *testing.T, dir string) *nameNode {
	t.Helper()
	config := b.config
	config.MetaDir = dir
	config.Peers = []cluster.Peer{
		{ID: "nn1", RaftAddr: config.RaftAddr, URL: "http://" + config.Addr},
		{ID: "nn2", RaftAddr: "127.0.0.1:1", URL: "http://127.0.0.1:1"},
		{ID: "nn3", RaftAddr: "127.0.0.1:2", URL: "http://127.0.0.1:2"},
	}
	return lead(t, config)
}

func (n *nameNode) names() (names []string) {
	n.t.Helper()
	var list protocol.Listing
	n.must(http.MethodGet, "/list?path=/", nil, &list)
	for _, entry := range list.Entries {
		names = append(names, entry.Name)
	}
	return names
}

func (n *nameNode) checkHistory(renewed renewal.Renewed, names ...string) {
	n.t.Helper()
	if got := n.names(); !slices.Equal(got, names) {
		n.t.Fatalf("it has %v; want %v", got, names)
	}
	group := n.membership()
	if group.Generation != renewed.Generation || group.Generation == 0 || group.ClusterID != renewed.ClusterID || group.Term <= renewed.Term || group.AppliedIndex+1 < renewed.Index {
		n.t.Fatalf("%+v after %+v", group, renewed)
	}
	if len(group.Members) != 1 || group.Leader == nil || group.Leader.ID != "nn1" {
		n.t.Fatalf("%+v", group)
	}
}

// TestRestore brings a NameNode back from each kind of copy.
func TestRestore(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := backUp(t)
		pair := t.TempDir()
		for _, name := range []string{"files.json", "nodes.json"} {
			copyFile(t, filepath.Join(b.config.MetaDir, name), filepath.Join(pair, name))
		}
		inPlace := t.TempDir() // with the pair in it, as if it had been copied back
		for _, name := range []string{"files.json", "nodes.json"} {
			copyFile(t, filepath.Join(pair, name), filepath.Join(inPlace, name))
		}
		if err := os.Mkdir(filepath.Join(inPlace, "lost+found"), 0o700); err != nil {
			t.Fatal(err)
		}
		for what, config := range map[string]renewal.RestoreConfig{
			"a backup":            {File: b.file, MetaDir: filepath.Join(t.TempDir(), "new", "meta")},
			"files.json":          {File: filepath.Join(pair, "files.json"), MetaDir: t.TempDir()},
			"a pair":              {File: pair, MetaDir: t.TempDir()},
			"a pair in its place": {File: inPlace, MetaDir: inPlace},
		} {
			config.ID = "nn1"
			renewed, err := renewal.Restore(port.Context(t), config)
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			if renewed.ClusterID != b.header.ClusterID || renewed.Index < b.header.Index || len(renewed.Removed) > 0 || renewed.Member.URL != "http://"+b.config.Addr {
				t.Fatalf("%s: %+v of %+v", what, renewed, b.header)
			}
			n := b.begin(t, config.MetaDir)
			n.checkHistory(renewed, "kept")
			n.must(http.MethodPost, "/mkdir", `{"path":"/new"}`, nil)
			n.stop()
			n = b.begin(t, config.MetaDir)
			n.checkHistory(renewed, "kept", "new")
			n.stop()
		}
	})
}

// TestRestoreOfAPairGoesOn above the terms that its members were in, which a
// DataNode has obeyed.
func TestRestoreOfAPairGoesOn(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const term = 5 << 20
		m := fsm.New(nil)
		for i, c := range []fsm.Command{
			&fsm.InitCluster{ClusterID: "0123456789abcdef0123456789abcdef"},
			&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: fsm.FirstVersionOf(fsm.MaxLevel)},
			&fsm.SeatMember{ID: "nn1", Instance: "i", Incarnation: fsm.Incarnation{Count: 1, Nonce: 7}, URL: "http://127.0.0.1:1", RaftAddr: "127.0.0.1:1"},
			&fsm.NoteProgress{Members: []fsm.MemberProgress{{ID: "nn1", Nonce: 7, Term: term, Index: 1}}},
		} {
			if _, err := m.Apply(uint64(i+1), fsm.Encode(c, "", time.Now())); err != nil {
				t.Fatal(err)
			}
		}
		dir, s := t.TempDir(), m.Freeze()
		for name, write := range map[string]func(io.Writer) error{"files.json": s.WriteFiles, "nodes.json": s.WriteNodes} {
			var document bytes.Buffer
			if err := errors.Join(write(&document), os.WriteFile(filepath.Join(dir, name), document.Bytes(), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		renewed, err := renewal.Restore(port.Context(t), renewal.RestoreConfig{ID: "nn1", MetaDir: t.TempDir(), File: dir})
		if err != nil || renewed.Term <= term {
			t.Fatalf("%+v: %v", renewed, err)
		}
	})
}

// A signal ends the reading, which takes minutes for a large namespace. It makes no backup count as damaged.
func TestRestoreHeedsASignalWhileItReads(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		file := backUp(t).file
		shelf := backup.Directory(t.TempDir())
		const name = "dfs-0123456789abcdef0123456789abcdef-nn1-7.dfsbackup"
		copyFile(t, file, filepath.Join(string(shelf), name))
		ctx, stop := context.WithCancel(port.Context(t))
		stop()
		dir := filepath.Join(t.TempDir(), "meta")
		for _, config := range []renewal.RestoreConfig{{File: file}, {File: name, Shelf: shelf}} {
			config.ID, config.MetaDir = "nn1", dir
			_, err := renewal.Restore(ctx, config)
			if _, missing := os.Stat(dir); !errors.Is(err, context.Canceled) || missing == nil {
				t.Errorf("%s: %v; the meta-dir: %v", config.File, err, missing)
			}
		}
		if latest, damaged, err := backup.LatestAndDamaged(ctx, shelf); !errors.Is(err, backup.ErrUnreachable) {
			t.Errorf("the latest is %q, and %q are damaged: %v", latest, damaged, err)
		}
	})
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestRestoreRefuses: each rejection names what is wrong, and leaves the directory
// as it was.
func TestRestoreRefuses(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := backUp(t)
		occupied := t.TempDir()
		copyFile(t, b.file, filepath.Join(occupied, "precious"))
		damaged := filepath.Join(t.TempDir(), "damaged")
		data, err := os.ReadFile(b.file)
		if err != nil {
			t.Fatal(err)
		}
		data[len(data)/2] ^= 1
		if err := os.WriteFile(damaged, data, 0o600); err != nil {
			t.Fatal(err)
		}
		compressed := filepath.Join(t.TempDir(), "compressed")
		if err := os.WriteFile(compressed, []byte("\x1f\x8b\x08..."), 0o600); err != nil {
			t.Fatal(err)
		}
		lonely := t.TempDir()
		copyFile(t, filepath.Join(b.config.MetaDir, "files.json"), filepath.Join(lonely, "files.json"))
		missing := filepath.Join(t.TempDir(), "missing")
		for what, test := range map[string]struct {
			config renewal.RestoreConfig
			code   dfs.Code
			says   string
		}{
			"no file":              {renewal.RestoreConfig{File: missing}, dfs.Invalid, "missing"},
			"damaged":              {renewal.RestoreConfig{File: damaged}, dfs.Corrupt, "damaged"},
			"compressed":           {renewal.RestoreConfig{File: compressed}, dfs.Invalid, "gzip -dc " + compressed},
			"half a pair":          {renewal.RestoreConfig{File: lonely}, dfs.Invalid, "nodes.json"},
			"a backup's directory": {renewal.RestoreConfig{File: occupied}, dfs.Invalid, "name the file"},
			"not a pair":           {renewal.RestoreConfig{File: filepath.Join(b.config.MetaDir, "identity.json")}, dfs.Invalid, "neither a backup nor files.json"},
			"a strange ID":         {renewal.RestoreConfig{File: b.file, ID: "a/b"}, dfs.Invalid, "ID"},
			"an ID of elsewhere":   {renewal.RestoreConfig{File: b.file, ID: "nn9"}, dfs.Invalid, "nn1"},
			"a strange address":    {renewal.RestoreConfig{File: b.file, RaftAddr: "nowhere"}, dfs.Invalid, "nowhere"},
			"an occupied meta-dir": {renewal.RestoreConfig{File: b.file, MetaDir: occupied}, dfs.Conflict, "precious"},
			"its own meta-dir":     {renewal.RestoreConfig{File: b.file, MetaDir: b.config.MetaDir}, dfs.Conflict, "identity.json"},
		} {
			config := test.config
			if config.ID == "" {
				config.ID = "nn1"
			}
			if config.MetaDir == "" {
				config.MetaDir = missing
			}
			_, err := renewal.Restore(port.Context(t), config)
			if dfs.CodeOf(err) != test.code || !strings.Contains(fmt.Sprint(err), test.says) {
				t.Errorf("%s: %v", what, err)
			}
			if _, err := os.Stat(missing); err == nil {
				t.Fatalf("%s: the directory was made", what)
			}
		}
	})
}

// TestRestoreRefusesWhileTheClusterRuns: by its Raft port, its HTTP port, and
// anybody that the backup names.
func TestRestoreRefusesWhileTheClusterRuns(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := backUp(t)
		n := b.begin(t, b.config.MetaDir)
		dir := filepath.Join(t.TempDir(), "meta")
		config := renewal.RestoreConfig{ID: "nn1", MetaDir: dir, File: b.file}
		_, err := renewal.Restore(port.Context(t), config)
		if dfs.CodeOf(err) != dfs.Conflict || !strings.Contains(err.Error(), "nn1 responds at") {
			t.Fatal(err)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Fatal("the directory was made")
		}
		n.stop()
		if _, err := renewal.Restore(port.Context(t), config); err != nil {
			t.Fatal(err)
		}
	})
}

// TestRestoreIsInterrupted at every step: the daemon refuses what is half done,
// and the next try succeeds.
func TestRestoreIsInterrupted(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := backUp(t)
		config := renewal.RestoreConfig{ID: "nn1", MetaDir: filepath.Join(t.TempDir(), "meta"), File: b.file}
		for _, at := range []string{"the note is written", "the identity is written", "the log is begun"} {
			config.Reached = crashAt(at)
			if _, err := renewal.Restore(port.Context(t), config); !errors.Is(err, errCrash) {
				t.Fatalf("%s: %v", at, err)
			}
			daemon := b.config
			daemon.MetaDir = config.MetaDir
			refusesToStart(t, daemon, "half way", "dfs namenode restore -id nn1 -meta-dir "+config.MetaDir+" FILE")
			_, err := renewal.Recover(port.Context(t), renewal.RecoverConfig{ID: "nn1", MetaDir: config.MetaDir})
			if dfs.CodeOf(err) == "" {
				t.Fatalf("%s, and it could be recovered", at)
			}
		}
		config.Reached = nil
		renewed, err := renewal.Restore(port.Context(t), config)
		if err != nil {
			t.Fatal(err)
		}
		b.begin(t, config.MetaDir).checkHistory(renewed, "kept")
	})
}

var errCrash = errors.New("crash")

// crashAt ends a restore or a recovery when it has come to a step.
func crashAt(last string) func(string) error {
	return func(step string) error {
		if step == last {
			return errCrash
		}
		return nil
	}
}

func refusesToStart(t *testing.T, config namenode.Config, says ...string) {
	t.Helper()
	n, err := namenode.New(config)
	if err != nil {
		t.Fatal(err)
	}
	err = n.Open(t.Context())
	if err == nil {
		t.Fatal("it starts", n.Close(t.Context()))
	}
	for _, text := range says {
		if !strings.Contains(err.Error(), text) {
			t.Fatalf("%v does not say %q", err, text)
		}
	}
}

// TestRecover lets a NameNode go on alone, with all it has, and keeps the log of
// before.
func TestRecover(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := backUp(t)
		config := renewal.RecoverConfig{ID: "nn1", MetaDir: b.config.MetaDir}
		config.After = uint64(time.Now().AddDate(1, 0, 0).UnixMilli())
		first, err := renewal.Recover(port.Context(t), config)
		if err != nil {
			t.Fatal(err)
		}
		if first.Generation <= config.After || first.ClusterID != b.header.ClusterID || first.Index <= b.header.Index || first.Kept != fmt.Sprint("raft.before-", first.Generation) {
			t.Fatalf("%+v after %+v", first, b.header)
		}
		n := b.begin(t, b.config.MetaDir)
		n.checkHistory(first, "kept", "later")
		_, err = renewal.Recover(port.Context(t), config)
		if dfs.CodeOf(err) != dfs.Conflict { // it runs
			t.Fatal(err)
		}
		n.must(http.MethodPost, "/mkdir", `{"path":"/new"}`, nil)
		n.stop()
		second, err := renewal.Recover(port.Context(t), config)
		if err != nil || second.Generation <= first.Generation || second.Term <= first.Term {
			t.Fatalf("%+v after %+v: %v", second, first, err)
		}
		b.begin(t, b.config.MetaDir).checkHistory(second, "kept", "later", "new")
		for _, kept := range []string{first.Kept, second.Kept} {
			if _, err := os.Stat(filepath.Join(b.config.MetaDir, kept, "raft.db")); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// TestRecoverIsInterrupted at every step: the daemon refuses what is half done,
// and the next try succeeds.
func TestRecoverIsInterrupted(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := backUp(t)
		config := renewal.RecoverConfig{ID: "nn1", MetaDir: b.config.MetaDir}
		steps := []string{"the note is written", "the log is begun", "the old log is put aside", "the new log is in its place"}
		for i, at := range steps {
			for _, again := range steps[:i+1] { // and once more, at any step that is still to come
				config.Reached = crashAt(again)
				if _, err := renewal.Recover(port.Context(t), config); !errors.Is(err, errCrash) && err != nil {
					t.Fatalf("%s, then %s: %v", at, again, err)
				}
			}
			if _, err := os.Stat(filepath.Join(b.config.MetaDir, "renewal.json")); err == nil {
				refusesToStart(t, b.config, "half way", "dfs namenode recover -id nn1 -meta-dir "+b.config.MetaDir)
				_, err := renewal.Restore(port.Context(t), renewal.RestoreConfig{ID: "nn1", MetaDir: config.MetaDir, File: b.file})
				if dfs.CodeOf(err) != dfs.Conflict {
					t.Fatalf("%s, and it could be restored: %v", at, err)
				}
			}
		}
		config.Reached = nil
		renewed, err := renewal.Recover(port.Context(t), config)
		if err != nil {
			t.Fatal(err)
		}
		b.begin(t, b.config.MetaDir).checkHistory(renewed, "kept", "later")
	})
}

func TestRecoverRefuses(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := backUp(t)
		newer := t.TempDir()
		if err := os.CopyFS(newer, os.DirFS(b.config.MetaDir)); err != nil {
			t.Fatal(err)
		}
		n := b.begin(t, newer)
		n.must(http.MethodPost, "/mkdir", `{"path":"/newer"}`, nil)
		address := n.RaftAddr()
		config := renewal.RecoverConfig{ID: "nn1", MetaDir: b.config.MetaDir}
		refuse := func(code dfs.Code, says string, change func(*renewal.RecoverConfig)) {
			t.Helper()
			c := config
			change(&c)
			_, err := renewal.Recover(port.Context(t), c)
			if dfs.CodeOf(err) != code || !strings.Contains(fmt.Sprint(err), says) {
				t.Errorf("%v; want %s with %q", err, code, says)
			}
		}
		refuse(dfs.Conflict, "runs at "+address, func(c *renewal.RecoverConfig) { c.Others = []string{address} })
		n.stop()
		refuse(dfs.Unavailable, "name its meta-dir", func(c *renewal.RecoverConfig) { c.Others = []string{address} })
		refuse(dfs.Conflict, "dfs namenode recover -id nn1 -meta-dir "+newer, func(c *renewal.RecoverConfig) { c.Others = []string{newer} })
		refuse(dfs.Invalid, "neither a directory nor", func(c *renewal.RecoverConfig) { c.Others = []string{"nowhere"} })
		refuse(dfs.Invalid, "not the meta-dir", func(c *renewal.RecoverConfig) { c.Others = []string{t.TempDir()} })
		refuse(dfs.Conflict, "belongs to NameNode nn1", func(c *renewal.RecoverConfig) { c.ID = "nn2" })
		refuse(dfs.Invalid, "not the meta-dir", func(c *renewal.RecoverConfig) { c.MetaDir = t.TempDir() })
		other := backUp(t)
		refuse(dfs.WrongCluster, "belongs to cluster", func(c *renewal.RecoverConfig) { c.Others = []string{other.config.MetaDir} })
		older := config
		older.MetaDir, older.Others = newer, []string{b.config.MetaDir}
		if _, err := renewal.Recover(port.Context(t), older); err != nil {
			t.Fatalf("the newer one is refused: %v", err)
		}
	})
}

// TestRecoverRefusesWhileOthersLive: one of three is stopped, and the others do.
func TestRecoverRefusesWhileOthersLive(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		leader.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil)
		victim := others(nodes, leader)[0]
		config := renewal.RecoverConfig{ID: victim.ID(), MetaDir: victim.MetaDir()}
		virtual.Eventually(t, "the follower has it too", func() bool {
			status, _ := victim.call(http.MethodGet, "/stat?path=/a&consistency=stale", nil, nil)
			return status == http.StatusOK
		})
		victim.stop()
		_, err := renewal.Recover(port.Context(t), config)
		if dfs.CodeOf(err) != dfs.Conflict || !strings.Contains(err.Error(), string(leader.ID())+" responds at") {
			t.Fatal(err)
		}
	})
}
