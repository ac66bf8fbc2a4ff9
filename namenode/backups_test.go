package namenode_test

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/renewal"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (n *nameNode) backup(query string) (backup.Header, []byte, *http.Response) {
	n.t.Helper()
	response, data := n.raw(http.MethodGet, "/cluster/backup"+query, nil)
	if response.StatusCode != http.StatusOK {
		n.t.Fatalf("%s: %s", response.Status, data)
	}
	header, err := backup.Verify(bytes.NewReader(data))
	if err != nil {
		n.t.Fatal(err)
	}
	return header, data, response
}

// TestBackupOfFollower holds what it was asked to hold at least.
func TestBackupOfFollower(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		follower := others(nodes, leader)[0]
		leader.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil)
		newest, _, response := leader.backup("?leader=true")
		if newest.NodeID != leader.ID() || len(newest.Members) != 3 || newest.Term == 0 || !strings.Contains(response.Header.Get("Content-Disposition"), ".dfsbackup") {
			t.Fatalf("%+v, %v", newest, response.Header)
		}
		header, _, _ := follower.backup("?at_least=" + response.Header.Get(protocol.HeaderAppliedIndex))
		if header.NodeID != follower.ID() || header.Index < newest.Index || header.ClusterID != newest.ClusterID {
			t.Fatalf("%+v after %+v", header, newest)
		}
		if status, _ := follower.call(http.MethodGet, "/cluster/backup?leader=true", nil, nil); status != http.StatusTemporaryRedirect {
			t.Fatalf("a follower that is asked for the leader's: %d", status)
		}
		for _, query := range []string{"?at_least=soon", "?leader=maybe"} {
			if status, _ := leader.call(http.MethodGet, "/cluster/backup"+query, nil, nil); status != http.StatusBadRequest {
				t.Fatalf("%s: %d", query, status)
			}
		}
	})
}

// TestBackupsAreBounded: one after the other, and only so many wait.
func TestBackupsAreBounded(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		end := n.ServeBackups()
		responses := make(chan int, 8)
		for range 8 {
			go func() {
				response, err := n.http.Get(n.URL() + "/cluster/backup")
				if err != nil {
					responses <- 0
					return
				}
				_, _ = io.Copy(io.Discard, response.Body)
				_ = response.Body.Close()
				responses <- response.StatusCode
			}()
		}
		virtual.Eventually(t, "all of them wait", func() bool { return n.CallersForBackups() == 8 })
		if status, failure := n.call(http.MethodGet, "/cluster/backup", nil, nil); failure.Code != dfs.OverLimit {
			t.Fatalf("the ninth: %d %+v", status, failure)
		}
		n.must(http.MethodPost, "/mkdir", `{"path":"/meanwhile"}`, nil)
		end()
		for range 8 {
			if status := <-responses; status != http.StatusOK {
				t.Fatal(status)
			}
		}
		virtual.Eventually(t, "nobody waits", func() bool { return n.CallersForBackups() == 0 })
	})
}

// TestSlowReaderHoldsUpNothing: neither changes nor the stop.
func TestSlowReaderHoldsUpNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		deep := strings.Repeat("/"+strings.Repeat("a", 250), 15)
		for range 150 { // so much that it does not fit into the buffers of the connection
			n.must(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: "/" + dfs.RandomHex() + deep, Parents: true}, nil)
		}
		conn := n.dial("GET /cluster/backup HTTP/1.1\r\nHost: x\r\n\r\n")
		if _, err := io.ReadFull(conn, make([]byte, 100)); err != nil { // it has begun
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if n.CallersForBackups() != 1 {
			t.Fatal("the backup fits into the buffers: this test shows nothing")
		}
		n.must(http.MethodPost, "/mkdir", `{"path":"/meanwhile"}`, nil)
		began := time.Now()
		n.stop()
		if took := time.Since(began); took > 20*time.Second {
			t.Fatalf("the stop took %s", took)
		}
	})
}

