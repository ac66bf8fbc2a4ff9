package dashboard_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

type trashRow struct {
	ID      string `json:"id"`
	FirstID string `json:"first_id"`
	Path    string `json:"path"`
	Key     string `json:"key"`
	Items   int    `json:"items"`
	Bucket  string `json:"bucket"`
}

// wantTrash holds the rows against "PATH:ITEMS ...", and returns them.
func (s *site) wantTrash(want, query, key string) []trashRow {
	s.t.Helper()
	rows := decode[struct{ Rows []trashRow }](s, "GET trash?"+query, nil, key).Rows
	var got []string
	for _, row := range rows {
		got = append(got, fmt.Sprint(row.Path, ":", row.Items, row.Bucket))
	}
	if strings.Join(got, " ") != want {
		s.t.Fatalf("the trash at %q has %q, want %q", query, got, want)
	}
	return rows
}

func (s *site) sendRows(text, line, key string, rows ...trashRow) {
	s.t.Helper()
	body, err := json.Marshal(rows)
	must(s.t, err)
	s.expect(200, text, line, strings.NewReader(string(body)), key)
}

// create makes files that hold their names.
func (s *site) create(names ...string) {
	for _, name := range names {
		inproc.Put(s.t, s.operator, name, []byte(name))
	}
}

func (s *site) delete(key string, names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.expect(200, "", "POST delete?path="+name, nil, key)
	}
}

func (s *site) wantFiles(dir, want string) {
	s.t.Helper()
	var got []string
	for e, err := range s.operator.Walk(s.t.Context(), dir, client.WalkOptions{}) {
		must(s.t, err)
		if !e.IsDir() {
			got = append(got, e.Name)
		}
	}
	if strings.Join(got, " ") != want {
		s.t.Errorf("%s has %q, want %q", dir, got, want)
	}
}

func TestAFolderIsOneRowOfTheTrash(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 3})
		alice, bob, boss := s.key("alice", "write:/t"), s.key("bob", "write:/t"), s.key("boss", "admin")
		s.create("/t/f/junk", "/t/f/a", "/t/f/bobs", "/t/f/sub/b", "/t/fx", "/t/y", "/t/z")
		s.delete(alice, "/t/f/junk")
		time.Sleep(2 * time.Minute)
		s.delete(alice, "/t/f/a") // as an editor saves
		s.create("/t/f/a")
		s.delete(alice, "/t/f/a", "/t/f/sub/b", "/t/fx", "/t/f/sub")
		s.delete(bob, "/t/f/bobs")
		s.delete(alice, "/t/f", "/t/y")

		rows := s.wantTrash("/t/y:1 /t/f:5 /t/fx:1 /t/f/junk:1", "", alice)
		s.wantTrash("/t/y:1 /t/f:5 /t/f/bobs:1 /t/fx:1 /t/f/junk:1", "", boss)
		s.wantTrash("/t/f:1 /t/f/sub:2 /t/f/a:1 /t/f/a:1 /t/f/junk:1", "path=/t/f", alice)
		s.wantTrash("/t/f/sub:2", "text=SUB", alice)
		s.expect(200, `"key":"bob","type":"delete","path":"/t/f/bobs"`, "GET history?path=/t/f/bobs", nil, alice)
		s.expect(200, `"records":[]`, "GET history?path=/", nil, alice)
		s.wantTrash("/t/fx:1 /t/f/junk:1", "after="+rows[1].ID, alice)

		s.sendRows(`"restored":0,"refused":0`, "PUT trash/restore", bob, rows...)
		s.sendRows("", "PUT trash/empty", bob, rows...)
		s.sendRows(`"restored":5,"refused":0,"failed":[],"others":1`, "PUT trash/restore", alice, rows[:2]...)
		s.wantFiles("/t", "f/a f/sub/b y z")
		rows = s.wantTrash("/t/fx:1 /t/f/a:1 /t/f/junk:1", "", alice)
		s.sendRows(`"restored":1,"refused":1,"failed":[{"key":"/t/f/a","message":"/t/f/a exists"}]`, "PUT trash/restore", alice, rows[:2]...)
		s.sendRows("", "PUT trash/empty", alice, rows[1:]...)
		s.wantTrash("/t/f/bobs:1", "", boss)
		for _, body := range []string{"", "[]", `[{"path":"a/../.."}]`, `{"path":"/"}`} {
			s.expect(400, "", "PUT trash/empty", strings.NewReader(body), boss)
		}
	})
}

