package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// Config holds the intervals, limits and timeouts of the leader's tasks on this machine. The settings of the whole
// cluster are in clusterconfig.Values. SetDefaults fills in the zero fields. A survey is a scan of all chunks.
type Config struct {
	HeartbeatInterval time.Duration // asked of DataNodes
	SuspectAfter      time.Duration // silence of a DataNode after which it gets no new chunks
	ReachInterval     time.Duration // between two probes of each DataNode at its URL
	UnreachableAfter  time.Duration // after which the heartbeats of a DataNode that nobody reaches are refused
	ForgetDrained     time.Duration // after which a drained DataNode that is down is forgotten

	RepairInterval time.Duration // between two rounds of Repair, and of Stripes
	RepairBeat     time.Duration // between heartbeats during repair: commands travel with the responses
	SurveyPause    time.Duration // between surveys while some chunks lack replicas
	SurveyCalm     time.Duration // between surveys when replicas are only to be removed or moved
	SurveyAnyway   time.Duration // between surveys when nothing seems to be wrong

	Copies repair.Limits // bounds the batches of copies under way for chunks that lack replicas

	Moves        repair.Limits // bounds the batches of copies under way that make DataNodes equally full
	BalanceSlack int64         // bytes by which DataNodes may differ and still count as equally full

	CompactIdle time.Duration // a fragmented file without a write for so long is compacted in full

	LifecycleInterval time.Duration // between two passes of the lifecycle rules
	LifecycleDay      time.Duration // the length of a day in those rules; only tests change it
}

// DefaultConfig returns a Config with all defaults.
func DefaultConfig() (c Config) {
	c.SetDefaults()
	return c
}

// SetDefaults fills in the zero fields. The timeouts for silent DataNodes are multiples of HeartbeatInterval.
func (c *Config) SetDefaults() {
	setDefault(&c.HeartbeatInterval, 2*time.Second)
	setDefault(&c.SuspectAfter, 3*c.HeartbeatInterval)
	setDefault(&c.ReachInterval, 10*time.Second)
	setDefault(&c.UnreachableAfter, 10*c.HeartbeatInterval)
	setDefault(&c.ForgetDrained, time.Minute)
	setDefault(&c.RepairInterval, 250*time.Millisecond)
	setDefault(&c.RepairBeat, 500*time.Millisecond)
	setDefault(&c.SurveyPause, 500*time.Millisecond)
	setDefault(&c.SurveyCalm, 2*time.Second)
	setDefault(&c.SurveyAnyway, time.Minute)
	// These limits count queued commands. A DataNode runs few at a time, and needs enough in its queue to stay busy
	// until the response to its next report.
	setDefault(&c.Copies, repair.Limits{PerTarget: 16, PerSource: 16, InCluster: 256, TargetBytes: 128 << 20})
	setDefault(&c.Moves, repair.Limits{PerTarget: 2, PerSource: 4, InCluster: 8})
	setDefault(&c.BalanceSlack, 4*dfs.DefaultChunkSize)
	setDefault(&c.CompactIdle, 10*time.Minute)
	setDefault(&c.LifecycleInterval, 10*time.Minute)
	setDefault(&c.LifecycleDay, 24*time.Hour)
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Faults returns an error for each value that cannot work, given the setting down-after.
func (c *Config) Faults(downAfter time.Duration) (faults []error) {
	if c.ReachInterval < 0 || c.UnreachableAfter < 0 {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "the probe interval and the time after which a DataNode counts as unreachable cannot be negative"))
	}
	if c.SuspectAfter <= c.HeartbeatInterval || downAfter <= c.SuspectAfter {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "the heartbeat interval (%s) must be shorter than suspect-after (%s), and that shorter than down-after (%s)", c.HeartbeatInterval, c.SuspectAfter, downAfter))
	}
	return faults
}