// keepBackups has a NameNode keep three backups, in a directory that does not exist yet.
func keepBackups(config *namenode.Config) {
	config.BackupDir = config.MetaDir + "-backups"
	config.Set(clusterconfig.BackupInterval, "1s")
	config.Set(clusterconfig.BackupKeep, "3")
}

func backupsIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), ".dfsbackup") {
			names = append(names, entry.Name())
		}
	}
	return names
}

// TestKeptBackups: the newest few stay, whatever else lies there is left alone,
// and nothing is written when nothing was applied.
func TestKeptBackups(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		strangers := []string{"dfs-00000000-nn1-1.dfsbackup", "dfs-mine.dfsbackup", "notes.txt"}
		n := single(t, keepBackups, func(c *namenode.Config) {
			if err := os.MkdirAll(c.BackupDir, 0o700); err != nil {
				t.Fatal(err)
			}
			for _, name := range strangers {
				if err := os.WriteFile(filepath.Join(c.BackupDir, name), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
		})
		dir := n.config.BackupDir
		own := func() []string {
			return slices.DeleteFunc(backupsIn(t, dir), func(name string) bool { return slices.Contains(strangers, name) })
		}
		seen := make(map[string]bool)
		for len(seen) < 6 {
			n.must(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: "/" + dfs.RandomHex()}, nil)
			virtual.Eventually(t, "there is a new backup", func() bool {
				before := len(seen)
				for _, name := range own() {
					seen[name] = true
				}
				return len(seen) > before
			})
		}
		virtual.Eventually(t, "three are left", func() bool { return len(own()) == 3 })
		for _, name := range own() {
			f, err := os.Open(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			header, err := backup.Verify(f)
			if err != nil || header.NodeID != "nn1" {
				t.Fatalf("%+v, %v", header, err)
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range strangers {
			if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
		if age := n.metric("dfs_namenode_backup_age_seconds"); age == "" {
			t.Fatal("the metrics do not tell the age")
		}
	})
}

// TestBackupsOfOneThatIsCutOff are not younger than what they hold.
func TestBackupsOfOneThatIsCutOff(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t, keepBackups)
		rest := others(nodes, leader)
		age := func() float64 {
			seconds, err := strconv.ParseFloat(rest[0].metric("dfs_namenode_backup_age_seconds"), 64)
			if err != nil {
				return -1
			}
			return seconds
		}
		virtual.Eventually(t, "there is a young one", func() bool { a := age(); return a >= 0 && a < 1 })
		leader.stop()
		rest[1].stop()
		virtual.Eventually(t, "it is older than that", func() bool { return age() > 4 })
		response, err := rest[0].http.Get(rest[0].URL() + "/cluster/backup")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if header, err := backup.ReadHeader(response.Body); err != nil || time.Since(header.Created) < 4*time.Second {
			t.Fatalf("%+v, %v", header, err)
		}
	})
}

// TestBackupsThatFail are counted, and tried again.
func TestBackupsThatFail(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t, keepBackups, func(c *namenode.Config) {
			if err := os.WriteFile(c.BackupDir, nil, 0o600); err != nil { // no directory
				t.Fatal(err)
			}
		})
		virtual.Eventually(t, "the failure is counted", func() bool {
			failures := n.metric("dfs_namenode_backup_failures_total")
			return failures != "" && failures != "0"
		})
		n.must(http.MethodPost, "/mkdir", `{"path":"/meanwhile"}`, nil)
		if err := os.Remove(n.config.BackupDir); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "there is a backup", func() bool { return len(backupsIn(t, n.config.BackupDir)) > 0 })
	})
}

func TestBackupDirIsRefused(t *testing.T) {
	for _, dir := range []string{"", ".", "backups", "a/b"} {
		config := namenode.Config{MetaDir: "/x/meta", BackupDir: filepath.Join("/x/meta", dir)}
		if _, err := namenode.New(config); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%q: %v", dir, err)
		}
	}
	for _, dir := range []string{"/x/meta2", "/x", "/x/meta/../backups"} {
		if _, err := namenode.New(namenode.Config{MetaDir: "/x/meta", BackupDir: dir}); err != nil {
			t.Errorf("%q: %v", dir, err)
		}
	}
}

