package server

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/server/serverdir"
)

func TestStoredFlagsApplyOnce(t *testing.T) {
	dir := serverdir.Inspect(t.TempDir())
	start := func() *Config {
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
	store := func(args string) {
		t.Helper()
		flags, err := parseFlags(append(strings.Fields(args), "--dir", dir.Path))
		if err == nil {
			_, err = SetNextStart(flags, false, false)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	store("--peers host1 --advertise new --data-dir /d2 --drop-data-dir /d3 --tls-cert none")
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
	store("--voters 5") // while that start is under way
	if err := explainStored(io.EOF, dir); !strings.Contains(err.Error(), "--voters=5; 'dfs server next-start --cancel") {
		t.Errorf("a start that fails: %v", err)
	}
	record := &serverdir.Record{NameNodeID: "s1", DataNodeID: "s1", Dropped: []string{"/d3"}}
	if err := (&storedFlags{dir, f.stored}).finish(record); err != nil || record.Dropped != nil {
		t.Fatalf("%v; still dropped: %s", err, record.Dropped)
	}
	if f = start(); f.Voters != 5 || f.Host != "old" {
		t.Errorf("the later flags are lost: %+v", f)
	}
	if err := (&storedFlags{dir, f.stored}).finish(record); err != nil {
		t.Fatal(err)
	}
	if f = start(); f.stored != nil {
		t.Errorf("still stored: %s", f.stored)
	}
}
