package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/fitness"
)

const (
	catchUpTimeout = 2 * time.Second        // for the target of a transfer, while writes go on
	drainTimeout   = 200 * time.Millisecond // for the writes in flight; a stalled state machine never finishes them
	fitnessPoll    = 100 * time.Millisecond
	transferPoll   = 2 * time.Millisecond
)

// Transfer hands the leadership to another voter, which must be fit. When id is empty, it tries the
// fit ones in turn, the most up-to-date first. It returns nil when this node no longer leads.
//
// Writes are paused only once the target has responded and caught up, and then for about
// two election timeouts at most.
//
// Raft's own LeadershipTransfer is not used. It refuses writes for as long as a call to
// the target hangs, and after an interruption it may do so in all later terms
// (hashicorp/raft#696).
func (l *leadership) Transfer(ctx context.Context, id dfs.NodeID) error {
	term := termLed(l.raft)
	if term == 0 {
		return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader")
	}
	if id == l.state.id {
		return nil
	}
	candidates, err := l.candidates(id)
	if err != nil {
		return err
	}
	targets, err := l.awaitFit(ctx, term, candidates)
	for _, target := range targets {
		if err = l.transferTo(ctx, term, target); err == nil || termLed(l.raft) != term {
			return err
		}
	}
	if termLed(l.raft) != term {
		return errNoLongerLeader()
	}
	return err
}

// WasHandedOver tells whether this node got its leadership of a term by a transfer.
func (l *leadership) WasHandedOver(term uint64) bool { return l.transport.WasHandedOver(term) }

func errNoLongerLeader() error {
	return dfs.Errorf(dfs.NotLeader, "this NameNode is no longer the leader")
}

// transferTo first waits until target holds the entries that this node holds now. Writes go on meanwhile.
func (l *leadership) transferTo(ctx context.Context, term uint64, target raft.Server) error {
	last := l.raft.LastIndex()
	holdsLog := l.waitInTerm(ctx, term, max(catchUpTimeout, l.electionTimeout()), func() bool { return l.transport.Replicated(target.ID, term) >= last })
	if termLed(l.raft) != term {
		return errNoLongerLeader()
	}
	if !holdsLog {
		return dfs.Errorf(dfs.Unavailable, "%s cannot become the leader: it has not caught up with the log; try again", target.ID)
	}
	if !l.writes.pause() {
		return dfs.Errorf(dfs.Unavailable, "another transfer of the leadership is in progress; try again")
	}
	defer l.writes.resume()
	if err := l.handOver(ctx, term, target); err != nil && termLed(l.raft) == term {
		return dfs.Errorf(dfs.Unavailable, "%s did not take over the leadership; try again%w", target.ID, dfs.Private(err, ""))
	}
	return nil
}

// candidates returns the voter id, or all other voters when id is empty. The list begins
// behind this node, so that members which keep handing over reach every voter in turn.
func (l *leadership) candidates(id dfs.NodeID) ([]raft.Server, error) {
	var before, behind []raft.Server
	for _, voter := range l.state.otherVoters("") {
		switch {
		case id != "" && voter.ID != raft.ServerID(id):
		case voter.ID < raft.ServerID(l.state.id):
			before = append(before, voter)
		default:
			behind = append(behind, voter)
		}
	}
	byID := func(a, b raft.Server) int { return cmp.Compare(a.ID, b.ID) }
	slices.SortFunc(before, byID)
	slices.SortFunc(behind, byID)
	candidates := append(behind, before...)
	switch {
	case len(candidates) > 0:
		return candidates, nil
	case id != "":
		return nil, dfs.Errorf(dfs.NotFound, "%s is not a voting member of the Raft group", id)
	}
	return nil, dfs.Errorf(dfs.Unavailable, "there is no other voting member that could become the leader")
}

