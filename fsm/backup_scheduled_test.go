package fsm

import (
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const scheduledName = "auto-20300131T120000Z"

func TestAWriterCannotGetRidOfScheduledSnapshots(t *testing.T) {
	for level, want := range map[uint64]dfs.Code{dfs.ScheduledLevel - 1: "", dfs.ScheduledLevel: dfs.Forbidden} {
		for name, attempt := range map[string]func(r *rig) Command{
			"delete one":       func(r *rig) Command { return &DeleteSnapshot{r.path("/shared/a/b"), scheduledName} },
			"displace one":     func(r *rig) Command { return &TakeSnapshot{r.path("/shared/a/b"), "auto-20990101T000000Z"} },
			"trash it":         func(r *rig) Command { return &Delete{r.path("/shared/a/b"), true, &DeleteConditions{Trash: true}} },
			"trash its parent": func(r *rig) Command { return &TrashExpendable{Path: r.path("/shared/a")} },
			"come to own it":   func(r *rig) Command { return &Rename{From: r.path("/shared/a"), To: r.path("/scratch/a")} },
			"replace it": func(r *rig) Command {
				return &RenameWithTrash{From: r.path("/scratch/d"), To: r.path("/shared/a"), ReplaceAll: true}
			},
		} {
			t.Run(fmt.Sprint(level, " ", name), func(t *testing.T) {
				r, writer := detourRig(t, level)
				r.must(r.empty("/shared/a/b/f", false))
				r.must(&TakeSnapshot{r.path("/shared/a/b"), scheduledName})
				r.as(writer, "", &TakeSnapshot{r.path("/shared/a/b"), "auto-mine"})
				r.as(writer, "", &DeleteSnapshot{r.path("/shared/a/b"), "auto-mine"})
				r.as(writer, want, attempt(r))
				if want != "" {
					r.as(r.key("owner", "own:/shared", "own:/scratch"), "", attempt(r))
				}
			})
		}
	}
}

func TestAWriterMovesScheduledSnapshotsWhereTheyHaveTheSameOwners(t *testing.T) {
	for _, test := range []struct {
		level uint64
		owner string // the grant of another key
		to    string
		want  dfs.Code
	}{
		{dfs.ConvergenceLevel - 1, "own:/shared", "/shared/renamed", dfs.Forbidden},
		{dfs.ConvergenceLevel, "own:/shared", "/shared/renamed", ""},
		{dfs.ConvergenceLevel, "own:/shared", "/shared/x/moved", ""},
		{dfs.ConvergenceLevel, "own:/shared/elsewhere", "/shared/x/moved", ""},
		{dfs.ConvergenceLevel, "own:/shared/x", "/shared/x/moved", dfs.Forbidden},
		{dfs.ConvergenceLevel, "own:/shared/a", "/shared/x/moved", dfs.Forbidden},
		{dfs.ConvergenceLevel, "own:/shared/x/moved/c", "/shared/x/moved", dfs.Forbidden},
		{dfs.ConvergenceLevel, "own:/shared", "/scratch/moved", dfs.Forbidden},
		{dfs.ConvergenceLevel, "own:/shared", "/shared/x/" + dfs.MultipartDir, dfs.Forbidden},
	} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			r, writer := detourRig(t, test.level)
			r.key("owner", test.owner)
			r.must(r.empty("/shared/a/b/f", false))
			r.must(r.empty("/shared/x/f", false))
			r.must(&TakeSnapshot{r.path("/shared/a/b"), scheduledName})
			r.as(writer, test.want, &Rename{From: r.path("/shared/a/b"), To: r.path(test.to)})
			if test.want == "" {
				r.as(writer, dfs.Forbidden, &DeleteSnapshot{r.path(test.to), scheduledName})
				r.as(writer, dfs.Forbidden, &TrashExpendable{Path: r.path(test.to)})
			}
		})
	}
}

func TestScheduledSnapshotsAreFoundInALargeTreeAndInTheTrash(t *testing.T) {
	r, writer := detourRig(t, dfs.ScheduledLevel-1)
	for _, dir := range []string{"/shared/trashed", "/shared/large/z"} {
		r.must(&Mkdir{Path: r.path(dir), Parents: true})
		r.must(&ScheduleSnapshots{r.path(dir), dfs.Schedule{Seconds: 60, Keep: 1}})
		r.must(&TakeSnapshot{r.path(dir), scheduledName})
	}
	for i := range maxSnapshotSearch + 1 {
		r.must(&Mkdir{Path: r.path(fmt.Sprint("/shared/large/", i))})
	}
	r.as(writer, "", &Delete{r.path("/shared/trashed"), true, &DeleteConditions{Trash: true}})
	r.raiseTo(dfs.ScheduledLevel)
	r.as(writer, dfs.Forbidden, &Delete{r.path("/shared/large"), true, &DeleteConditions{Trash: true}})
	r.as(writer, dfs.Forbidden, &EmptyTrash{[]string{r.lastTrashed()}})
}

func TestOtherSnapshotsDoNotCrowdOutScheduledOnes(t *testing.T) {
	r, _ := detourRig(t, dfs.ScheduledLevel)
	dir := r.path("/scratch")
	for i := range tree.MaxSnapshots {
		r.must(&TakeSnapshot{dir, fmt.Sprint(i)})
	}
	r.refused(dfs.TooLarge, &TakeSnapshot{dir, "one more"})
	r.must(&TakeSnapshot{dir, scheduledName})
}
