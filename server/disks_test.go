package server

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// diskBed is a server, as far as its disks go. Their names are below the working directory.
type diskBed struct {
	t   *testing.T
	dir *serverdir.Dir
}

// newDiskBed has the record of version 0.6.0, and a store in each of the directories.
func newDiskBed(t *testing.T, names string) diskBed {
	t.Chdir(t.TempDir())
	dir, err := serverdir.Open("server", true)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	b := diskBed{t, dir}
	record := &serverdir.Record{NameNodeID: "s", DataNodeID: "s", Welcomed: true, Host: "127.0.0.1", Voters: 3, DataDirs: b.paths(names)}
	b.openAndSave(record)
	return b
}

func (b diskBed) paths(names string) (paths []string) {
	for name := range strings.FieldsSeq(names) {
		paths = append(paths, filepath.Join(filepath.Dir(b.dir.Path), name))
	}
	return paths
}

func (b diskBed) openAndSave(record *serverdir.Record) {
	b.t.Helper()
	store, err := chunkstore.Open(chunkstore.Config{Dirs: record.DataDirs, NodeID: record.DataNodeID})
	if err != nil {
		b.t.Fatal(err)
	}
	if err := cmp.Or(store.Close(), b.dir.Save(record)); err != nil {
		b.t.Fatal(err)
	}
}

func (b diskBed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b diskBed) load() *serverdir.Record {
	b.t.Helper()
	record, err := b.dir.Load()
	b.must(err)
	return record
}

// start does to the disks what a start does, and returns why it is refused.
func (b diskBed) start(add, drop string) error {
	b.t.Helper()
	record := b.load()
	flags := &Config{DataDirs: b.paths(add), dropDirs: b.paths(drop)}
	s := quietSetup(b.dir, flags, record)
	if err := s.changeDisks(); err != nil {
		return cmp.Or(b.dir.Undo(), err)
	}
	b.openAndSave(record)
	return nil
}

// expect makes sure which directories are remembered, and which of them have a store.
func (b diskBed) expect(remembered, stores string) {
	b.t.Helper()
	record := b.load()
	var found []string
	for _, store := range storesOn(lookAtDisks(record.DataDirs)) {
		found = append(found, store.Dir)
	}
	if !slices.Equal(record.DataDirs, b.paths(remembered)) || !slices.Equal(found, b.paths(stores)) {
		b.t.Fatalf("it remembers %q, with stores in %q; want %q and %q", record.DataDirs, found, remembered, stores)
	}
}

func TestDisksOfAServer(t *testing.T) {
	type start struct {
		move, to  string // disks change their places before the start
		add, drop string
		rejection string
	}
	for name, test := range map[string]struct {
		disks              string
		starts             []start
		remembered, stores string
	}{
		"a disk is added":         {"a", []start{{add: "b"}, {}, {add: "b"}}, "a b", "a b"},
		"a shorter list":          {"a b", []start{{add: "a"}}, "a b", "a b"},
		"one of two is unmounted": {"a b", []start{{move: "a", to: "x", add: "a b"}, {add: "c"}}, "a b c", "b c"},
		"the only one is unmounted": {"a", []start{
			{move: "a", to: "x", rejection: "may not be mounted"}, {add: "a", rejection: "may not be mounted"}, {add: "b", rejection: "may not be mounted"},
			{move: "x", to: "a"},
		}, "a", "a"},
		"one that the others do not know is unmounted": {"a b", []start{
			{move: "b", to: "x", add: "c"}, {move: "x a c", to: "b y z", rejection: "/c is missing"},
		}, "a b c", "b"},
		"a disk has moved": {"a b", []start{{move: "a", to: "c", add: "c", rejection: "or has moved"}, {add: "c", drop: "a"}}, "b c", "b c"},
		"a disk is dropped": {"a b", []start{
			{drop: "c", rejection: "is none of"}, {drop: "a b", rejection: "would leave no"},
			{move: "a", to: "x", drop: "a"}, {drop: "a"},
		}, "b", "b"},
		"all working disks are drained into a new one": {"a b", []start{{drop: "a b", add: "c"}}, "a b c", "a b c"},
		"one of two is replaced in its place":          {"a b", []start{{move: "a", to: "x", drop: "a", add: "a"}}, "b a", "b a"},
		"flags that stay replace no second time": {"a", []start{
			{move: "a", to: "x", drop: "a", add: "a"}, {move: "a", to: "y", drop: "a", add: "a", rejection: "start once without it"},
		}, "a", ""},
		"the only one is replaced twice": {"a", []start{
			{move: "a", to: "x", drop: "a", add: "a"}, {move: "a", to: "y", rejection: "--drop-data-dir"}, {drop: "a", add: "a"},
		}, "a", "a"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newDiskBed(t, test.disks)
			for i, start := range test.starts {
				for n, from := range strings.Fields(start.move) {
					if err := os.Rename(from, strings.Fields(start.to)[n]); err != nil {
						t.Fatal(err)
					}
				}
				err := b.start(start.add, start.drop)
				if (err == nil) != (start.rejection == "") || err != nil && !strings.Contains(err.Error(), start.rejection) {
					t.Fatalf("start %d: %v; want %q", i, err, start.rejection)
				}
			}
			b.expect(test.remembered, test.stores)
		})
	}
}