func TestAFolderWithoutFilesIsOneRowOfTheTrash(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 3})
		alice := s.key("alice", "write:/home/alice")
		s.create("/home/alice/f/a", "/home/alice/f/sub/b", "/home/alice/x", "/home/alice/y")
		s.delete(alice, "/home/alice/f/a", "/home/alice/x", "/home/alice/f/sub/b")
		rows := s.wantTrash("/home/alice/f:2 /home/alice/x:1", "", alice)
		s.sendRows(`"restored":2,"refused":0`, "PUT trash/restore", alice, rows[0])
		s.wantFiles("/home/alice", "f/a f/sub/b y")
	})
}

func TestAFolderThatTheBucketPageHasDeletedComesBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 3})
		alice := s.key("alice", "write:/s3/b")
		must(t, s.operator.MkdirAll(t.Context(), "/s3/b"))
		keys := []string{"p/2026/a", "p/2026/q/b", "p/2026/x//y"}
		for _, key := range keys {
			_, err := s.operator.Bucket("/s3/b").Put(t.Context(), key, strings.NewReader(key), client.PutObjectOptions{})
			must(t, err)
		}
		for _, key := range keys {
			s.expect(200, "", "POST object/delete?path=/s3/b&key="+key, nil, alice)
		}
		rows := s.wantTrash("/s3/b/p/2026:3", "", alice)
		s.sendRows(`"restored":3,"refused":0`, "PUT trash/restore", alice, rows...)
		for _, key := range keys {
			_, err := s.operator.Bucket("/s3/b").Stat(t.Context(), key, "")
			must(t, err)
		}
	})
}

func TestADeletedFolderOfAVersionedBucketComesBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 3})
		alice, reader := s.key("alice", "write:/s3/b/f"), s.key("reader", "read:/s3/b")
		must(t, s.operator.Bucket("/s3/b").SetVersioning(t.Context(), true))
		s.create("/s3/b/f/d/junk", "/s3/b/f/d/a", "/s3/b/f/d/a2", "/s3/b/f/d/sub/b")
		s.delete(alice, "/s3/b/f/d/junk")
		time.Sleep(2 * time.Minute)
		s.delete(alice, "/s3/b/f/d/a", "/s3/b/f/d/a2", "/s3/b/f/d/sub/b", "/s3/b/f/d/sub", "/s3/b/f/d")
		s.expect(200, "", "POST object/delete?path=/s3/b&key=f/d/a", nil, alice) // a second marker
		s.wantTrash("/s3/b/f/d:2/s3/b", "", alice)

		const listing = "GET objects?path=/s3/b&prefix=f/&deleted=true"
		s.expect(200, `"delete_marker":true,"prefix":true`, listing, nil, alice)
		s.expect(200, `"restore":true`, listing, nil, alice)
		s.expect(200, `"may":{"download":false,"delete":false}`, listing, nil, reader)
		type amount struct {
			Since   string
			Objects int
		}
		found := decode[struct{ Last, All amount }](s, "GET objects/deleted?path=/s3/b&key=f/d/", nil, alice)
		if found.Last.Objects != 3 || found.All.Objects != 4 {
			t.Fatalf("got %+v", found)
		}
		undelete := "POST objects/undelete?path=/s3/b&since=" + url.QueryEscape(found.Last.Since) + "&key="
		s.expect(200, `"restored":0,"refused":3`, undelete+"f/d/", nil, reader)
		s.expect(200, `"restored":1,"refused":0`, undelete+"f/d/a", nil, alice)
		s.expect(200, `"restored":2,"refused":0`, undelete+"f/d/", nil, alice)
		s.expect(200, `"restored":0,"refused":0`, undelete+"f/d/", nil, alice)
		s.expect(400, "since must be", "POST objects/undelete?path=/s3/b", nil, alice)
		s.wantFiles("/s3/b/f/d", "a a2 sub/b")
	})
}

