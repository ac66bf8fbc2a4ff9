package leader

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const day = 24 * time.Hour

func (f *fakeGroup) setAttribute(path, name, value string) {
	f.t.Helper()
	f.apply(&fsm.SetAttributes{Path: pathOf(path), Set: must(dfs.NewAttributes(map[string]string{name: value}))})
}

func TestLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGroup(t)
		g.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
		put := func(text string) {
			g.apply(&fsm.PutFile{Path: pathOf(text), Replication: 1, ChunkSize: dfs.DefaultChunkSize, Overwrite: true, Conditions: &dfs.Conditions{Implicit: true}})
		}
		upload := func(id, key string) {
			attributes := must(dfs.NewAttributes(map[string]string{dfs.AttrUploadKey: key}))
			g.apply(&fsm.Mkdir{Path: pathOf("/b/.multipart/" + id), Parents: true, Conditions: &fsm.MkdirConditions{Attributes: attributes}})
			put("/b/.multipart/" + id + "/00001")
		}
		g.apply(&fsm.Mkdir{Path: pathOf("/b")})
		rules := must(json.Marshal(dfs.Lifecycle{Inode: must(g.Freeze().Stat(pathOf("/b"))).Inode, Rules: []dfs.LifecycleRule{
			{Prefix: "tmp/", Days: 2}, {Prefix: "off", Days: 1, Disabled: true}, {Prefix: "up", UploadDays: 2}, {Prefix: ".", Days: 1},
		}}))
		for i := range 3 * lifecycleBatch {
			put(fmt.Sprint("/b/tmp/many/", i))
		}
		for _, name := range []string{"/b/tmp/again", "/b/tmpx", "/b/off", "/b/up", "/backup/tmp/old"} {
			put(name)
		}
		upload("old", "up/1")
		upload("other", "tmp/1")
		for _, dir := range []string{"/b", "/backup"} { // as a copy would have it
			g.setAttribute(dir, dfs.AttrLifecycle, string(rules))
		}
		time.Sleep(day + time.Hour)
		put("/b/tmp/again")
		upload("young", "up/2")
		task := &lifecycle{group: g.group(), day: day}
		check := func(there bool, names ...string) {
			t.Helper()
			for _, name := range names {
				if _, err := g.Freeze().Stat(pathOf(name)); (err == nil) != there {
					t.Errorf("%s: %v; want it there: %t", name, err, there)
				}
			}
		}
		task.round()
		check(true, "/b/tmp/many/0", "/b/.multipart/old/00001")
		time.Sleep(day)
		task.round()
		check(false, "/b/tmp/many", "/b/.multipart/old")
		check(true, "/b/tmp/again", "/b/tmpx", "/b/off", "/b/up", "/backup/tmp/old", "/b/.multipart/young/00001", "/b/.multipart/other/00001")
		trashed := 0
		g.Freeze().TrashAfter("", func(*fsm.Trashed) bool { trashed++; return true })
		if trashed != 3*lifecycleBatch {
			t.Errorf("%d files are in the trash", trashed)
		}
	})
}

func TestLifecycleOfVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, bucket := newFakeGroup(t), pathOf("/b")
		g.apply(&fsm.RaiseLevel{Level: fsm.ObjectsLevel, Needs: "x"})
		g.apply(&fsm.Mkdir{Path: bucket})
		g.apply(&fsm.SetBucket{Path: bucket, Versioning: dfs.VersioningEnabled, ObjectLock: true})
		put := func(key, tags string, lock dfs.ObjectLock) {
			conditions := &dfs.Conditions{Attributes: must(dfs.NewAttributes(map[string]string{dfs.AttrTags: tags})), Object: &dfs.ObjectConditions{Key: key, Lock: lock}}
			g.apply(&fsm.PutFile{Path: bucket, Replication: 1, ChunkSize: dfs.DefaultChunkSize, Overwrite: true, Conditions: conditions})
		}
		rules := must(json.Marshal(dfs.NewLifecycle(must(g.Freeze().Stat(bucket)).Inode, []dfs.LifecycleRule{
			{Prefix: "many", NoncurrentDays: 1, NewerNoncurrentVersions: 2}, {Prefix: "lock/", NoncurrentDays: 1, ExpiredObjectDeleteMarker: true},
			{Tags: "a=1&b=2", Days: 1}, {Prefix: "dated", Date: time.Now().Add(3 * day).Unix()}, {MinSize: 1, Days: 1},
		})))
		g.setAttribute("/b", dfs.AttrLifecycle, string(rules))
		until := time.Now().Add(3 * day).UnixMilli()
		for key, lock := range map[string]dfs.ObjectLock{
			"lock/none": {}, "lock/hold": {Hold: true},
			"lock/compliance": {Retention: dfs.Retention{Mode: dfs.Compliance, Until: until}}, "lock/governance": {Retention: dfs.Retention{Mode: dfs.Governance, Until: until}},
		} {
			put(key, "", lock)
			g.apply(&fsm.DeleteObject{Bucket: bucket, Key: key})
		}
		for range lifecycleBatch + 9 {
			put("many", "", dfs.ObjectLock{})
		}
		for key, tags := range map[string]string{"tagged": "a=1&b=2&c=3", "half": "a=1", "dated": ""} {
			put(key, tags, dfs.ObjectLock{})
		}
		task := &lifecycle{group: g.group(), day: day}
		task.Clock = g.clockWith(ClockUnconfirmed) // as if the confirmation was lost during each round
		after := func(d time.Duration, want string) {
			t.Helper()
			// At this level an entry moves the clock of the state, which judges retention, by an hour at most.
			for time.Sleep(d); g.Freeze().Clock().Before(time.Now()); {
				g.apply(&fsm.Purge{})
			}
			task.expire(task.clock())
			task.expire(task.clock()) // for the markers that the first has left alone
			var got []string
			must(g.Freeze().ListObjects(bucket, fsm.ObjectQuery{Versions: true}, func(o fsm.Object) bool {
				got = append(got, o.Name+map[bool]string{true: "-"}[o.Marker])
				return true
			}))
			if strings.Join(got, " ") != want {
				t.Errorf("%q; want %s", got, want)
			}
		}
		const retained, rest = "lock/compliance- lock/compliance lock/governance- lock/governance ", "lock/hold- lock/hold many many many tagged- tagged"
		after(2*day, "dated half "+retained+rest)
		after(2*day, "dated- dated half "+retained+rest)
		task.Clock = g.clockWith(ClockConfirmed)
		after(0, "dated- dated half "+rest)
	})
}

func TestAgeCountsFromTheArrivalUnderTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGroup(t)
		g.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
		var log strings.Builder
		task := &lifecycle{group: g.group(), day: day}
		task.logger = hclog.New(&hclog.LoggerOptions{Output: &log})
		after := func(d time.Duration) (left []string) {
			time.Sleep(d)
			task.round()
			_, _ = g.Freeze().ListObjects(pathOf("/b"), fsm.ObjectQuery{}, func(o fsm.Object) bool { // missing at first
				left = append(left, o.Name)
				return true
			})
			return left
		}
		for name := range strings.FieldsSeq("/f /g /h /dir/deep/f /a/old /a/tagged /a/restored /a/d/f") {
			g.apply(&fsm.PutFile{Path: pathOf(name), Replication: 1, ChunkSize: dfs.DefaultChunkSize})
		}
		g.apply(&fsm.Delete{Path: pathOf("/a/restored"), Conditions: &fsm.DeleteConditions{Trash: true}})
		after(3 * day)

		g.apply(&fsm.Rename{From: pathOf("/a"), To: pathOf("/b")}) // no key changes
		g.setAttribute("/b", dfs.AttrLifecycle, string(must(json.Marshal(dfs.NewLifecycle(must(g.Freeze().Stat(pathOf("/b"))).Inode, []dfs.LifecycleRule{{ID: "two-days", Days: 2}})))))
		for _, name := range []string{"/b/tagged", "/g", "/h"} {
			g.setAttribute(name, dfs.AttrTags, "a=b")
		}
		g.apply(&fsm.Copy{From: pathOf("/f"), To: pathOf("/b/copied")})
		g.apply(&fsm.Rename{From: pathOf("/g"), To: pathOf("/b/moved")})
		g.apply(&fsm.Link{Source: fsm.Target{Path: pathOf("/h")}, To: pathOf("/b/linked")})
		g.apply(&fsm.Rename{From: pathOf("/dir"), To: pathOf("/b/dir")})
		g.apply(&fsm.Rename{From: pathOf("/b/d"), To: pathOf("/b/e")})
		g.Freeze().TrashAfter("", func(item *fsm.Trashed) bool {
			g.apply(&fsm.Restore{ID: item.ID, To: pathOf("/b/restored")})
			return false
		})
		if left, want := after(day), "copied dir/deep/f e/f linked moved restored"; strings.Join(left, " ") != want {
			t.Errorf("a day after their arrival %q are left; want %s", left, want)
		}
		g.setAttribute("/b/moved", dfs.AttrTags, "a=c")
		if left := after(day + time.Minute); left != nil {
			t.Errorf("after two days %q are left", left)
		}
		if text := log.String(); strings.Count(text, "rule=two-days") != 8 || !strings.Contains(text, "bucket=/b key=dir/deep/f") {
			t.Errorf("eight objects have expired, and the log says\n%s", text)
		}
	})
}