func TestAWorkingDiskIsDrainedBeforeItIsDropped(t *testing.T) {
	b := newDiskBed(t, "a b")
	for _, drop := range []string{"a", "a", ""} {
		b.must(b.start("", drop))
		b.expect("a b", "a b")
		if draining := b.load().Draining; !slices.Equal(draining, b.paths("a")) {
			t.Fatalf("%q are draining", draining)
		}
	}
	if err := b.start("", "b"); err == nil || !strings.Contains(err.Error(), "would leave no") {
		t.Fatalf("dropping the target of the drain: %v", err)
	}
	b.must(os.CopyFS("c", os.DirFS("a")))
	b.must(b.start("c", "a")) // a copy takes its place at once
	b.expect("b c", "b c")
	if draining := b.load().Draining; len(draining) > 0 {
		t.Fatalf("%q are draining", draining)
	}
}

func TestAnErasedDiskIsRemovedAndAnUnmountedOneIsNot(t *testing.T) {
	b := newDiskBed(t, "a b")
	b.must(b.start("", "a"))
	b.must(os.Rename("a", "away"))
	b.must(b.start("", ""))
	b.expect("a b", "b")

	// A drain tells the other stores, erases its directory, and is killed before it saves the record.
	store, err := chunkstore.Open(chunkstore.Config{Dirs: b.paths("b"), NodeID: "s"})
	b.must(err)
	b.must(cmp.Or(store.Close(), os.Mkdir("a", 0o700)))
	b.must(b.start("a b", ""))
	b.expect("b", "b")
	if record := b.load(); len(record.Draining) > 0 || !slices.Equal(record.Removed, b.paths("a")) {
		t.Errorf("%q are draining, and %q removed", record.Draining, record.Removed)
	}
}

// A cluster that requires encryption admits no server that reports nothing of its directory.
func TestEncryptionOfARelativeDirIsReported(t *testing.T) {
	b := newDiskBed(t, "a")
	keyring, err := unlockServerDir("server", "")
	b.must(err)
	if keyring.Report(b.dir.Path).Method == "" {
		t.Errorf("nothing is known of %s", b.dir.Path)
	}
}

// The target of a drain has died, and was removed.
func TestAServerStartsWithOnlyADrainingDisk(t *testing.T) {
	b := newDiskBed(t, "a b")
	b.must(b.start("", "a"))
	registry := diskRegistry{&server{flags: new(Config), dir: b.dir, record: b.load()}}
	b.must(registry.Remove(t.Context(), b.paths("b")[0]))
	b.must(b.start("", ""))
	b.expect("a", "a")
}

