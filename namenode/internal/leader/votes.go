package leader

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Votes is how the leader decides which servers are members of the Raft group.
//
// A spare is a server that is not a member. A member is "well" if it follows the leader and is fit to vote.
//
// A vote always moves in this order: the leader invites a spare, the spare joins without a vote, package
// cluster gives it one when it is fit, and only then is the old member removed. So a spare
// that cannot join costs nothing, and no step lowers the number of voters that may fail.
//
// The plan is in the leader's memory only. A new leader derives it again from the status.
//
// votes_plan.go has the rule, as a pure function. This file feeds it with statuses and carries it out.
// votes_readmit.go has an operator's orders for servers that are kept out.
// The states of a server's vote are listed in server/rejoin.go.

const (
	// maxStatusGap is the longest time between two statuses over which a silence counts as unbroken.
	maxStatusGap = time.Minute
	// A spare that could not join is invited again after a pause, which doubles with each failure.
	firstRetry   = 30 * time.Second
	longestRetry = 16 * time.Minute
	// tidyInterval is the time between looks for unfinished removals. It lets an operator's retry come first.
	tidyInterval = time.Minute
)

// VotingGroup is the Raft group, as far as Votes changes it: a *member.Self.
type VotingGroup interface {
	RolledBack() bool
	// WasRemoved tells whether the state knows a NameNode as a former member.
	WasRemoved(id string) bool
	// Replace removes a member, unless the group is no longer that of the status.
	Replace(ctx context.Context, id string, group []health.NameNode) error
	// FinishRemovals finishes the removal of those of these NameNodes that the state lists and Raft does not.
	FinishRemovals(ctx context.Context, ids []string) error
}

// Votes keeps the Raft group complete during one leadership. It is safe for concurrent use.
type Votes struct {
	group    VotingGroup
	logger   hclog.Logger
	removals chan voterRemoval // has the newest one that is due

	mu                sync.Mutex // guards what follows
	observed          time.Time
	unresponsiveSince map[string]time.Time // by the ID of a member
	unwellSince       map[string]time.Time // likewise
	absences          map[string]absence   // likewise; finds members in a crash loop
	steps             map[string]uint64    // each member's count of progress at the last status
	wanted            int                  // voters
	invitation        invitation
	failures          map[string]joinFailure // by the name of a server
	spares            []string               // the NameNode IDs of all servers that are no members
	heldBack          []string               // those of the servers that get no vote now
	keptOut           map[string]bool        // by the name of such a server: whether an operator has readmitted it
}

type voterRemoval struct {
	voteStep
	group []health.NameNode
}

// invitation is the zero value while no spare is invited.
type invitation struct {
	server    string
	nameNode  string // its ID, once the server reports it; after a conversion of daemons it is not the name
	size      int    // of the group that needs it
	at        time.Time
	rejection string // why the leader has not let it in
}

// joinFailure is why a spare could not join. It is forgotten when the server restarts.
type joinFailure struct {
	problem     string
	count       int
	retryAt     time.Time
	incarnation uint64
}

// newVotes returns the Votes of a term. It measures silences from its first status on, so the time for which the
// cluster had no leader does not count.
func newVotes(group VotingGroup, logger hclog.Logger) *Votes {
	return &Votes{group: group, logger: logger, removals: make(chan voterRemoval, 1), failures: make(map[string]joinFailure)}
}

// Observe decides on the next step from a status of the leader and the setting voters, and adds Votes to that status.
func (k *Votes) Observe(status *health.Status, setting *health.Setting) {
	if !status.Servers && !slices.ContainsFunc(status.DataNodes, func(n health.DataNode) bool { return n.Server != nil }) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	now, servers := time.Now(), status.ServerList()
	k.recordFailures(status, servers, now)
	k.recordKeptOut(servers)
	g := k.describe(status, setting, servers, now)
	next := g.next()
	if next.invite != k.invitation.server {
		k.invitation = invitation{server: next.invite, at: now}
	}
	k.invitation.size = len(g.members)
	if i := slices.IndexFunc(servers, func(s health.ServerStatus) bool { return s.Name == next.invite }); i >= 0 {
		k.invitation.nameNode = servers[i].Report.NameNode
	}
	select {
	case <-k.removals: // it is outdated
	default:
	}
	if next.remove.id != "" {
		k.removals <- voterRemoval{next, slices.Clone(status.NameNodes)}
	}
	k.wanted = g.wanted
	k.heldBack = nil
	for _, s := range servers {
		if g.missesOneThatStays() && s.DataNode != nil && s.DataNode.Server != nil {
			k.heldBack = append(k.heldBack, cmp.Or(s.Report.NameNode, s.Name))
		}
	}
	status.Votes = &health.Votes{Wanted: g.wanted, Invited: next.invite, Replaceable: g.mayReplace && len(g.spares) > 0}
	for _, name := range slices.Sorted(maps.Keys(k.failures)) {
		status.Votes.Failures = append(status.Votes.Failures, health.JoinFailure{Server: name, Problem: k.failures[name].problem})
	}
	if g.wellVoters() < g.wanted {
		status.Votes.Failures = append(status.Votes.Failures, g.ineligibleSpares...)
	}
}

