package fsm

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestGrantBackupAllowsOnlyWhatARunNeeds(t *testing.T) {
	r, writer := detourRig(t, GrantsLevel)
	runner := r.key("runner", "backup:/shared")
	dir := r.path("/shared")
	r.must(r.empty("/shared/f", false))
	r.must(&TakeSnapshot{dir, "monday"})
	r.must(&TakeSnapshot{dir, "offsite-1@other"})
	for _, c := range []Command{
		&TakeSnapshot{dir, "offsite-1@runner"}, &DeleteSnapshot{dir, "offsite-1@runner"},
		&TakeLease{lease.Lock{Path: r.path("/shared/.snapshot/offsite-1")}, 30}, &ReportOffsite{Path: dir, Target: "t"},
	} {
		r.as(runner, "", c)
	}
	for _, c := range []Command{
		&TakeSnapshot{dir, "mine"}, &DeleteSnapshot{dir, "monday"}, &DeleteSnapshot{dir, "offsite-1@other"},
		&TakeLease{lease.Lock{Path: dir}, 30}, &TakeLease{lease.Lock{Path: r.path("/shared/offsite-1")}, 30},
		&Delete{Path: r.path("/shared/f")}, r.empty("/shared/new", false), &ScheduleSnapshots{dir, dfs.Schedule{Seconds: 1, Keep: 1}},
	} {
		r.as(runner, dfs.Forbidden, c)
	}
	r.as(runner, dfs.NotFound, &TakeSnapshot{r.path("/scratch"), "offsite-1@runner"})
	r.as(runner, dfs.NotFound, &ReportOffsite{Path: dfs.Root, Target: "t"})
	r.as(writer, dfs.Forbidden, &ReportOffsite{Path: dir, Target: "t", Forget: true})

	grant := []dfs.Grant{{Right: dfs.RightBackup, Path: dir}}
	if LevelOf(&AddKey{Grants: grant}) != GrantsLevel || LevelOf(&ChangeGrants{Given: grant}) != GrantsLevel || LevelOf(&AddKey{}) != AccessLevel {
		t.Error("the grant backup must wait for its level, and other grants must not")
	}
}

func TestScheduleFollowsItsDirectory(t *testing.T) {
	r, writer := detourRig(t, GrantsLevel)
	hourly := dfs.Schedule{Seconds: 3600, Keep: 24}
	r.must(&Mkdir{Path: r.path("/team/d"), Parents: true})
	r.must(r.empty("/team/f", false))
	owner := r.key("owner", "own:/team")
	r.as(writer, dfs.Forbidden, &ScheduleSnapshots{r.path("/shared/d"), hourly})
	r.as(owner, dfs.Forbidden, &ScheduleSnapshots{r.path("/team"), hourly})
	r.refused(dfs.NotDirectory, &ScheduleSnapshots{r.path("/team/f"), hourly})
	for _, bad := range []dfs.Schedule{{Keep: 1}, {Seconds: 1}, {Seconds: 1, Keep: 1, KeepDaily: -1}, {Seconds: 1, Keep: 1000, KeepDaily: 1}, {Seconds: 1 << 40, Keep: 1}} {
		r.refused(dfs.Invalid, &ScheduleSnapshots{r.path("/team/d"), bad})
	}
	r.as(owner, "", &ScheduleSnapshots{r.path("/team/d"), hourly})
	r.must(&Rename{From: r.path("/team/d"), To: r.path("/moved")})
	if all := r.m.Freeze().Schedules(); len(all) != 1 || all[0].Path != r.path("/moved") || all[0].Schedule != hourly {
		t.Errorf("after a rename: %v", all)
	}
	r.must(&Delete{r.path("/moved"), true, &DeleteConditions{Trash: true}})
	if all := r.m.Freeze().Schedules(); len(all) != 0 {
		t.Errorf("in the trash: %v", all)
	}
}

func TestOnlyACompletePointResetsTheLag(t *testing.T) {
	r, _ := detourRig(t, GrantsLevel)
	report := func(c ReportOffsite) OffsiteCopy {
		c.Path, c.Target = dfs.Root, "t"
		r.must(&c)
		return r.m.Freeze().OffsiteCopies()[0]
	}
	report(ReportOffsite{Seconds: 60})
	done := report(ReportOffsite{Point: "p", Taken: 5})
	if done.Every != time.Minute || done.Taken.UnixMilli() != 5 || report(ReportOffsite{}) != done {
		t.Errorf("%+v, then %+v", done, r.m.Freeze().OffsiteCopies())
	}
	if ahead := report(ReportOffsite{Point: "q", Taken: 1 << 60}); ahead.Taken.After(r.m.Freeze().Clock()) {
		t.Errorf("a point from the future would hide a dead runner: %+v", ahead)
	}
	r.refused(dfs.Invalid, &ReportOffsite{Path: dfs.Root, Target: "\x1b[2J"})
	r.refused(dfs.Invalid, &ReportOffsite{Path: dfs.Root, Target: "t", Seconds: -1})
	r.must(&ReportOffsite{Path: dfs.Root, Target: "t", Forget: true})
	r.refused(dfs.NotFound, &ReportOffsite{Path: dfs.Root, Target: "t", Forget: true})
}