// beatFromNextTerm sends the heartbeat of a DataNode that has believed the successor of a leader.
func (d *fakeDataNode) beatFromNextTerm(n *nameNode) protocol.ErrorBody {
	d.t.Helper()
	group := n.membership()
	d.believes = protocol.IdentityReply{ClusterID: group.ClusterID, Term: group.Term + 1}
	_, failure := d.beat(n, func(h *protocol.HeartbeatRequest) { h.Term = d.believes.Term })
	return failure
}

// TestOldCopyLeads: a NameNode that leads alone learns from a DataNode that there
// was a later leader, and ends. One of several goes on, unless that one was of a
// later generation.
func TestOldCopyLeads(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		for what, test := range map[string]struct {
			change  func(*protocol.HeartbeatRequest)
			says    protocol.IdentityReply // the DataNode itself, when it is dialled
			refused dfs.Code
			ends    bool
		}{
			"a later term":          {func(h *protocol.HeartbeatRequest) { h.Term = 1 << 40 }, protocol.IdentityReply{Term: 1 << 40}, dfs.Conflict, true},
			"a later generation":    {func(h *protocol.HeartbeatRequest) { h.Generation = 1 }, protocol.IdentityReply{Generation: 1}, dfs.Conflict, true},
			"the first term":        {func(h *protocol.HeartbeatRequest) { h.Term = 1 }, protocol.IdentityReply{Term: 1}, "", false},
			"in another's name":     {func(h *protocol.HeartbeatRequest) { h.Term = 1 << 40 }, protocol.IdentityReply{Term: 1}, dfs.Conflict, false},
			"by nobody's":           {func(h *protocol.HeartbeatRequest) { h.Generation = 1 }, protocol.IdentityReply{}, dfs.Conflict, false},
			"of another cluster":    {func(h *protocol.HeartbeatRequest) { h.Generation = 1 }, protocol.IdentityReply{Generation: 1, ClusterID: "-"}, dfs.Unavailable, false},
			"without being dialled": {func(h *protocol.HeartbeatRequest) { *h = protocol.HeartbeatRequest{ID: "dn1", Term: 1 << 40} }, protocol.IdentityReply{Term: 1 << 40}, "", false},
		} {
			n := single(t)
			dn := newDataNode(t, "dn1")
			dn.believes = test.says
			switch dn.believes.ClusterID {
			case "": // that of the NameNode
				dn.believes.ClusterID = n.membership().ClusterID
			case "-": // none yet
				dn.believes.ClusterID = ""
			}
			_, failure := dn.beat(n, test.change)
			ended := n.HasFailed()
			if ended {
				err := n.mustFail("dfs namenode recover -id nn1 -meta-dir")
				if strings.Contains(err.Error(), " -after 1'") != (dn.believes.Generation == 1) {
					t.Errorf("%s: its advice is %v", what, err)
				}
			}
			if ended != test.ends || failure.Code != test.refused {
				t.Errorf("%s: it ends: %t, and answers %+v", what, ended, failure)
			}
		}
		alone, ahead := single(t), newDataNode(t, "dn1")
		if failure := ahead.beatFromNextTerm(alone); failure.Code != dfs.Conflict || !alone.HasFailed() {
			t.Errorf("the next term: it ends: %t, and answers %+v", alone.HasFailed(), failure)
		}
		_, leader := group(t)
		dn, other := newDataNode(t, "dn1"), newDataNode(t, "dn2")
		if _, failure := other.beat(leader, func(h *protocol.HeartbeatRequest) { h.Generation = 1 }); failure.Code != dfs.Unavailable {
			t.Errorf("in another's name: %+v", failure)
		}
		if _, failure := dn.beat(leader, func(h *protocol.HeartbeatRequest) { h.Term = 1 << 40 }); failure.Code != "" {
			t.Errorf("one of several: %+v", failure)
		}
		if leader.HasFailed() {
			t.Error("one of several ends")
		}
		time.Sleep(time.Second) // it was asked for its term, and is dialled once a second at most
		if failure := dn.beatFromNextTerm(leader); failure.Code != "" || leader.HasFailed() {
			t.Errorf("one of several, and the DataNode confirms it: it ends: %t, and answers %+v", leader.HasFailed(), failure)
		}
		time.Sleep(time.Second)
		dn.believes = protocol.IdentityReply{ClusterID: leader.membership().ClusterID, Generation: 1}
		if _, failure := dn.beat(leader, func(h *protocol.HeartbeatRequest) { h.Generation = 1 }); failure.Code != dfs.Conflict {
			t.Fatalf("one of several of an earlier generation: %+v", failure)
		}
		if leader.HasFailed() {
			t.Fatal("one DataNode of two ends a group")
		}
		other.believes = dn.believes
		virtual.Eventually(t, "it fails", func() bool {
			other.beat(leader, func(h *protocol.HeartbeatRequest) { h.Generation = 1 }) // not asked at each
			return leader.HasFailed()
		})
		leader.mustFail("restored or recovered since")
	})
}

