//go:build linux

package faults

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestAServerGetsItsNameNodeBackByItself(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := faults.New(t, faults.Options{Servers: []faults.Server{quickServer, quickServer, quickServer}})
	o := shellOf(t, b, "s1")
	whole := func(s *health.Status) bool { return s.State == health.Healthy && len(liveVoters(s)) == 3 }
	rollBack := func(restarts int) func() {
		return func() {
			snapshot := b.CopyDir("s3")
			for range restarts {
				b.Start("s3")
				b.WaitReady()
				o.expect(0, "", "head -c 300000 /dev/urandom | dfs put -q - /file-$$")
				o.awaitStatus("s3 has its replica", whole)
				b.Stop("s3")
			}
			b.PutBack("s3", snapshot)
		}
	}
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		name  string
		harm  func()
		aside int // meta-dirs
	}{
		{"a rollback over one restart", rollBack(1), 1},
		{"a rollback over two restarts", rollBack(2), 1},
		{"a lost meta-dir", func() { must(os.RemoveAll(b.MetaDir("s3"))) }, 0},
		{"a damaged meta-dir", func() { must(os.WriteFile(filepath.Join(b.MetaDir("s3"), "identity.json"), []byte("{"), 0o600)) }, 1},
	} {
		b.Stop("s3")
		test.harm()
		b.Start("s3")
		o.awaitStatus("s3 is back after "+test.name, whole)
		o.expect(0, "", "dfs admin scrub --wait") // every replica that the leader counts is there
		aside, err := filepath.Glob(b.MetaDir("s3") + ".old-*")
		if err != nil || len(aside) != test.aside {
			t.Fatalf("after %s, %q are set aside (%v)", test.name, aside, err)
		}
		for _, dir := range aside {
			must(os.RemoveAll(dir))
		}
	}

	// The env file has the key admin, which a NameNode without a quorum may not know.
	o.expect(0, "", "dfs admin key new spare --grant admin >/dev/null && dfs admin key disable admin")
	o.expect(0, "HEALTHY", "dfs status")
	o.expect(0, "HEALTHY", "dfs top --count 1")
	b.Kill("s1", "s2", "s3")
	b.Start("s1")
	b.WaitUntil("the status advises on servers", func() bool {
		_, code := o.run("dfs status | grep -A9 's2 and s3 cannot be reached' | grep 'systemctl start dfs.\\.'")
		return code == 0
	})
	o.expect(0, "NO QUORUM", "dfs top --count 1")
}

func TestVotesMoveToOtherRacks(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	inRack := func(rack string) faults.Server {
		return faults.Server{Env: append(slices.Clone(quickServer.Env), "DFS_DATANODE_RACK="+rack)}
	}
	b := faults.New(t, faults.Options{Servers: []faults.Server{inRack("a"), inRack("a"), inRack("a")}})
	o := shellOf(t, b, "s1")
	b.AddServer(inRack("b"))
	last := b.AddServer(inRack("c"))
	o.awaitStatus("each rack has one vote", func(s *health.Status) bool {
		survivable := func(r health.Rack) bool { return r.Votes == 1 && r.KeepsQuorum }
		return len(s.NameNodes) == 3 && len(s.Racks) == 3 && survivable(s.Racks[0]) && survivable(s.Racks[1]) && survivable(s.Racks[2])
	})

	// Those that gave up their votes are spares.
	o.expect(0, "is removed", "dfs admin remove "+last)
	o.awaitStatus("rack a fills the vacancy", func(s *health.Status) bool {
		return len(s.Racks) == 3 && s.Racks[0].Votes == 2 && s.Racks[2].Votes == 0
	})
}
