package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
)

const (
	linkInterval    = 500 * time.Millisecond // between probes of a member that was not reached
	reprobeAfter    = 4 * time.Second        // after which a member that was reached is probed again
	followerTimeout = time.Second            // after its last response, a voter counts as following this leader
	settledSeconds  = 3                      // after which all members should have applied what this one has
)

// eligibilityWatch collects the facts that decide whether a member may vote or lead: this member's own, and those
// that the others reported when they were last probed. Package eligibility has the rule.
type eligibilityWatch struct {
	state     *raftState
	dir       *raftdir.Dir
	machine   *stateMachine
	memory    func() (used, limit int64) // Config.Memory
	limits    *memoryLimits
	port      *raftport.Port
	transport *raftport.Transport
	logger    hclog.Logger

	mu            sync.Mutex
	reached       map[raft.ServerID]probeResult // the members whose last probe succeeded
	recentApplied [settledSeconds]uint64        // the applied index in each of the last seconds, the oldest first
}

// probeResult is the response of another member to a probe.
type probeResult struct {
	info member.Info
	at   time.Time
}

// Facts returns what this member reports about itself. It waits for no other member.
func (w *eligibilityWatch) Facts() *eligibility.Facts {
	f := &eligibility.Facts{Applied: w.machine.applied(), Free: w.dir.Free()}
	f.StateBytes, f.StateLimit = w.memory()
	f.SnapshotBytes = w.machine.growth.sinceSnapshot().snapshotSize
	w.mu.Lock()
	defer w.mu.Unlock()
	f.Settled = w.recentApplied[0]
	for _, id := range slices.Sorted(maps.Keys(w.reached)) {
		f.Reaches = append(f.Reaches, string(id))
	}
	return f
}

// recordApplied records the applied index, and is called once a second. Facts reports the oldest of these records
// as Settled.
func (w *eligibilityWatch) recordApplied() {
	w.mu.Lock()
	defer w.mu.Unlock()
	copy(w.recentApplied[:], w.recentApplied[1:])
	w.recentApplied[settledSeconds-1] = w.machine.lastCommand.Load()
}

// watchLinks keeps probing the other members until ctx ends. Followers do not talk to each other
// otherwise, so a cut link between them would show only when the leader is gone. It also replaces
// a leader that is cut off: see lostLink.
func (w *eligibilityWatch) watchLinks(ctx context.Context) {
	var lost lostLink
	for dfs.Sleep(ctx, linkInterval) == nil {
		// While the link to the leader is lost, every member is probed in every round. Otherwise the members
		// that were reached recently are skipped.
		cutoff := time.Now()
		if lost.leader == "" {
			cutoff = cutoff.Add(-reprobeAfter)
		}
		w.probe(ctx, w.notReachedSince(cutoff))
		lostForLong := lost.record(w.unlinkedLeader())
		if lostForLong && w.mayTakeOver(lost.leader) {
			w.logger.Warn("most NameNodes cannot open connections to or from the leader, so this one stands for election; check the leader's firewall, and the MTU of its link", "leader", lost.leader)
			w.transport.StandForElection(ctx)
		}
	}
}

// RetryLinks probes the members that this one does not reach, so that Facts knows of a repaired link.
func (w *eligibilityWatch) RetryLinks(ctx context.Context) {
	w.probe(ctx, w.notReachedSince(time.Time{}))
}

// notReachedSince returns the other members without a successful probe after since. It also forgets those that have
// left the group.
func (w *eligibilityWatch) notReachedSince(since time.Time) (due []raft.Server) {
	group := membership{servers: w.state.servers()}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.reached, func(id raft.ServerID, _ probeResult) bool {
		_, listed := group.find(id)
		return !listed
	})
	for _, s := range group.servers {
		if s.ID != raft.ServerID(w.state.id) && !w.reached[s.ID].at.After(since) {
			due = append(due, s)
		}
	}
	return due
}

// probe probes servers concurrently, and returns their responses in the same order. It updates w.reached and the
// memory limits as each response comes.
func (w *eligibilityWatch) probe(ctx context.Context, servers []raft.Server) []raftport.Response {
	responses := make([]raftport.Response, len(servers))
	var probes sync.WaitGroup
	for i, s := range servers {
		probes.Go(func() {
			began := time.Now()
			info, err := w.port.Probe(ctx, string(s.Address), dfs.NodeID(s.ID))
			responses[i] = raftport.Response{Info: info, Err: err}
			w.limits.recordLimit(info)
			w.mu.Lock()
			defer w.mu.Unlock()
			switch {
			case err == nil:
				w.reached[s.ID] = probeResult{info: info, at: time.Now()}
			case ctx.Err() != nil: // the probe was cancelled, which says nothing about the member
			case w.reached[s.ID].at.After(began): // another probe has reached the member meanwhile
			default:
				delete(w.reached, s.ID)
			}
		})
	}
	probes.Wait()
	return responses
}

// followers returns the other voters that have just responded to this node as their leader.
func (w *eligibilityWatch) followers() []raft.Server {
	return slices.DeleteFunc(w.state.otherVoters(""), func(s raft.Server) bool {
		return time.Since(w.transport.FollowerContact(s.ID)) > followerTimeout
	})
}

// needs returns what a member must have to be eligible, from the facts of this leader and of its followers.
func (w *eligibilityWatch) needs() eligibility.Needs {
	needs := eligibility.Needs{Voters: []string{string(w.state.id)}}
	needs.StateLimit, _ = w.limits.StateLimit()
	needs.Include(w.Facts())
	followers := w.followers()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range followers {
		needs.Voters = append(needs.Voters, string(s.ID))
		needs.Include(w.reached[s.ID].info.Facts)
	}
	return needs
}

// ownIneligibility says why this leader is not eligible; "" if it is. Its links are not checked, because a leader
// evidently reaches the voters that follow it.
func (w *eligibilityWatch) ownIneligibility() string {
	needs := w.needs()
	needs.Voters = nil
	return needs.Explain(w.itself())
}

func (w *eligibilityWatch) itself() eligibility.Member {
	return eligibility.Member{Full: w.dir.Full(), Facts: w.Facts()}
}

// ownGrade says how well this leader serves: eligibility.CannotServe, Serves or Eligible, from worst to best.
func (w *eligibilityWatch) ownGrade() eligibility.Grade { return w.needs().Grade(w.itself()) }

// hasSuccessor tells whether another voter had a higher grade than this leader when it last responded. The applied
// index is ignored, because the voter's last report of it may be outdated.
func (w *eligibilityWatch) hasSuccessor() bool {
	own := w.ownGrade()
	needs, followers := w.needs(), w.followers()
	needs.Applied = 0
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(followers, func(s raft.Server) bool {
		seen, reached := w.reached[s.ID]
		return reached && needs.Grade(asEligibilityMember(seen.info)) > own
	})
}

// asEligibilityMember converts the response to a probe into what package eligibility evaluates.
func asEligibilityMember(info member.Info) eligibility.Member {
	return eligibility.Member{ID: string(info.ID), Full: info.Full, Facts: info.Facts}
}
