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
	// maxStatusGap is the longest time between two statuses. After a longer gap, the members' timers start anew.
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
	// Replace removes a member, unless the Raft group has changed from group, on which the decision was based.
	Replace(ctx context.Context, id string, group []health.NameNode) error
	// FinishRemovals completes the removal of each given NameNode that has left Raft but is still listed in the state.
	FinishRemovals(ctx context.Context, ids []string) error
}

// Votes keeps the Raft group complete during one leadership. It is safe for concurrent use.
type Votes struct {
	group    VotingGroup
	logger   hclog.Logger
	removals chan voterRemoval // from Observe to Run; holds only the newest removal

	mu                sync.Mutex           // guards what follows
	observed          time.Time            // when the last status came
	unresponsiveSince map[string]time.Time // by the ID of a member
	unwellSince       map[string]time.Time // likewise
	absences          map[string]absence   // likewise; finds members in a crash loop
	steps             map[string]uint64    // each member's count of progress at the last status
	wanted            int                  // voters
	invitation        invitation
	failures          map[string]joinFailure // by the name of a server
	spares            []string               // the NameNode IDs of all servers that are not members
	heldBack          []string               // the NameNode IDs for which HoldsBack is true
	keptOut           map[string]bool        // the servers that are kept out, by name; true once readmitted
}

type voterRemoval struct {
	voteStep
	group []health.NameNode
}

// invitation is the zero value while no spare is invited.
type invitation struct {
	server    string
	nameNode  string // its NameNode's ID, once reported; not its name if it was converted from separate daemons
	size      int    // the number of members at the last status
	at        time.Time
	rejection string // why the leader has refused its request to join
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

// Observe decides on the next step from the cluster's status and the setting voters: it records an invitation, or
// hands a removal to Run. It also sets status.Votes. It does nothing in a cluster without servers.
func (k *Votes) Observe(status *health.Status, setting *health.Setting) {
	inServer := func(n health.DataNode) bool { return n.Server != nil }
	if !status.Servers && !slices.ContainsFunc(status.DataNodes, inServer) {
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
	case <-k.removals: // Run has not taken the previous removal yet, and this status supersedes it
	default:
	}
	if next.remove.id != "" {
		k.removals <- voterRemoval{next, slices.Clone(status.NameNodes)}
	}
	k.wanted = g.wanted
	k.heldBack = nil
	if g.awaitsVoter() {
		for _, s := range servers {
			if s.DataNode != nil && s.DataNode.Server != nil {
				k.heldBack = append(k.heldBack, cmp.Or(s.Report.NameNode, s.Name))
			}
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

// recordFailures notes when a server on its way to a vote has failed, and when it may be invited again. It forgets
// the failures of servers that have got a vote, or have restarted.
func (k *Votes) recordFailures(status *health.Status, servers []health.ServerStatus, now time.Time) {
	before := k.failures
	k.failures = make(map[string]joinFailure)
	for _, s := range servers {
		if s.DataNode == nil || s.Votes() {
			continue
		}
		if f, failed := before[s.Name]; failed && f.incarnation == s.DataNode.Incarnation {
			k.failures[s.Name] = f
		}
		last := k.failures[s.Name] // zero if there is none
		problem := k.joinProblem(status, &s, now)
		if problem == "" || now.Before(last.retryAt) { // during its pause, the same failure does not count again
			continue
		}
		pause := min(firstRetry<<min(last.count, 10), longestRetry) // the bound of 10 keeps the shift from overflowing
		k.failures[s.Name] = joinFailure{
			problem: problem, count: last.count + 1, retryAt: now.Add(pause), incarnation: s.DataNode.Incarnation,
		}
		k.logger.Warn("a spare server cannot take a vote", "server", s.Name, "problem", problem)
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
			k.addSpare(g, &s, status, setting, now)
			continue
		}
		m := raftMember{id: n.ID, server: s.Name, votes: s.Votes(), leads: n.ID == status.Leader, leaves: s.GivesUpVote()}
		m.follows = n.Reachable && n.Follows == status.Leader
		m.well = status.Lacks(&s) == "" && !n.Conflict
		k.steps[m.id] = n.Steps
		stillLoading := !m.votes && catchesUp(status, n, stepsBefore[m.id]) // a new member, whose timer does not run
		if !m.well && !stillLoading {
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
			// Its settings are unknown. They may promise to keep data that would expire after its removal.
			g.mayReplace = false
		}
		maybeSeparate := s.DataNode == nil || (n.Reachable && s.DataNode.Server == nil)
		if maybeSeparate {
			g.mayReplace = false // only an operator adds and removes a NameNode that is a separate daemon
		} else {
			m.rack = s.DataNode.Rack
			m.expected = !s.DataNode.MaintenanceUntil.IsZero()
		}
		g.members = append(g.members, m)
	}
	return g
}

// addSpare notes a server that is not a member. If it may be invited, it is added to g as eligible or ineligible.
func (k *Votes) addSpare(g *raftGroup, s *health.ServerStatus, status *health.Status, setting *health.Setting, now time.Time) {
	k.spares = append(k.spares, cmp.Or(s.Report.NameNode, s.Name))
	lack := status.Lacks(s)
	if !k.mayInvite(s, setting, len(status.NameNodes), now) {
		return
	}
	if lack != "" {
		delete(k.failures, s.Name) // the status shows the lack instead, which explains more
		g.ineligibleSpares = append(g.ineligibleSpares, health.JoinFailure{Server: s.Name, Problem: lack})
		return
	}
	g.spares = append(g.spares, spare{name: s.Name, rack: s.DataNode.Rack, failures: k.failures[s.Name].count})
}

// catchesUp tells whether a member is behind the leader, but has made progress since the last status, at which its
// count of steps was stepsBefore. Loading a large snapshot takes minutes.
func catchesUp(status *health.Status, n *health.NameNode, stepsBefore uint64) bool {
	follows := n.Reachable && n.Follows == status.Leader
	blocked := n.MetaFull || n.Conflict
	if !follows || blocked || n.Fitness == nil {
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
	if voters%2 == 0 {
		return voters - 1
	}
	return voters
}

// mayInvite tells whether a server without a vote can be asked to join a group of that size now.
func (k *Votes) mayInvite(s *health.ServerStatus, setting *health.Setting, size int, now time.Time) bool {
	node, report := s.DataNode, &s.Report
	available := node.State == "up" && node.MaintenanceUntil.IsZero() && report.NameNodeProblem == ""
	if !available || now.Before(k.failures[s.Name].retryAt) {
		return false
	}
	stillLeaving := report.NameNode != "" && s.Name != k.invitation.server && k.group.WasRemoved(report.NameNode)
	if stillLeaving || report.Voters == 0 { // --voters 0 declines any vote
		return false
	}
	// A server's --voters below the default keeps that small machine out of a group that has so many members already.
	// A cluster-wide value of the setting overrides that.
	usual := int(clusterconfig.Voters.Number(clusterconfig.Voters.Default))
	declines := report.Voters < usual && report.Voters <= size
	return !declines || setting.Cluster != ""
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

// Invites tells whether a NameNode is invited, and the group, now of that size, has not grown since the last status.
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

// Run carries out the removals that Observe decides on, until ctx ends. It calls note to record each as an event.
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
