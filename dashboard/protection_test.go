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
		must(t, s.operator.ReportOffsite(t.Context(), "/s3/safe", client.OffsiteReport{Target: "/vault/a", Point: "p", Taken: time.Now()}))
		must(t, s.operator.ReportOffsite(t.Context(), "/docs", client.OffsiteReport{Target: "/vault/b"})) // it has no point yet
		time.Sleep(time.Second)

		var page struct {
			Schedules []client.ScheduledDirectory
			Gaps      []struct {
				Path, Schedule, Offsite string
				Bucket                  bool
			}
		}
		must(t, json.Unmarshal(s.expect(200, "", "GET protection", nil, boss), &page))
		var got []string
		for _, schedule := range page.Schedules {
			got = append(got, fmt.Sprint(schedule.Path, " has a snapshot: ", time.Since(schedule.Newest) < time.Minute))
		}
		for _, gap := range page.Gaps {
			got = append(got, fmt.Sprint(gap.Path, " ", gap.Bucket, gap.Schedule != "", gap.Offsite != ""))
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
