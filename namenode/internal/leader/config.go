package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// Config is how often a leader performs its duties, how fast, and how long it
// waits for others. SetDefaults fills in what is left empty.
type Config struct {
	HeartbeatInterval time.Duration // asked of DataNodes
	SuspectAfter      time.Duration // silence of a DataNode after which it gets no new chunks
	DownAfter         time.Duration // silence after which what it holds is copied from elsewhere
	ReachInterval     time.Duration // between two looks at whether a DataNode answers at its URL
	UnreachableAfter  time.Duration // for which nobody has reached a DataNode that reports, before that no longer counts
	ForgetAfter       time.Duration // down, and not needed for any chunk, before a DataNode is forgotten; Never for not at all
	ForgetDrained     time.Duration // after which a drained DataNode that is down is forgotten

	UploadExpiry time.Duration // without a sign of life
	TrashExpiry  time.Duration // before what is in the trash is deleted for good
	MaxRetention time.Duration // that object lock may be asked for
	ReclaimGrace time.Duration // before what was deleted is taken from DataNodes; AtOnce for none

	// These two come only from the settings of the cluster.
	UndoInterval time.Duration // between two undo snapshots; 0 for none
	UndoKeep     int

	// SparedTrash is the earlier TrashExpiry, for a while after an operator has shortened that.
	SparedTrash Sparing

	// ExplicitGrace says that ReclaimGrace was set, even if it has the default value. The duties
	// treat both alike.
	ExplicitGrace bool

	RepairInterval time.Duration // between looks at whether something is to be repaired
	RepairBeat     time.Duration // between heartbeats while there is: orders travel with the answers
	SurveyPause    time.Duration // between looks at all chunks while some lack replicas
	SurveyCalm     time.Duration // between them when replicas are only to be removed or moved
	SurveyAnyway   time.Duration // when nothing seems to be wrong

	Copies repair.Limits // of batches of copies under way at once for chunks that lack replicas

	TrimDelay time.Duration // for which a replica too many must have been seen before it is removed

	NoBalance    bool          // leave chunks where they are, however full their nodes become
	Moves        repair.Limits // of batches of copies under way at once to make DataNodes equally full
	BalanceSlack int64         // bytes by which they may differ

	CompactIdle time.Duration // without a write, after which a fragmented file is compacted in full
	RecodeAfter time.Duration // down, before stripes are re-encoded for the other DataNodes

	LifecycleInterval time.Duration // between two passes of the lifecycle rules
	LifecycleDay      time.Duration // the length of a day in those rules; only tests change it

	FinalizeAfter time.Duration // for which all NameNodes must have supported a higher level before it is raised; ByHand for never
}

// AtOnce as Config.ReclaimGrace has chunks taken from DataNodes as soon as they
// are garbage. A reader that has just asked where a file lies may then fail.
const AtOnce time.Duration = -1

const defaultGrace = time.Minute

// Never as Config.ForgetAfter has no DataNode be forgotten for being down.
const Never time.Duration = -1

// ByHand as Config.FinalizeAfter has the level raised by 'dfs admin upgrade
// finalize' only. That of a new group is the highest all the same.
const ByHand time.Duration = -1

// DefaultConfig is what a leader goes by when nobody has said anything else.
func DefaultConfig() (c Config) {
	c.SetDefaults()
	return c
}

// SetDefaults fills in what is left empty. How long silence is borne follows from
// how often DataNodes are to report.
func (c *Config) SetDefaults() {
	set(&c.HeartbeatInterval, 2*time.Second)
	set(&c.SuspectAfter, 3*c.HeartbeatInterval)
	set(&c.DownAfter, 10*c.HeartbeatInterval)
	set(&c.ReachInterval, 10*time.Second)
	set(&c.UnreachableAfter, c.DownAfter)
	set(&c.ForgetAfter, 7*24*time.Hour)
	set(&c.ForgetDrained, time.Minute)
	set(&c.UploadExpiry, time.Hour)
	set(&c.TrashExpiry, 24*time.Hour)
	set(&c.MaxRetention, dfs.MaxRetentionDays*24*time.Hour)
	set(&c.ReclaimGrace, defaultGrace)
	set(&c.RepairInterval, 250*time.Millisecond)
	set(&c.RepairBeat, 500*time.Millisecond)
	set(&c.SurveyPause, 500*time.Millisecond)
	set(&c.SurveyCalm, 2*time.Second)
	set(&c.SurveyAnyway, time.Minute)
	// A DataNode has orders in hand for as long as its report of the first takes to
	// be answered: it carries out few at a time.
	set(&c.Copies, repair.Limits{PerTarget: 16, PerSource: 16, InCluster: 256, TargetBytes: 128 << 20})
	set(&c.TrimDelay, protocol.OrderLifetime)
	set(&c.Moves, repair.Limits{PerTarget: 2, PerSource: 4, InCluster: 8})
	set(&c.BalanceSlack, 4*dfs.DefaultChunkSize)
	set(&c.CompactIdle, 10*time.Minute)
	set(&c.LifecycleInterval, 10*time.Minute)
	set(&c.LifecycleDay, 24*time.Hour)
	set(&c.RecodeAfter, time.Hour)
	set(&c.FinalizeAfter, 24*time.Hour)
}

func set[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Faults returns what cannot work.
func (c *Config) Faults() (faults []error) {
	if c.ReachInterval < 0 || c.UnreachableAfter < 0 {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "the probe interval and the time after which a DataNode counts as unreachable cannot be negative"))
	}
	if c.SuspectAfter <= c.HeartbeatInterval || c.DownAfter <= c.SuspectAfter {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "the heartbeat interval (%s) must be shorter than suspect-after (%s), and that shorter than down-after (%s)", c.HeartbeatInterval, c.SuspectAfter, c.DownAfter))
	}
	if c.UploadExpiry < time.Second {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "uploads must be kept for a second at least"))
	}
	if c.ReclaimGrace < 0 && c.ReclaimGrace != AtOnce {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "the grace period for deleted data must be at least 0, not %s", c.ReclaimGrace))
	}
	if c.ForgetAfter < 0 && c.ForgetAfter != Never {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "a DataNode cannot be forgotten before it is down: choose a time above 0, not %s", c.ForgetAfter))
	}
	if c.MaxRetention < 0 {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "the longest retention cannot be %s: choose a time above 0", c.MaxRetention))
	}
	if c.TrashExpiry < 0 {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "the trash cannot be kept for %s: choose a time above 0", c.TrashExpiry))
	}
	if c.TrimDelay < 0 {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "a trim delay of %s is not possible: choose one above 0", c.TrimDelay))
	}
	if c.RecodeAfter < 0 {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "stripes cannot be re-encoded %s after a DataNode went down: choose a time above 0", c.RecodeAfter))
	}
	if c.FinalizeAfter < 0 && c.FinalizeAfter != ByHand {
		faults = append(faults, dfs.Errorf(dfs.Invalid, "an upgrade cannot be finalized %s after all NameNodes were upgraded: choose a time above 0, or 0 for by hand only", c.FinalizeAfter))
	}
	return faults
}

// UploadLife is how long an upload lives without a sign of life, which depends on
// whether it has stored anything.
func (c *Config) UploadLife(stored bool) time.Duration {
	if stored {
		return c.UploadExpiry
	}
	return min(c.UploadExpiry, firstByte)
}
