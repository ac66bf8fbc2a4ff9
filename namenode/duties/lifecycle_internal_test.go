package duties

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		g := newFakeGroup(t)
		g.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
		at := func(text string) dfs.Path { return must(dfs.ParsePath(text)) }
		put := func(text string) {
			g.apply(&fsm.PutFile{Path: at(text), Replication: 1, ChunkSize: dfs.DefaultChunkSize, Overwrite: true, Terms: &dfs.Terms{Implicit: true}})
		}
		upload := func(id, key string) {
			attributes := must(dfs.NewAttributes(map[string]string{dfs.AttrUploadKey: key}))
			g.apply(&fsm.Mkdir{Path: at("/b/.multipart/" + id), Parents: true, Terms: &fsm.MkdirTerms{Attributes: attributes}})
			put("/b/.multipart/" + id + "/00001")
		}
		g.apply(&fsm.Mkdir{Path: at("/b")})
		rules := must(json.Marshal(dfs.Lifecycle{Inode: must(g.Freeze().Stat(at("/b"))).Inode, Rules: []dfs.LifecycleRule{
			{Prefix: "tmp/", Days: 2}, {Prefix: "off", Days: 1, Disabled: true}, {Prefix: "up", UploadDays: 2}, {Prefix: ".", Days: 1},
		}}))
		set := must(dfs.NewAttributes(map[string]string{dfs.AttrLifecycle: string(rules)}))
		for i := range 3 * lifecycleBatch {
			put(fmt.Sprint("/b/tmp/many/", i))
		}
		for _, name := range []string{"/b/tmp/again", "/b/tmpx", "/b/off", "/b/up", "/backup/tmp/old"} {
			put(name)
		}
		upload("old", "up/1")
		upload("other", "tmp/1")
		for _, dir := range []string{"/b", "/backup"} { // as a copy would have it
			g.apply(&fsm.SetAttributes{Target: fsm.Target{Path: at(dir)}, Set: set})
		}
		pass := func(d time.Duration) { // the clock of the state goes by its entries
			for time.Sleep(d); g.group().clock().Before(time.Now()); {
				put("/tick")
			}
		}
		pass(day + time.Hour)
		put("/b/tmp/again")
		upload("young", "up/2")
		duty := &lifecycle{group: g.group()}
		check := func(there bool, names ...string) {
			t.Helper()
			for _, name := range names {
				if _, err := g.Freeze().Stat(at(name)); (err == nil) != there {
					t.Errorf("%s: %v; want it there: %t", name, err, there)
				}
			}
		}
		duty.round()
		check(true, "/b/tmp/many/0", "/b/.multipart/old/00001")
		pass(day)
		duty.round()
		check(false, "/b/tmp/many", "/b/.multipart/old")
		check(true, "/b/tmp/again", "/b/tmpx", "/b/off", "/b/up", "/backup/tmp/old", "/b/.multipart/young/00001", "/b/.multipart/other/00001")
		trashed := 0
		g.Freeze().TrashAfter("", func(*fsm.Trashed) bool { trashed++; return true })
		if trashed != 3*lifecycleBatch {
			t.Errorf("%d files are in the trash", trashed)
		}
	})
}
