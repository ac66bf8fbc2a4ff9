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

// candidates returns the voter id, or all other voters when id is empty. The list begins
// behind this node, so that members which keep handing over reach every voter in turn.
func (l *leadership) candidates(id dfs.NodeID) ([]raft.Server, error) {
	var before, behind []raft.Server // by the order of IDs, relative to this node
	for _, voter := range l.state.otherVoters("") {
		switch {
		case id != "" && voter.ID != raft.ServerID(id): // not the one that was asked for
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

// awaitSuccessors returns the candidates that have at least this grade, the best first. While none of
// those could serve, it waits a little for any that is still applying the log, as after a start.
func (l *leadership) awaitSuccessors(ctx context.Context, term uint64, candidates []raft.Server, least eligibility.Grade) ([]successor, error) {
	for deadline := time.Now().Add(catchUpTimeout); ; {
		successors, behind, rejection := l.evaluate(ctx, candidates, least)
		serves := len(successors) > 0 && successors[0].grade >= eligibility.Serves
		if serves || !behind || time.Now().After(deadline) || termLed(l.raft) != term || dfs.Sleep(ctx, eligibilityPoll) != nil {
			return successors, rejection
		}
	}
}

// evaluate probes the candidates once, and returns those with at least the grade least, the best first. behind says
// that some candidate only has to catch up with the log. rejection explains why the others were left out; it is
// never nil, and matters only if there is no successor.
func (l *leadership) evaluate(ctx context.Context, candidates []raft.Server, least eligibility.Grade) (successors []successor, behind bool, rejection error) {
	responses := l.eligibility.probe(ctx, candidates)
	needs := l.eligibility.needs()
	var reasons []string
	var silence error // of the last candidate that did not respond
	for i, response := range responses {
		id, member := candidates[i].ID, evaluated(response.Info)
		if response.Err != nil {
			silence = response.Err
			reasons = append(reasons, fmt.Sprintf("%s cannot become the leader: it is not reachable", id))
			continue
		}
		behind = behind || needs.Lack(member) == eligibility.Progress // it lacks only log entries
		s := successor{server: candidates[i], grade: needs.Grade(member), unreached: len(needs.Unreached(member)), applied: response.Info.AppliedIndex}
		if member.Facts != nil {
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
	case silence != nil:
		rejection = dfs.Errorf(dfs.Unavailable, "%s%w", why, dfs.Private(silence, ""))
	case behind:
		rejection = dfs.Errorf(dfs.Unavailable, "%s", why)
	default: // waiting would not help
		rejection = dfs.Errorf(dfs.Conflict, "%s", why)
	}
	return successors, behind, rejection
}