// recordFailures finds out that the invited spare cannot join, and forgets the failures that are over.
func (k *Votes) recordFailures(status *health.Status, servers []health.ServerStatus, now time.Time) {
	before := k.failures
	k.failures = make(map[string]joinFailure)
	for _, s := range servers {
		if s.DataNode == nil || s.Votes() {
			continue
		}
		f, failed := before[s.Name]
		if failed && f.incarnation == s.DataNode.Incarnation {
			k.failures[s.Name] = f
		}
		if problem := k.joinProblem(status, &s, now); problem != "" && !now.Before(k.failures[s.Name].retryAt) {
			f = joinFailure{problem: problem, count: k.failures[s.Name].count + 1, incarnation: s.DataNode.Incarnation}
			// The bound of 10 keeps the shift from overflowing.
			f.retryAt = now.Add(min(firstRetry<<min(f.count-1, 10), longestRetry))
			k.failures[s.Name] = f
			k.logger.Warn("a spare server cannot take a vote", "server", s.Name, "problem", problem)
		}
	}
}

// joinProblem says why a server that is on its way to a vote will not get there; "" while it may.
func (k *Votes) joinProblem(status *health.Status, s *health.ServerStatus, now time.Time) string {
	if s.NameNode != nil { // it has joined, and waits for its vote
		if since, unwell := k.unwellSince[s.NameNode.ID]; !unwell || now.Sub(since) < joinTimeout {
			return ""
		}
		return cmp.Or(s.Report.NameNodeProblem, s.NameNode.Problem, status.Lacks(s), "its NameNode does not catch up with the leader")
	}
	switch {
	case s.Name != k.invitation.server: // not invited
		return ""
	case s.Report.NameNodeProblem != "":
		return s.Report.NameNodeProblem
	case now.Sub(k.invitation.at) < joinTimeout:
		return ""
	case k.invitation.rejection != "":
		return k.invitation.rejection
	}
	return "it has not asked to be added"
}

// describe turns a status into the input of raftGroup.next. It also updates for how long each member has been
// unresponsive or unwell.
func (k *Votes) describe(status *health.Status, setting *health.Setting, servers []health.ServerStatus, now time.Time) *raftGroup {
	unresponsiveBefore, unwellBefore, absentBefore := k.unresponsiveSince, k.unwellSince, k.absences
	if now.Sub(k.observed) > maxStatusGap {
		unresponsiveBefore, unwellBefore, absentBefore = nil, nil, nil
	}
	k.observed = now
	k.absences = make(map[string]absence)
	k.unresponsiveSince = make(map[string]time.Time)
	k.unwellSince = make(map[string]time.Time)
	stepsBefore := k.steps
	k.steps = make(map[string]uint64)
	k.spares = nil

	g := &raftGroup{wanted: wantedVoters(setting, status), mayReplace: !k.group.RolledBack()}
	for _, s := range servers {
		n := s.NameNode
		if n == nil {
			k.spares = append(k.spares, cmp.Or(s.Report.NameNode, s.Name))
			switch lack := status.Lacks(&s); {
			case !k.mayInvite(&s, setting, len(status.NameNodes), now): // neither a spare nor worth a mention
			case lack != "":
				delete(k.failures, s.Name) // this says it better
				g.ineligibleSpares = append(g.ineligibleSpares, health.JoinFailure{Server: s.Name, Problem: lack})
			default:
				g.spares = append(g.spares, spare{name: s.Name, rack: s.DataNode.Rack, failures: k.failures[s.Name].count})
			}
			continue
		}
		m := raftMember{id: n.ID, server: s.Name, votes: s.Votes(), leads: n.ID == status.Leader, leaves: s.GivesUpVote()}
		m.follows = n.Reachable && n.Follows == status.Leader
		m.well = status.Lacks(&s) == "" && !n.Conflict
		k.steps[m.id] = n.Steps
		if !m.well && (m.votes || !catchesUp(status, n, stepsBefore[m.id])) {
			k.unwellSince[m.id] = cmp.Or(unwellBefore[m.id], now)
			m.unwell = now.Sub(k.unwellSince[m.id])
		}
		if !n.Reachable {
			k.unresponsiveSince[m.id] = cmp.Or(unresponsiveBefore[m.id], now)
			m.unresponsiveFor = now.Sub(k.unresponsiveSince[m.id])
		}
		absent := absentBefore[m.id].observe(status, n, now)
		k.absences[m.id] = absent
		if absent.crashLoop {
			m.crashLoop = true
			m.unresponsiveFor = now.Sub(absent.since)
		}
		if m.votes && slices.Contains(status.Unheard, n.ID) {
			g.mayReplace = false // its removal would let expire what it may have promised to keep
		}
		if s.DataNode == nil || n.Reachable && s.DataNode.Server == nil {
			g.mayReplace = false // it may be a separate daemon, which only an operator adds and removes
		} else {
			m.rack = s.DataNode.Rack
			m.expected = !s.DataNode.MaintenanceUntil.IsZero()
		}
		g.members = append(g.members, m)
	}
	return g
}

