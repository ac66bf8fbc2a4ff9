package fsm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

func savesRig(t *testing.T, level uint64) *rig {
	r := policyRig(t)
	r.raiseTo(level)
	return r
}

// resizeOpen is a commit of a file that stays open.
func (r *rig) resizeOpen(name string, size int64) *Write {
	return &Write{Path: r.path(name), Writer: 7, Edits: []dfs.Edit{{Op: dfs.OpResize, Offset: size}}, Unfinished: &Unfinished{}}
}

func TestAFileIsAnnouncedWhenItIsWhole(t *testing.T) {
	r := savesRig(t, dfs.SavesLevel)
	file := Target{Path: r.path("/s3/b/new")}
	r.must(&SetWebhook{Name: "hook", URL: "http://hook"})
	r.must(r.setting(iam.SettingNotifications, someRule))
	r.must(&MakeNode{At: r.ref("/s3/b/new"), Unfinished: &Unfinished{}})
	r.must(r.resizeOpen("/s3/b/new", 1))
	r.must(r.resizeOpen("/s3/b/new", 2))
	if v := r.view(access.Caller{}); !v.AwaitsFinish(file) || v.AwaitsFinish(Target{Path: r.path("/t1/f")}) {
		t.Error("only the file in the bucket awaits its finish")
	}
	r.as(r.key("reader", "read:/s3"), dfs.Forbidden, &FinishSave{file})
	r.refused(dfs.IsDirectory, &FinishSave{Target{Path: r.path("/s3/b/open")}})
	r.must(&FinishSave{file})
	if events := r.m.Freeze().Webhooks()[0].Events; len(events) != 1 || events[0].Size != 2 {
		t.Errorf("the events are %+v", events)
	}
}