// A future date hides when a file has come: it survives a later move. Counting from the correction
// of the clock, as the trash does, would delete "moved" on the day of its arrival.
func TestWhatIsDatedAheadExpiresLateAndNeverEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGroup(t)
		g.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
		put := func(name string) {
			g.apply(&fsm.PutFile{Path: pathOf(name), Replication: 1, ChunkSize: dfs.DefaultChunkSize})
		}
		put("/b/before")
		rules := dfs.NewLifecycle(must(g.Freeze().Stat(pathOf("/b"))).Inode, []dfs.LifecycleRule{{Days: 2}})
		g.setAttribute("/b", dfs.AttrLifecycle, string(must(json.Marshal(rules))))
		task := &lifecycle{group: g.group(), day: day}
		expectAfter := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			task.round()
			var left []string
			must(g.Freeze().ListObjects(pathOf("/b"), fsm.ObjectQuery{}, func(o fsm.Object) bool {
				left = append(left, o.Name)
				return true
			}))
			if got := strings.Join(left, " "); got != want {
				t.Errorf("%q are left; want %q", got, want)
			}
		}

		g.index++
		must(g.Apply(g.index, fsm.Encode(&fsm.Purge{}, "", time.Now().Add(30*day))))
		put("/b/dir/ahead")
		put("/outside")
		g.apply(&fsm.SetClock{})
		put("/b/after")
		put("/b/dir/after")
		expectAfter(3*day, "dir/after dir/ahead")

		g.apply(&fsm.Rename{From: pathOf("/outside"), To: pathOf("/b/moved")})
		expectAfter(0, "dir/after dir/ahead moved")
		expectAfter(28*day, "dir/after dir/ahead moved")
		expectAfter(day+time.Minute, "")
	})
}

func TestLifecycleKeepsANumberOfVersionsWithoutDays(t *testing.T) {
	g, bucket := newFakeGroup(t), pathOf("/b")
	g.apply(&fsm.RaiseLevel{Level: fsm.ObjectsLevel, Needs: "x"})
	g.apply(&fsm.Mkdir{Path: bucket})
	g.apply(&fsm.SetBucket{Path: bucket, Versioning: dfs.VersioningEnabled})
	rules := s3meta.EncodeLifecycle(must(g.Freeze().Stat(bucket)).Inode, []dfs.LifecycleRule{{Prefix: "a", NewerNoncurrentVersions: 2}, {Days: 9}})
	g.setAttribute("/b", dfs.AttrLifecycle, rules)
	for _, key := range "aaaaabbbbb" {
		g.apply(&fsm.PutFile{Path: bucket, Replication: 1, ChunkSize: dfs.DefaultChunkSize, Overwrite: true, Conditions: &dfs.Conditions{Object: &dfs.ObjectConditions{Key: string(key)}}})
	}
	task := &lifecycle{group: g.group(), day: day}
	task.round()
	left := ""
	must(g.Freeze().ListObjects(bucket, fsm.ObjectQuery{Versions: true}, func(o fsm.Object) bool {
		left += o.Name
		return true
	}))
	if left != "aaabbbbb" {
		t.Errorf("the versions that are left: %s", left)
	}
}