// TestKeptAside: what a DataNode holds that nobody gave out is listed, counted,
// and let go of only by who knows how much it is.
func TestKeptAside(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := backUp(t)
		dir := filepath.Join(t.TempDir(), "meta")
		if _, err := renewal.Restore(port.Context(t), renewal.RestoreConfig{ID: "nn1", MetaDir: dir, File: b.file}); err != nil {
			t.Fatal(err)
		}
		n := b.begin(t, dir)
		dn := newDataNode(t, "dn1")
		lost := []dfs.ChunkID{5, 7, 9}
		if _, failure := dn.beat(n, func(h *protocol.HeartbeatRequest) { h.Added, h.ChunkCount = lost, 3 }); failure.Code != "" {
			t.Fatalf("%+v", failure)
		}
		var report protocol.FsckReply
		n.must(http.MethodGet, "/fsck", nil, &report)
		if report.KeptAside != 3 || n.metric("dfs_namenode_chunks_kept_aside") != "3" {
			t.Fatalf("%+v", report)
		}
		var page protocol.KeptReply
		n.must(http.MethodGet, "/cluster/kept?limit=2", nil, &page)
		if page.Total != 3 || page.Droppable != 3 || len(page.Chunks) != 2 || page.Chunks[1].Chunk != 7 || page.Cursor != dfs.ChunkID(7).String() || !slices.Equal(page.Chunks[0].Nodes, []dfs.NodeID{"dn1"}) {
			t.Fatalf("%+v", page)
		}
		n.must(http.MethodGet, "/cluster/kept?cursor="+page.Cursor, nil, &page)
		if len(page.Chunks) != 1 || page.Chunks[0].Chunk != 9 || page.Cursor != "" {
			t.Fatalf("%+v", page)
		}
		for _, query := range []string{"?limit=0", "?limit=x", "?cursor=x"} {
			if status, _ := n.call(http.MethodGet, "/cluster/kept"+query, nil, nil); status != http.StatusBadRequest {
				t.Fatalf("%s: %d", query, status)
			}
		}
		for _, lose := range []int64{0, 2, 4, -1} {
			if _, failure := n.call(http.MethodPost, "/cluster/kept", protocol.DropKeptRequest{Lose: lose}, nil); failure.Code != dfs.Conflict || !strings.Contains(failure.Message, "3 can be deleted") {
				t.Fatalf("%d: %+v", lose, failure)
			}
		}
		var dropped protocol.DropKeptReply
		n.must(http.MethodPost, "/cluster/kept", protocol.DropKeptRequest{Lose: 3}, &dropped)
		n.must(http.MethodGet, "/cluster/kept", nil, &page)
		if dropped.Dropped != 3 || page.Total != 0 || len(page.Chunks) != 0 {
			t.Fatalf("%+v, %+v", dropped, page)
		}
	})
}
