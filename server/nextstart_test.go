package server

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// runNextStart returns what 'dfs server next-start' prints, or its error.
func runNextStart(dir *serverdir.Dir, args string) string {
	var printed strings.Builder
	out := io.Writer(&printed)
	command := nextStartCommand(&daemon.Console{Stdout: &out})
	command.Flags().String("secret-file", "", "")
	command.Flags().Bool("quiet", false, "")
	command.Flags().Bool("json", false, "")
	command.SilenceErrors, command.SilenceUsage = true, true
	command.SetArgs(append(strings.Fields(args), "--dir", dir.Path))
	if err := command.Execute(); err != nil {
		return err.Error()
	}
	return printed.String()
}

func TestNextStartChecksAndStoresFlags(t *testing.T) {
	dir := serverdir.Inspect(filepath.Join(t.TempDir(), "new"))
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
		if got := runNextStart(dir, step.args); !strings.Contains(got, step.says) {
			t.Errorf("%q: %s", step.args, got)
		}
	}
	if err := dir.Save(&serverdir.Record{NameNodeID: "s1", DataNodeID: "s1", Welcomed: true}); err != nil {
		t.Fatal(err)
	}
	if got := runNextStart(dir, "--init"); !strings.Contains(got, "has a cluster already") {
		t.Errorf("--init for a server: %s", got)
	}
	if got := runNextStart(dir, "--id other"); !strings.Contains(got, "cannot be changed") {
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
		if got := runNextStart(dir, step.args+" --if-not-exists --json"); !strings.Contains(got, step.says) {
			t.Errorf("%q with --if-not-exists: %s", step.args, got)
		}
	}
	runNextStart(dir, "--voters 5")
	if err := explainStored(io.EOF, dir); !strings.Contains(err.Error(), "--voters=5; 'dfs server next-start --cancel") {
		t.Errorf("a start that fails: %v", err)
	}
}

func TestStoredFlagsApplyOnce(t *testing.T) {
	dir := serverdir.Inspect(t.TempDir())
	start := func() *serverFlags {
		t.Helper()
		flags, err := parseFlags(strings.Fields("--init --quiet --advertise old --data-dir /d1 --tls-cert /c --tls-key /k"))
		if err == nil {
			flags, err = withNextStart(flags, dir)
		}
		if err != nil {
			t.Fatal(err)
		}
		return flags
	}
	runNextStart(dir, "--peers host1 --advertise new --data-dir /d2 --drop-data-dir /d3 --tls-cert none")
	f := start()
	if f.init || !f.quiet || len(f.peers) != 1 || f.Host != "new" || f.TLSKey != "" || !slices.Equal(f.DataDirs, []string{"/d1", "/d2"}) {
		t.Errorf("with stored flags: %+v", f)
	}
	if !slices.Contains(f.overridden, "--advertise=old") {
		t.Errorf("overridden: %s", f.overridden)
	}

	if err := dir.Save(&serverdir.Record{NameNodeID: "s1", DataNodeID: "s1"}); err != nil {
		t.Fatal(err)
	}
	runNextStart(dir, "--voters 5") // while that start is under way
	record := &serverdir.Record{NameNodeID: "s1", DataNodeID: "s1", Dropped: []string{"/d3"}}
	if err := (&nextStart{dir, f.stored}).finish(record); err != nil || record.Dropped != nil {
		t.Fatalf("%v; still dropped: %s", err, record.Dropped)
	}
	if f = start(); f.Voters != 5 || f.Host != "old" {
		t.Errorf("the later flags are lost: %+v", f)
	}
	if err := (&nextStart{dir, f.stored}).finish(record); err != nil {
		t.Fatal(err)
	}
	if f = start(); f.stored != nil {
		t.Errorf("still stored: %s", f.stored)
	}
}
