//go:build linux

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestSerialFsyncs holds how many fsyncs in a row a program on a mount waits for. Then the
// leader's fsync fails, which must end its NameNode. It is not parallel: beside other clusters, hardly any
// count is undisturbed.
func TestSerialFsyncs(t *testing.T) {
	faults.Duration(t)
	b := faults.New(t, faults.Options{Servers: make([]faults.Server, 3)})
	shellOf(t, b, "s1").awaitStatus("three servers vote", func(s *health.Status) bool { return len(liveVoters(s)) == 3 })
	dir, _ := b.Mount(b.Key("alice", "write:/"))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.Create(filepath.Join(dir, "file"))
	must(err)
	defer file.Close()
	write := func() {
		_, err := file.WriteAt(make([]byte, 4096), 0)
		must(err)
		must(file.Sync())
	}
	write()

	syncs := b.SlowSyncs(50 * time.Millisecond)
	wantSerial(t, b, "a synced small write", 2, func() int { return syncs.Serial(write) })
	wantSerial(t, b, "an unlink", 1, func() int {
		name := filepath.Join(dir, "doomed")
		must(os.WriteFile(name, nil, 0o600))
		return syncs.Serial(func() { must(os.Remove(name)) })
	})
	syncs.Stop()

	leader := b.LeaderAmong(b.NameNodes()...)
	b.FailSyncs(leader, filepath.Join(b.MetaDir(leader), "raft", "raft.journal"))
	write()
	b.WaitUntil("the failed fsync has ended the leader's NameNode", func() bool {
		return strings.Contains(b.Log(leader), `continues without its NameNode, and retries: error="the disk failed`)
	})
	write()
}

// wantSerial counts until one run is undisturbed: noise can only add to a count.
func wantSerial(t *testing.T, b *faults.Bed, what string, want int, count func() int) {
	t.Helper()
	var counts []int
	defer func() { t.Logf("serial fsyncs of %s: %v", what, counts) }()
	b.WaitUntil(fmt.Sprintf("%s waits for %d fsyncs in a row", what, want), func() bool {
		got := count()
		counts = append(counts, got)
		if got < want {
			t.Fatalf("%s returned after %d fsyncs in a row, and needs %d to be durable", what, got, want)
		}
		return got == want
	})
}
