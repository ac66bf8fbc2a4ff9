package cli_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestPolicy(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newCluster(t, 1, 3)
		s.ok("mkdir", "/a")
		s.ok("upload", writeFile(t, filepath.Join(t.TempDir(), "f"), strings.Repeat("x", 100_000)), "/old")
		s.ok("cp", "/old", "/a/f")
		s.misused("give a setting", "policy", "set", "/a")
		s.misused("not a redundancy", "policy", "set", "/a", "--redundancy", "4+9")
		s.misused("not a time", "policy", "set", "/a", "--encode-after", "-1h")
		s.fails("--allow-weaker", "policy", "set", "/a", "--redundancy", "2+1")
		s.fails("3 are in service", "policy", "set", "/a", "--redundancy", "4")
		expectWords(t, s.ok("policy", "set", "/a", "--redundancy", "4+2", "--encode-after", "2d"), "4+2 (from /a)", "48h0m0s", "replication 3 on 3 DataNodes", "any 2 DataNodes")
		s.ok("policy", "wait", "/a")
		expectWords(t, s.ok("policy", "set", "/a", "--redundancy", "2+1", "--allow-weaker"), "2+1 on 3 DataNodes", "1.5 times", "one bad block", "higher replication")
		s.fails("higher replication", "policy", "wait", "/a") // that of the original, which shares the chunk
		var policy client.Policy
		if decode(t, s.run("policy", "show", "--json", "/a/f"), &policy); policy.Bytes != 100_000 || policy.Replication != 2 || policy.Waiting[0].Cause != "replication" {
			t.Errorf("%+v", policy)
		}
		expectWords(t, s.ok("policy", "rm", "/a"), "3 (default)", "24h0m0s (default)")
		expectWords(t, s.ok("fsck"), "margin")
	})
}
