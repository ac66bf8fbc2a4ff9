package health

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/capacity"
)

// The values of Capacity.Fullness. Fullness is the share that the cluster's own chunks have of all the space that
// they may take. So what other programs keep on the same disks makes the cluster smaller, not fuller.
const (
	Roomy    = "roomy"
	NearFull = "near_full" // more than NearFullShare is taken
	Full     = "full"      // not one more chunk of the usual size fits

	NearFullShare = 0.85
)

const (
	usualChunk = 4 << 20
	day        = 24 * time.Hour
	fillsSoon  = 14 * day
	farFuture  = 100 * 365 * day // beyond which nobody is told a date
)

// CapacityOf adds up the space of DataNodes. Replication is the one in use, and usage is
// earlier samples, the oldest first.
func CapacityOf(nodes []DataNode, replication int, usage []Usage, now time.Time) Capacity {
	c := Capacity{Replication: replication, Fullness: Roomy}
	nodes = withSharedDisks(nodes)
	offering := make([]capacity.Node, len(nodes))
	shares, counted := FreeShares(nodes), make(map[string]bool) // free bytes of each node; file systems seen
	for i := range nodes {
		n := &nodes[i]
		offering[i] = capacity.Node{State: n.State, Reason: n.Reason, Writable: n.Writable, Free: shares[i]}
		if n.State != "down" {
			c.Raw, c.RawUsed = plus(c.Raw, n.uncounted(counted)), plus(c.RawUsed, n.Used)
		}
		if n.State == "up" && n.Writable {
			c.RawFree = plus(c.RawFree, shares[i])
		}
	}
	racks := capacity.Offered(offering)
	if len(racks) == 0 {
		return c // other findings say why
	}
	fit := racks.Fits(1, replication-1, capacity.NoLimit) // replicas are a code with one data shard
	copies := fit.Parity + 1
	c.Replication = copies
	c.UsableFree = fit.Bytes
	left := float64(c.UsableFree) * float64(copies) // raw bytes that files can still take
	switch {
	case c.UsableFree < usualChunk:
		c.Fullness = Full
	case float64(c.RawUsed) > NearFullShare*(float64(c.RawUsed)+left):
		c.Fullness = NearFull
	}
	c.RawPerDay = pace(usage)
	if days := left / float64(c.RawPerDay); c.RawPerDay > 0 && days < float64(farFuture/day) {
		c.FullAt = now.Add(time.Duration(days * float64(day))).Truncate(time.Second)
	}
	return c
}

// plus adds sizes that DataNodes have reported. It ignores a negative b, and saturates instead of overflowing.
func plus(a, b int64) int64 { return a + min(max(b, 0), math.MaxInt64-a) }

// pace is the slope of the least-squares line through the samples, in bytes a day. One
// sample that was taken while a DataNode was down bends it little.
func pace(usage []Usage) int64 {
	if len(usage) < 2 {
		return 0
	}
	var meanX, meanY float64
	x := func(u Usage) float64 { return u.Time.Sub(usage[0].Time).Hours() / 24 }
	for _, u := range usage {
		meanX, meanY = meanX+x(u)/float64(len(usage)), meanY+float64(u.RawUsed)/float64(len(usage))
	}
	var rise, run float64
	for _, u := range usage {
		rise, run = rise+(x(u)-meanX)*(float64(u.RawUsed)-meanY), run+(x(u)-meanX)*(x(u)-meanX)
	}
	if slope := rise / run; math.Abs(slope) < math.MaxInt64/2 { // and is a number
		return int64(math.Round(slope))
	}
	return 0
}

// SilentMount is an unresponsive mount, dead or cut off, that keeps the space of deleted files that it had open.
type SilentMount struct {
	Lease uint64 `json:"lease"`
	Owner string `json:"owner"` // its machine and directory, as it has named them
}

// The values of Status.NoUndo.
const (
	LacksSpace  = "space"
	LacksMemory = "memory"
)

