package cli_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

func TestNextStartChecksAndStoresFlags(t *testing.T) {
	dir := serverdir.Inspect(filepath.Join(t.TempDir(), "new"))
	nextStart := func(args string) string {
		got := run(t, cli.Main, "", append([]string{"server", "next-start", "--dir", dir.Path}, strings.Fields(args)...)...)
		return got.out + got.errors
	}
	for _, step := range []struct{ args, says string }{
		{"", "no flags wait"},
		{"--cancel", "no flags wait"},
		{"--voters 5", "not the directory of a server"},
		{"--init --data-dir /a,b", "full and relative"},
		{"--init --bind 203.0.113.77", "not an address of this machine"},
		{"--init --tls-cert /nope --tls-key /nope", "cannot be used"},
		{"--init --config /nope.yaml", "--config:"},
		{"--init --secret-file /nope", "--secret-file:"},
		{"--init --data-dir /d1 --data-dir /d2", "--init=true"},
		{"--voters 99", "--voters is 99"},
		{"--join-file token", "as a full path"},
		{"--join nonsense", "--join"},
		{"--cancel --init", "takes no flags"},
		{"", "--data-dir=/d1 --data-dir=/d2"},
		{"--init --tls-cert none --json", `{"changed":true,"flags":["--init=true","--tls-cert=none"]}`},
		{"--init --tls-cert none --json", `"changed":false`},
		{"--cancel --json", `{"changed":true,"flags":[]}`},
		{"--cancel --json", `"changed":false`},
		{"--json", `{"flags":[]}`},
	} {
		if got := nextStart(step.args); !strings.Contains(got, step.says) {
			t.Errorf("%q: %s", step.args, got)
		}
	}
	if err := dir.Save(&serverdir.Record{NameNodeID: "s1", DataNodeID: "s1", Welcomed: true}); err != nil {
		t.Fatal(err)
	}
	if got := nextStart("--init"); !strings.Contains(got, "has a cluster already") {
		t.Errorf("--init for a server: %s", got)
	}
	if got := nextStart("--id other"); !strings.Contains(got, "cannot be changed") {
		t.Errorf("another --id: %s", got)
	}
	for _, step := range []struct{ args, says string }{
		{"--init --id s1 --data-dir " + dir.File(serverdir.Data), `{"changed":false,"flags":[]}`},
		{"--peers host1,host2", `{"changed":false,"flags":[]}`},
		{"--join-file /gone", `{"changed":false,"flags":[]}`},
		{"--init --id other", "cannot be changed"},
		{"--init --advertise new --data-dir /d1 --tls-cert none", "differs in --advertise, --data-dir;"},
		{"--peers host1 --advertise new", `{"changed":true,"flags":["--advertise=new","--peers=host1"]}`},
		{"--init", `{"changed":false,"flags":["--advertise=new","--peers=host1"]}`},
	} {
		if got := nextStart(step.args + " --if-not-exists --json"); !strings.Contains(got, step.says) {
			t.Errorf("%q with --if-not-exists: %s", step.args, got)
		}
	}
}