func TestTheEndOfASessionFinishesItsSaves(t *testing.T) {
	for steps, want := range map[string][]string{
		"make expire":                    {"new 0"},
		"make write expire":              {"new 2"},
		"make write release":             {"new 2"},
		"make write pin expire":          {"new 2"},
		"make write finish expire":       {"new 2"},
		"make finish write expire":       {"new 0", "new 2"},
		"make write move expire":         {"moved 2", "moved 2"},
		"make write delete expire":       nil,
		"make write finish unpin expire": {"new 2"},
		"make finish unpin pin expire":   {"new 0"},
		"make write silence":             nil,
	} {
		r := savesRig(t, dfs.Level012)
		r.must(&SetWebhook{Name: "hook", URL: "http://hook"})
		r.must(r.setting(iam.SettingNotifications, someRule))
		writer, file := r.key("writer", "write:/s3", "read:/s3"), r.ref("/s3/b/new")
		session := r.as(writer, "", &TakeLease{Seconds: 30}).ID
		for step := range strings.FieldsSeq(steps) {
			switch l, _ := r.m.Freeze().leases.Get(session); step {
			case "make":
				file.Inode = r.as(writer, "", &MakeNode{At: file, Session: session, Unfinished: &Unfinished{}}).ID
			case "write":
				write := r.resizeOpen("/s3/b/new", 2)
				write.Session = session
				r.as(writer, "", write)
			case "finish":
				r.as(writer, "", &FinishSave{Target{Path: r.path("/s3/b/new")}})
			case "pin":
				r.as(writer, "", &KeepOpen{Session: session, Pin: []dfs.Ref{file}})
			case "unpin":
				r.as(writer, "", &KeepOpen{Session: session, Unpin: []uint64{file.Inode}})
			case "move":
				r.as(writer, "", r.move("/s3/b/new", "/s3/b/moved"))
			case "delete":
				r.as(writer, "", &RemoveName{At: file})
			case "silence":
				r.must(&ExpireLease{session, l.Renewals, new(uint64)})
			case "expire":
				r.must(&ExpireLease{Token: session, Renewals: l.Renewals})
			case "release":
				r.must(&EndLease{session})
			}
			r.m = restored(t, r.m)
		}
		var got []string
		for _, e := range r.m.Freeze().Webhooks()[0].Events {
			if strings.Contains(e.Name, "ObjectCreated") && e.Principal == string(writer.Key) {
				got = append(got, fmt.Sprint(e.Key, " ", e.Size))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the writer has announced %q, want %q", steps, got, want)
		}
	}
}

func TestOnlyWhoCanFinishBeginsASave(t *testing.T) {
	r := savesRig(t, dfs.SavesLevel)
	r.must(&SetWebhook{Name: "hook", URL: "http://hook"})
	r.must(r.setting(iam.SettingNotifications, someRule))
	r.must(r.setting(iam.SettingPolicy, policy("Allow drop s3:PutObject b/*", "Allow editor s3:* b/*")))
	begin := &MakeNode{At: r.ref("/s3/b/new"), Unfinished: &Unfinished{}}
	r.as(r.key("adder", "add:/s3"), dfs.Forbidden, begin)
	r.as(r.key("drop"), dfs.Forbidden, begin)
	r.as(r.key("editor"), "", begin)
	if events := r.m.Freeze().Webhooks()[0].Events; len(events) > 0 {
		t.Errorf("the empty file was announced: %+v", events)
	}
}

func TestAnEditDropsUserMetadata(t *testing.T) {
	for level, want := range map[uint64][]string{
		GrantsLevel:    {"user.x", "x-amz-meta-mode", "x-amz-meta-mtime"},
		dfs.SavesLevel: {"user.x", "x-amz-meta-mode"},
	} {
		r := savesRig(t, level)
		r.must(r.putWith("/s3/b", "f", "etag", "x", "user.x", "1", "x-amz-meta-mode", "420", "x-amz-meta-mtime", "1"))
		r.must(r.edit("/s3/b/f", 0, dfs.Edit{Op: dfs.OpGrow, Offset: 1}))
		if got := slices.Sorted(maps.Keys(maps.Collect(r.inode(r.ref("/s3/b/f")).Attributes.All()))); !slices.Equal(got, want) {
			t.Errorf("level %d keeps %q, want %q", level, got, want)
		}
	}
}

func TestChmodUnderDefaultRetention(t *testing.T) {
	r := savesRig(t, dfs.SavesLevel)
	r.mkdir("/worm")
	r.must(&SetBucket{r.path("/worm"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled, ObjectLock: true, Default: dfs.DefaultRetention{Mode: dfs.Compliance, Days: 1}}})
	f := r.ref("/worm/f")
	r.must(&MakeNode{At: f, Unfinished: &Unfinished{}})
	r.must(r.resizeOpen("/worm/f", 5))
	r.must(&ChangeNode{At: f, Set: attributes(t, "mode", "640")})
	r.refused(dfs.Retained, &ChangeNode{At: f, Set: attributes(t, "content-type", "text/html")})
	written := r.inode(f).MTime
	r.now = r.now.Add(saveGrace + time.Second)
	r.must(&ChangeNode{At: f, Set: attributes(t, "mode", "600")})
	var modes []string
	for _, version := range r.versions("/worm") {
		mode, _ := version.Attributes.Get(dfs.AttrMode)
		modes = append(modes, mode)
		if version.Size != 5 || version.Lock.Mode != dfs.Compliance {
			t.Errorf("a version is %+v", version)
		}
	}
	mtime, _ := r.inode(f).Attributes.Get(dfs.AttrMTime)
	if !slices.Equal(modes, []string{"600", "640"}) || mtime != dfs.FormatTime(written) {
		t.Errorf("the versions have the modes %q, and the file the time %s", modes, mtime)
	}
}

func TestReclaimingLocks(t *testing.T) {
	lock := func(session uint64, kind dfs.LockKind, start int64) dfs.FileLock {
		return dfs.FileLock{Session: session, Kind: kind, Start: start, End: start}
	}
	for name, test := range map[string]struct {
		held, taken     dfs.LockKind
		at              int64
		written, broken bool
		want            dfs.Code
	}{
		"untouched":          {held: dfs.LockExclusive, taken: dfs.LockNone},
		"another range":      {held: dfs.LockExclusive, taken: dfs.LockExclusive, at: 1},
		"both shared":        {held: dfs.LockShared, taken: dfs.LockShared, written: true},
		"taken and released": {held: dfs.LockShared, taken: dfs.LockExclusive, want: dfs.Locked},
		"written":            {held: dfs.LockExclusive, taken: dfs.LockNone, written: true, want: dfs.Locked},
		"ended on purpose":   {held: dfs.LockShared, taken: dfs.LockNone, broken: true, want: dfs.Locked},
	} {
		t.Run(name, func(t *testing.T) {
			r := savesRig(t, dfs.ReclaimLevel)
			session := func() uint64 { return r.must(&TakeLease{Seconds: 30}).ID }
			f, old, next, other := r.ref("/s3/b/open/f"), session(), session(), session()
			r.must(&LockFile{f, lock(old, test.held, 0)})
			if test.broken {
				r.must(&EndLease{old})
			}
			r.must(&ExpireLease{Token: old})
			r.m = restored(t, r.m)
			r.must(&LockFile{f, lock(other, test.taken, test.at)})
			r.must(&LockFile{f, lock(other, dfs.LockNone, test.at)})
			if test.written {
				r.must(r.resizeOpen("/s3/b/open/f", 1))
			}
			if test.held == dfs.LockExclusive {
				reader := r.key("reader", "read:/s3")
				r.as(reader, dfs.Forbidden, &ReclaimLocks{f, old, r.as(reader, "", &TakeLease{Seconds: 30}).ID})
			}
			for range 2 {
				r.as(access.Caller{}, test.want, &ReclaimLocks{f, old, next})
			}
			if test.want == "" {
				r.refused(dfs.Locked, &LockFile{f, lock(other, dfs.LockExclusive, 0)})
			}
		})
	}
}