func TestAFlagThatStaysBringsNoRemovedDiskBack(t *testing.T) {
	b := newDiskBed(t, "a b")
	flags := &Config{DataDirs: b.paths("a b")}
	registry := diskRegistry{&server{flags: flags, dir: b.dir, record: b.load()}}
	b.must(registry.Remove(t.Context(), b.paths("a")[0]))
	b.must(os.RemoveAll("a"))
	b.must(b.start("a b", ""))
	b.must(b.start("", "a"))
	b.expect("b", "b")
	b.must(b.start("a", ""))
	b.expect("b a", "b a")
	if err := registry.Prepare(b.dir.File(serverdir.Backups)); err == nil {
		t.Error("a directory of the server itself can be added")
	}
}

func TestListsOfDirectories(t *testing.T) {
	odd := filepath.Join(t.TempDir(), "a,/b $c:ssd")
	if err := os.MkdirAll(odd, 0o700); err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{
		"/d1,/d2": "/d1|/d2", " /d1/, /d2 ,/d1,": "/d1|/d2", "/my disk": "/my disk", odd: odd,
		"/d1:ssd,/d2/:hdd,/d3": "/d1=ssd|/d2=hdd|/d3", odd + ":hdd": odd + "=hdd",
		"/d1 /d2": "several paths", "/d1:/d2": "several paths", "/d1,~/d2": "not expanded", "$HOME/d": "not expanded", "/d/${N}": "not expanded",
		"[/d1, /d2]": "brackets", `"/d1"`: "quotes", ",": "is empty", "/mnt/a,b": "full and relative",
	} {
		dirs, kinds, err := directoryList("--data-dir", []string{value})
		for i, dir := range dirs {
			if kinds[dir] != "" {
				dirs[i] += "=" + kinds[dir]
			}
		}
		if err == nil && strings.Join(dirs, "|") != want || err != nil && (want[0] == '/' || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %q, %v; want %q", value, dirs, err, want)
		}
	}
}

func TestSeedFromEnvironment(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("saved", []byte("\ufeffhunter2hunter2\r\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for variables, rejection := range map[string]string{
		"ACCESS_KEY=app|SECRET_KEY=hunter2hunter2|BUCKETS=one, two,": "",
		"ACCESS_KEY=app\r|SECRET_KEY_FILE=saved|BUCKETS=one,two":     "",
		"ACCESS_KEY=app":                                  "must be given together",
		"ACCESS_KEY=app|SECRET_KEY=":                      "$DFS_INIT_SECRET_KEY is empty",
		"ACCESS_KEY=app|SECRET_KEY=hunter2":               "8 to 256 bytes",
		`ACCESS_KEY=app|SECRET_KEY="hunter2hunter2"`:      "the quotes",
		"SECRET_KEY=hunter2hunter2|SECRET_KEY_FILE=saved": "are both set",
		"ACCESS_KEY=app|SECRET_KEY_FILE=none":             "$DFS_INIT_SECRET_KEY_FILE: ",
		"BUCKETS=one two":                                 "separate names with commas",
		"BUCKET=one":                                      "$DFS_INIT_BUCKET is not known",
	} {
		t.Run(rejection, func(t *testing.T) {
			for variable := range strings.SplitSeq(variables, "|") {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(seedPrefix+name, value)
			}
			got, err := seedFromEnvironment()
			switch {
			case rejection != "":
				if err == nil || !strings.Contains(err.Error(), rejection) || strings.Contains(err.Error(), "hunter2") {
					t.Errorf("%q: %v", variables, err)
				}
			case err != nil || got.credential.ID != "app" || got.credential.Secret != "hunter2hunter2" || !slices.Equal(got.buckets, []string{"one", "two"}):
				t.Errorf("%q: %+v, %v", variables, got, err)
			}
		})
	}
}
