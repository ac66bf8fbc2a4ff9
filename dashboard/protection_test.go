package dashboard_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// reportPoint says that a copy by hand of some age holds these directories whole.
func (s *site) reportPoint(dir string, age time.Duration, whole ...string) {
	s.t.Helper()
	inodes := []uint64{}
	for _, name := range whole {
		e, err := s.operator.Stat(s.t.Context(), name)
		must(s.t, err)
		inodes = append(inodes, e.Inode)
	}
	must(s.t, s.operator.ReportOffsite(s.t.Context(), dir, client.OffsiteReport{Target: "/vault", Point: "p", Taken: time.Now().Add(-age), Whole: &inodes}))
}

func TestProtectionGoesByWhatIsHeld(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 1})
		ctx, boss, watcher := t.Context(), s.key("boss", "admin"), s.key("watcher", "metrics")
		expect := func(want ...string) {
			t.Helper()
			var got []string
			for _, gap := range decode[struct {
				Gaps []struct{ Path, Snapshots, Copy string }
			}](s, "GET protection", nil, boss).Gaps {
				got = append(got, gap.Path+" "+gap.Snapshots+" "+gap.Copy)
			}
			if !slices.Equal(got, want) {
				t.Errorf("the gaps are %q, want %q", got, want)
			}
		}
		must(t, s.operator.MkdirAll(ctx, "/s3/old"))
		must(t, s.operator.ScheduleSnapshots(ctx, "/s3", client.Schedule{Seconds: 86400, Keep: 2}))
		time.Sleep(time.Second)
		s.reportPoint("/", 0, "/", "/s3/old")
		expect()
		must(t, s.operator.MkdirAll(ctx, "/s3/new"))
		expect("/s3/new lacking lacking")
		s.expect(200, `"gaps":{"count":1,"paths":["/s3/new"]}`, "GET /status", nil, boss)
		s.expect(200, `"gaps":{"count":1}`, "GET /status", nil, watcher)

		must(t, s.operator.RemoveAll(ctx, "/s3/new"))
		s.reportPoint("/", 8*24*time.Hour, "/", "/s3/old")
		expect("/s3/old whole old")
		must(t, s.operator.ReportOffsite(ctx, "/", client.OffsiteReport{Target: "/vault", Point: "q", Taken: time.Now()}))
		expect("/s3/old whole unknown")
		s.reportPoint("/", 0, "/", "/s3/old")
		must(t, s.operator.RemoveAll(ctx, "/s3/old"))
		must(t, s.operator.MkdirAll(ctx, "/s3/old"))
		expect("/s3/old lacking lacking")
	})
}

func TestProtection(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 2})
		boss := s.key("boss", "admin")
		s.expect(200, `"gaps":null`, "GET protection", nil, boss)
		s.expect(403, "may read /", "GET protection", nil, s.key("watcher", "metrics"))

		for _, dir := range []string{"/docs", "/docs2", "/home/alice", "/it's *", "/s3/plain", "/s3/safe", "/s3/versioned"} {
			must(t, s.operator.MkdirAll(t.Context(), dir))
		}
		inproc.Put(t, s.operator, "/file", nil)
		for _, dir := range []string{"/home/alice", "/docs"} {
			must(t, s.operator.ScheduleSnapshots(t.Context(), dir, client.Schedule{Seconds: 3600, Keep: 2}))
		}
		for _, dir := range []string{"/s3/safe", "/s3/versioned"} {
			must(t, s.operator.Bucket(dir).SetVersioning(t.Context(), true))
		}
		s.reportPoint("/s3/safe", 0, "/s3/safe")
		must(t, s.operator.ReportOffsite(t.Context(), "/docs", client.OffsiteReport{Target: "/vault/b"})) // it has no point yet
		time.Sleep(time.Second)

		var page struct {
			Schedules []client.ScheduledDirectory
			Gaps      []struct {
				Path, Schedule, Snapshots, Copy string
				Bucket                          bool
			}
		}
		must(t, json.Unmarshal(s.expect(200, "", "GET protection", nil, boss), &page))
		var got []string
		for _, schedule := range page.Schedules {
			got = append(got, fmt.Sprint(schedule.Path, " has a snapshot: ", time.Since(schedule.Newest) < time.Minute))
		}
		for _, gap := range page.Gaps {
			got = append(got, fmt.Sprint(gap.Path, " ", gap.Bucket, gap.Snapshots == "none", gap.Copy == "none"))
		}
		want := []string{ // for a gap: it is a bucket, it lacks snapshots, it lacks a copy
			"/docs has a snapshot: true", "/home/alice has a snapshot: true",
			"/docs false false true", "/docs2 false true true", "/home false true true", "/it's * false true true",
			"/s3/plain true true true", "/s3/versioned true false true",
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got %q", got)
		}
		if command := page.Gaps[3].Schedule; command != `dfs snapshot schedule '/it'\''s *' --every 1h --keep 24 --keep-daily 7 --no-glob` {
			t.Errorf("the command is %s", command)
		}
	})
}
