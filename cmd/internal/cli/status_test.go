package cli_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestFirstScreen(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newCluster(t, 1, 3)
		s.ok("upload", "--replication", "2", "-", "/f")
		s.waitFor(0, []string{"HEALTHY: Every file", "3 of 3 up", "19 B; files and directories: 1;", "at 3 replicas", "Notices", "-backup-dir"}, "status")
		var status health.Status
		decode(t, s.run("status", "--json"), &status)
		if status.State != health.Healthy || status.Capacity.UsableFree <= 0 || status.Capacity.RawFree < 2*status.Capacity.UsableFree {
			t.Errorf("%+v", status)
		}
		s.waitFor(0, []string{"COPIES", " 3 ", "roomy"}, "df")
		s.waitFor(0, []string{`"usable_free"`, `"capacity"`, `"replication": 2`}, "df", "--json")

		for i := range int64(5) {
			s.ok("mkdir", fmt.Sprint("/d", i))
			if decode(t, s.run("status", "--json"), &status); status.Totals.Names != i+2 {
				t.Errorf("%d names are counted after %d were made", status.Totals.Names, i+2)
			}
		}
		if s.ok("admin", "locate", "/f"); strings.Contains(s.ok("admin", "events"), "ordered") {
			t.Error("a look at where chunks lie counts as an order")
		}
		s.ok("admin", "undrain", "dn2")
		s.waitFor(0, []string{"ordered   The operator put node dn2 back into service, from 127.0.0.1.", "NameNode nn1 leads"}, "admin", "events", "--since", "1h")
		s.equal("", "admin", "events", "--since", "1ns")
		if frames := s.ok("top", "--count", "2", "--interval", "200ms"); strings.Count(frames, "DATANODE") != 2 || !strings.Contains(frames, "put node dn2 back into service") || strings.Contains(frames, "\x1b") {
			t.Errorf("top: %s", frames)
		}
		s.misused("--interval", "top", "--interval", "0s")
		s.misused("--since", "admin", "events", "--since", "-1h")

		good := writeFile(t, t.TempDir()+"/good.yaml", "datanode:\n  id: dn4\n  addr: 127.0.0.1:1\n  reserve: 1MiB\n  data-dir: ["+t.TempDir()+"/data]\n")
		s.waitFor(0, []string{"127.0.0.1:1 is free for datanode dn4", "reaches all 4 running daemons", "WARNING  backups"}, "doctor", good)
		s.waitFor(1, []string{"FAILED   settings", "bad.yaml:2"}, "doctor", writeFile(t, t.TempDir()+"/bad.yaml", "datanode:\n  colour: red\n"))
	})
}

func TestFirstScreenWithoutACluster(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		if got := run(t, cli.Main, "", "--namenodes", "http://127.0.0.1:1", "status"); got.code != 3 || got.out != "" || strings.Count(got.errors, "\n") != 1 {
			t.Errorf("status: %+v", got)
		}
		if got := run(t, cli.Main, "", "--namenodes", "http://127.0.0.1:1", "top", "--count", "1"); got.code != 0 || !strings.HasPrefix(got.out, "NO RESPONSE") {
			t.Errorf("top: %+v", got)
		}
	})
}
