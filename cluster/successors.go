package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
)

// This file chooses to whom a leader transfers the leadership. Voters are ranked by their grade: CannotServe (it would
// refuse writes, or still replays its log), Serves (it has no space for a snapshot), or Eligible.

const eligibilityPoll = 100 * time.Millisecond

// successor is a voter that has responded, with all that decides on its place among the others.
type successor struct {
	server    raft.Server
	grade     eligibility.Grade
	unreached int    // how many running voters it cannot reach
	applied   uint64 // its applied index
}

func bestFirst(a, b successor) int {
	return cmp.Or(cmp.Compare(b.grade, a.grade), cmp.Compare(a.unreached, b.unreached), cmp.Compare(b.applied, a.applied))
}

// candidates returns the voter id, or all other voters when id is empty. They are ordered by ID, beginning after
// this node's and wrapping around, so that members which keep handing over reach every voter in turn.
func (l *leadership) candidates(id dfs.NodeID) ([]raft.Server, error) {
	var before, after []raft.Server // by the order of IDs, relative to this node
	for _, voter := range l.state.otherVoters("") {
		switch {
		case id != "" && voter.ID != raft.ServerID(id): // not the one that was asked for
		case voter.ID < raft.ServerID(l.state.id):
			before = append(before, voter)
		default:
			after = append(after, voter)
		}
	}
	byID := func(a, b raft.Server) int { return cmp.Compare(a.ID, b.ID) }
	slices.SortFunc(before, byID)
	slices.SortFunc(after, byID)
	candidates := append(after, before...)
	switch {
	case len(candidates) > 0:
		return candidates, nil
	case id != "":
		return nil, dfs.Errorf(dfs.NotFound, "%s is not a voting member of the Raft group", id)
	}
	return nil, dfs.Errorf(dfs.Unavailable, "there is no other voting member that could become the leader")
}

// awaitSuccessors returns the candidates whose grade is least or better, the best first. If none of them could
// serve, but a candidate is still applying the log, as after a start, it waits up to catchUpTimeout for that one.
// The error is never nil: it says why candidates were left out, and matters only if there is no successor.
func (l *leadership) awaitSuccessors(ctx context.Context, term uint64, candidates []raft.Server, least eligibility.Grade) ([]successor, error) {
	deadline := time.Now().Add(catchUpTimeout)
	for {
		successors, catchingUp, rejection := l.evaluate(ctx, candidates, least)
		bestServes := len(successors) > 0 && successors[0].grade >= eligibility.Serves
		if bestServes || !catchingUp {
			return successors, rejection // there is nothing to wait for
		}
		tooLate := time.Now().After(deadline) || termLed(l.raft) != term
		if tooLate || dfs.Sleep(ctx, eligibilityPoll) != nil {
			return successors, rejection
		}
	}
}

// evaluate probes the candidates once, and returns those whose grade is least or better, the best first.
// catchingUp says that some candidate lacks only log entries. rejection explains why the others were left out; it is
// never nil, and matters only if there is no successor.
func (l *leadership) evaluate(ctx context.Context, candidates []raft.Server, least eligibility.Grade) (successors []successor, catchingUp bool, rejection error) {
	responses := l.eligibility.probe(ctx, candidates)
	needs := l.eligibility.needs()
	var reasons []string
	var probeErr error // of the last candidate that did not respond
	for i, response := range responses {
		id := candidates[i].ID
		if response.Err != nil {
			probeErr = response.Err
			reasons = append(reasons, fmt.Sprintf("%s cannot become the leader: it is not reachable", id))
			continue
		}
		member := asEligibilityMember(response.Info)
		if needs.Lack(member) == eligibility.Progress {
			catchingUp = true
		}
		s := successor{
			server: candidates[i], grade: needs.Grade(member),
			unreached: len(needs.Unreached(member)), applied: response.Info.AppliedIndex,
		}
		if member.Facts != nil { // more exact than raft's AppliedIndex, which includes entries that are only queued
			s.applied = member.Facts.Applied
		}
		if s.grade < least {
			reasons = append(reasons, fmt.Sprintf("%s cannot become the leader: %s", id, needs.Explain(member)))
			continue
		}
		successors = append(successors, s)
	}
	slices.SortStableFunc(successors, bestFirst)
	switch why := strings.Join(reasons, "; "); {
	case probeErr != nil:
		rejection = dfs.Errorf(dfs.Unavailable, "%s%w", why, dfs.Private(probeErr, ""))
	case catchingUp:
		rejection = dfs.Errorf(dfs.Unavailable, "%s", why)
	default: // waiting would not help
		rejection = dfs.Errorf(dfs.Conflict, "%s", why)
	}
	return successors, catchingUp, rejection
}