func TestADirectoryShowsTheSnapshotsThatHoldIt(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 3})
		alice, boss := s.key("alice", "write:/home/alice"), s.key("boss", "admin")
		take := func(dir, name string) {
			time.Sleep(time.Second)
			must(t, s.operator.TakeSnapshot(t.Context(), dir, name))
		}
		s.create("/home/alice/x", "/home/bob/diary")
		take("/home", "too-early")
		s.create("/home/alice/d/a")
		take("/home", "monday")
		s.create("/home/alice/d/b")
		take("/home/alice/d", "monday")
		s.delete(boss, "/home/alice/d/a", "/home/bob/diary")

		for dir, want := range map[string]string{
			"/home/alice/d":   "[{/home/alice/d/.snapshot/monday} {/home/.snapshot/monday/alice/d}]",
			"/home/alice/d/a": "[{/home/alice/d/.snapshot/monday/a} {/home/.snapshot/monday/alice/d/a}]",
			"/":               "[]",
		} {
			if got := decode[struct{ Rows []struct{ Path string } }](s, "GET snapshots?path="+dir, nil, alice).Rows; fmt.Sprint(got) != want {
				t.Errorf("%s: got %v, want %s", dir, got, want)
			}
		}
		s.expect(200, `"may_write":false`, "GET snapshots?path=/home", nil, alice)
		s.expect(200, `"may_write":true`, "GET snapshots?path=/", nil, boss)
		s.expect(404, "may see", "GET snapshots?path=/home/bob", nil, alice)
		for _, route := range []string{"copy", "restore"} {
			s.expect(404, "may see", "POST snapshots/"+route+"?source=/home/.snapshot/monday/bob&path=/home/alice/loot", nil, alice)
		}

		// Of two snapshots with one name, the one that was chosen counts. Bob's directory stays as it is.
		const fromHome = "?source=/home/.snapshot/monday/alice/d&path=/home/alice/d"
		s.expect(200, `"copied":false`, "POST snapshots/copy"+fromHome, nil, alice)
		s.expect(200, "", "POST snapshots/restore"+fromHome, nil, alice)
		s.wantFiles("/home", "alice/d/a alice/x")

		// A link that has taken the name does not lead an admin's restore to Bob.
		s.delete(boss, "/home/alice/d")
		must(t, s.operator.Symlink(t.Context(), "/home/bob", "/home/alice/d", client.SymlinkOptions{}))
		s.expect(409, "symbolic link", "POST snapshots/restore"+fromHome, nil, boss)
		s.expect(409, "symbolic link", "POST snapshots/copy?source=/home/.snapshot/monday/alice/d/a&path=/home/alice/d/a", nil, boss)
		s.wantFiles("/home/bob", "")

		// A deleted path has the type of its newest snapshot, whichever directory that was taken of.
		take("/home/alice", "tuesday")
		must(t, s.operator.Remove(t.Context(), "/home/alice/d"))
		s.expect(200, `"type":"symlink","deleted":true`, "GET snapshots?path=/home/alice/d", nil, alice)

		const schedule = "POST snapshots/schedule?path=/home/alice"
		s.expect(403, "needs own", schedule+"&every_seconds=3600&keep=2", nil, alice)
		s.expect(400, "keeps 1 to", schedule+"&every_seconds=3600", nil, boss)
		s.expect(200, "", schedule+"&every_seconds=3600&keep=2", nil, boss)
		s.expect(200, `"schedule":{"every_seconds":3600,"keep":2,`, "GET snapshots?path=/home/alice", nil, alice)
		s.expect(200, `"schedule":{"every_seconds":0`, "GET snapshots?path=/home", nil, boss)
		s.expect(200, "", schedule, nil, boss)
		s.expect(200, `"schedule":{"every_seconds":0`, "GET snapshots?path=/home/alice", nil, alice)
	})
}