// catchesUp tells whether a member is behind the leader, and has made progress since it had so many
// steps. A large snapshot takes minutes.
func catchesUp(status *health.Status, n *health.NameNode, stepsBefore uint64) bool {
	if !n.Reachable || n.Follows != status.Leader || n.MetaFull || n.Conflict || n.Fitness == nil {
		return false
	}
	return isBehind(status, n) && n.Steps > stepsBefore
}

// wantedVoters returns the number of voters to keep, normally the setting voters. If that value comes only from the
// servers' flags, and the group has at least two voters more, the group keeps its size, rounded down to an odd
// number. For example, 5 voters stay 5 although the flags say 3. Only a cluster-wide setting shrinks such a group.
func wantedVoters(setting *health.Setting, status *health.Status) int {
	value, voters := int(clusterconfig.Voters.Number(setting.Value)), 0
	for _, n := range status.NameNodes {
		if n.Role != "nonvoter" {
			voters++
		}
	}
	if setting.Cluster != "" || voters <= value+1 {
		return value
	}
	return voters - (voters+1)%2 // an even number less one
}

// mayInvite tells whether a server without a vote can be asked to join a group of that size now.
func (k *Votes) mayInvite(s *health.ServerStatus, setting *health.Setting, size int, now time.Time) bool {
	node, report := s.DataNode, &s.Report
	if node.State != "up" || !node.MaintenanceUntil.IsZero() || report.NameNodeProblem != "" || now.Before(k.failures[s.Name].retryAt) {
		return false
	}
	stillLeaving := report.NameNode != "" && s.Name != k.invitation.server && k.group.WasRemoved(report.NameNode)
	if stillLeaving || report.Voters == 0 { // --voters 0 declines any vote
		return false
	}
	// A flag below the default keeps a small machine out of a larger group, until the cluster has a value.
	usual := int(clusterconfig.Voters.Number(clusterconfig.Voters.Default))
	return report.Voters >= usual || report.Voters > size || setting.Cluster != ""
}

// Plan returns how many voters the group should have, and the server that is invited; "" for none.
func (k *Votes) Plan() (wanted int, invited string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.wanted, k.invitation.server
}

func (i *invitation) isFor(nameNode string) bool {
	return nameNode == i.server || nameNode == i.nameNode
}

// Invites tells whether a NameNode may join a group of that size.
func (k *Votes) Invites(nameNode string, size int) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.invitation.isFor(nameNode) && size <= k.invitation.size
}

// HoldsBack tells whether the NameNode of a server has to wait for its vote, because a voter has become
// unreachable since it was invited. A separate NameNode is added by an operator, and never waits.
func (k *Votes) HoldsBack(nameNode string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Contains(k.heldBack, nameNode)
}

// Refused takes note of why an invited NameNode was not added.
func (k *Votes) Refused(nameNode string, rejection error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.invitation.isFor(nameNode) {
		k.invitation.rejection = dfs.MessageOf(rejection)
	}
}

// Run removes members until ctx ends. It has note record each removal as an event.
func (k *Votes) Run(ctx context.Context, note func(subject, sentence string)) error {
	tidy := time.NewTicker(tidyInterval)
	defer tidy.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r := <-k.removals:
			k.remove(ctx, r, note)
		case <-tidy.C:
			k.mu.Lock()
			spares := k.spares
			k.mu.Unlock()
			if err := k.group.FinishRemovals(ctx, spares); err != nil {
				k.logger.Debug("a removal from the Raft group is finished later", "error", err)
			}
		}
	}
}

func (k *Votes) remove(ctx context.Context, r voterRemoval, note func(subject, sentence string)) {
	name := r.remove.server
	if err := k.group.Replace(ctx, r.remove.id, r.group); err != nil {
		k.logger.Debug("a server is removed from the Raft group later", "server", name, "error", err)
		return
	}
	k.logger.Info("a server was removed from the Raft group, and is a spare now", "server", name, "reason", r.why)
	note(name, fmt.Sprintf("The cluster took server %s out of the Raft group, because %s.", name, r.why))
}