// awaitFit returns the candidates that are fit, the best first. While there is none, it waits a
// little for those that lack only what passes by itself, as after a start.
func (l *leadership) awaitFit(ctx context.Context, term uint64, candidates []raft.Server) ([]raft.Server, error) {
	for deadline := time.Now().Add(catchUpTimeout); ; {
		fit, passing, refusal := l.judge(ctx, candidates)
		if len(fit) > 0 {
			return fit, nil
		}
		if !passing || time.Now().After(deadline) || termLed(l.raft) != term || dfs.Sleep(ctx, fitnessPoll) != nil {
			return nil, refusal
		}
	}
}

// judge asks the candidates once. Refusal says what the others than the fit ones lack.
func (l *leadership) judge(ctx context.Context, candidates []raft.Server) (fit []raft.Server, passing bool, refusal error) {
	answers := l.fitness.probe(ctx, candidates)
	needs := l.fitness.needs()
	applied := make(map[raft.ServerID]uint64)
	var reasons []string
	var silence error
	for i, answer := range answers {
		id, member := candidates[i].ID, judged(answer.Info)
		switch lack := needs.Lack(member); {
		case answer.Err != nil:
			silence = answer.Err
			reasons = append(reasons, fmt.Sprintf("%s cannot become the leader: it is not reachable", id))
		case lack != fitness.Nothing:
			passing = passing || lack == fitness.Progress || lack == fitness.Link
			reasons = append(reasons, fmt.Sprintf("%s cannot become the leader: %s", id, needs.Explain(member)))
		case member.Facts == nil:
			fit = append(fit, candidates[i])
			applied[id] = answer.Info.AppliedIndex
		default:
			fit = append(fit, candidates[i])
			applied[id] = member.Facts.Applied
		}
	}
	slices.SortStableFunc(fit, func(a, b raft.Server) int { return cmp.Compare(applied[b.ID], applied[a.ID]) })
	switch why := strings.Join(reasons, "; "); {
	case silence != nil:
		refusal = dfs.Errorf(dfs.Unavailable, "%s%w", why, dfs.Private(silence, ""))
	case passing:
		refusal = dfs.Errorf(dfs.Unavailable, "%s", why)
	default:
		refusal = dfs.Errorf(dfs.Conflict, "%s", why)
	}
	return fit, passing, refusal
}

// handOver has target stand for election with the whole log, and waits until that has
// ended this node's term. The caller has paused the writes.
func (l *leadership) handOver(ctx context.Context, term uint64, target raft.Server) error {
	timeout := l.electionTimeout()
	l.waitInTerm(ctx, term, drainTimeout, l.writes.idle)
	hasAll := func() bool { return l.transport.Replicated(target.ID, term) >= l.raft.LastIndex() }
	if !l.waitInTerm(ctx, term, timeout, hasAll) {
		return errors.New("it has not acknowledged the last entries")
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := l.transport.StartElection(ctx, target); err != nil {
		return err
	}
	for termLed(l.raft) == term {
		if err := dfs.Sleep(ctx, transferPoll); err != nil {
			return err
		}
	}
	return nil
}

// electionTimeout is adapted to the disk as it is now.
func (l *leadership) electionTimeout() time.Duration {
	l.timeouts.refresh()
	return l.raft.ReloadableConfig().ElectionTimeout
}

// waitInTerm tells whether condition comes true within timeout, while this node leads in term.
func (l *leadership) waitInTerm(ctx context.Context, term uint64, timeout time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for termLed(l.raft) == term {
		if condition() {
			return true
		}
		if dfs.Sleep(ctx, transferPoll) != nil {
			break
		}
	}
	return false
}

// resign makes the change of leadership quick for everybody else.
func (l *leadership) resign(ctx context.Context, timeout time.Duration) {
	if l.raft.State() != raft.Leader || len(l.state.otherVoters("")) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := l.Transfer(ctx, ""); err != nil && dfs.CodeOf(err) != dfs.NotLeader {
		l.logger.Warn("stopping without transferring leadership", "error", err)
	}
}