// undo reports that undo snapshots, which the cluster takes by itself, are suspended for lack of space or memory.
func (j *evaluator) undo() {
	const reason = "No undo snapshots are taken, and the oldest are deleted, because "
	switch j.NoUndo {
	case LacksSpace:
		j.add(NoUndo, Healthy, "", reason+"space is short.", "Add a disk, or delete files until a quarter is free: `dfs du -h /` shows the largest.")
	case LacksMemory:
		j.add(NoUndo, Healthy, "", reason+"the namespace takes over half its memory.", "Give the NameNodes more memory, or delete files.")
	}
}

func (j *evaluator) freeSpace() {
	defer j.undo() // after what is worse
	c := &j.Capacity
	advice := "Add a " + j.either("machine", "DataNode") + " or a disk, or delete files: `dfs du -h /` shows the largest, and `dfs trash empty --all` frees what all users have deleted, for good."
	if c.SnapshotBytes > 0 {
		advice += fmt.Sprintf(" Snapshots hold %s: `dfs snapshot ls --all` lists them.", Size(c.SnapshotBytes))
	}
	if j.Trash.Bytes > 0 {
		advice += fmt.Sprintf(" The trash holds %s.", j.Trash)
	}
	switch {
	case c.Fullness == Full:
		j.add(ClusterFull, AtRisk, "", fmt.Sprintf("The cluster is full: no new file fits %s.", c.form("with")), advice)
	case c.Fullness == NearFull:
		j.add(ClusterNearFull, AtRisk, "", fmt.Sprintf("The cluster is nearly full: it has %s.", c.Room()), advice)
	case !c.FullAt.IsZero() && c.FullAt.Sub(j.Time) < fillsSoon:
		j.add(ClusterFilling, Healthy, "", fmt.Sprintf("At last week's rate of growth, the cluster is full in %s.", Span(c.FullAt.Sub(j.Time).Seconds())), advice)
	}
}

func (j *evaluator) unresponsiveMounts() {
	for _, m := range j.SilentMounts {
		owner := strings.ReplaceAll(m.Owner, "`", "'") // backticks mark commands
		j.add(MountSilent, Healthy, "", fmt.Sprintf("The mount %.100q is silent, and keeps the space of deleted files that it had open.", owner),
			fmt.Sprintf("If it will not come back, `dfs lock release %d` frees that space.", m.Lease))
	}
}

// Room says how much fits, like "1.2 TiB free at 3 replicas" or "2.4 TiB free as 2+1".
func (c *Capacity) Room() string {
	bytes, _ := c.Usable()
	return Size(bytes) + " free " + c.form("at")
}

// form names the redundancy of new files, like "at 3 replicas" or "as 2+1".
func (c *Capacity) form(preposition string) string {
	switch _, redundancy := c.Usable(); {
	case strings.Contains(redundancy, "+"):
		return "as " + redundancy
	case redundancy == "1":
		return preposition + " 1 replica"
	default:
		return preposition + " " + redundancy + " replicas"
	}
}

// Usable returns Fits and Redundancy, or what stands for them in a status that lacks them.
func (c *Capacity) Usable() (bytes int64, redundancy string) {
	if c.Redundancy == "" {
		return c.UsableFree, fmt.Sprint(c.Replication)
	}
	return c.Fits, c.Redundancy
}

// Size writes bytes for people, like "4.0 MiB".
func Size(bytes int64) string { return capacity.Format(bytes) }

// Span writes seconds for people, in one unit, like "3 minutes".
func Span(seconds float64) string {
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"year", 365 * day}, {"day", day}, {"hour", time.Hour}, {"minute", time.Minute}} {
		if n := seconds / unit.length.Seconds(); n >= 2 {
			return fmt.Sprintf("%.0f %ss", n, unit.name)
		}
	}
	return counted(int64(math.Round(seconds)), "second", "seconds")
}
