package leader

import (
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
)

// pairReport is what a DataNode has reported about pairs: two shards of one stripe that it keeps on different disks.
// Slots is 2 if it has two disks for that, and else 1.
type pairReport struct {
	protocol.PairReport
	heard      bool
	hadTwo     bool      // it has had two slots, as far as this leader can tell
	singleFrom time.Time // since when it has had a single slot; zero while it has two
}

// next returns the report after a heartbeat. A disk that is away may be the second one.
func (r pairReport) next(reported protocol.PairReport, diskAway bool, now time.Time) pairReport {
	r.PairReport = reported
	r.Shared = slices.Sorted(slices.Values(reported.Shared))
	r.SharedPairs = max(reported.SharedPairs, int64(len(reported.Shared)))
	r.heard = true
	if reported.Slots > 1 || diskAway {
		r.hadTwo = true
	}
	switch {
	case reported.Slots > 1:
		r.singleFrom = time.Time{}
	case r.singleFrom.IsZero():
		r.singleFrom = now
	}
	return r
}

// recovering tells whether the DataNode has lost its second slot too recently to re-encode stripes for that.
func (r pairReport) recovering(now time.Time, recodeAfter time.Duration) bool {
	return r.hadTwo && r.Slots < 2 && now.Sub(r.singleFrom) < recodeAfter
}

// pairNodes returns what each DataNode has reported about pairs.
func (d *Repair) pairNodes() map[fsm.NodeNum]plan.PairNode {
	nodes := make(map[fsm.NodeNum]plan.PairNode)
	for num, disk := range d.flights.disks.reports() {
		if r := disk.pairs; r.heard {
			recovering := r.recovering(time.Now(), d.settings().Duration(clusterconfig.RecodeAfter))
			nodes[num] = plan.PairNode{PairReport: r.PairReport, Recovering: recovering}
		}
	}
	return nodes
}

// Pairs returns what the leader knows about pairs in a state.
func (d *Leader) Pairs(state *fsm.State) plan.PairView {
	view := plan.PairViewOf(state)
	view.Nodes = d.Repair.pairNodes()
	return view
}

// MaySetPairs checks a change of the setting shards-per-server; allowed is true for 2, which allows pairs. It refuses
// to end pairs if the coded files would not fit without them.
func (d *Leader) MaySetPairs(allowed bool) error {
	state := d.Freeze()
	if allowed || !plan.PairViewOf(state).Allowed {
		return nil
	}
	if missing := striping.SpaceToEndPairs(d.Stripes.viewWithGarbage(state)); missing > 0 {
		return dfs.Errorf(dfs.NoSpace, "shards-per-server stays 2: with 1, coded files would take more space, and the cluster lacks %d MiB for that: add a server or a disk, or delete files", missing>>20+1)
	}
	return nil
}
