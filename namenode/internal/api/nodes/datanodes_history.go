package nodes

import (
	"context"
	"fmt"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// checkHistory handles a DataNode that has followed a newer leader than this one, by generation (see doc.go) or by
// term. That can mean that this NameNode runs on outdated state.
//
// In a Raft group of one, no other leader can have been elected meanwhile. So the state is an old copy, and the
// NameNode exits: it would otherwise issue IDs that the newer state has issued already.
//
// In a larger group, a later term of the same generation is left to checkLaterTerm. A later generation means that
// the cluster was restored or recovered without this leader, which may still have a majority of the old members, and
// so hear of it from no NameNode. It exits only once most DataNodes report the later generation, because a single
// DataNode may have been connected to a trial restore.
//
// Anybody can send a heartbeat, so the DataNode must confirm the claim at its registered URL. Until it has, its
// heartbeats are refused.
func (t *Table) checkHistory(ctx context.Context, l *leader.Leader, num fsm.NodeNum, request *protocol.HeartbeatRequest) error {
	generation, alone := t.Generation(), t.Alone()
	later := func(ofGeneration, term uint64) bool {
		return ofGeneration > generation || ofGeneration == generation && term > l.Term
	}
	if !later(request.Generation, request.Term) || request.URL == "" { // without a URL it cannot be asked
		return nil
	}
	fault := func(ofGeneration, term uint64) error {
		return dfs.Errorf(dfs.Conflict, "DataNode %s has followed a leader of generation %d and term %d, and NameNode %s leads in generation %d and term %d: its meta-dir is an old copy", request.ID, ofGeneration, term, t.ID, generation, l.Term)
	}
	if !alone && request.Generation == generation {
		return t.checkLaterTerm(ctx, l, num, request)
	}
	response, err := t.askHistory(ctx, l, num, request)
	switch {
	case err != nil:
		return err
	case !later(response.Generation, response.Term) || !alone && response.Generation == generation:
		return dfs.Errorf(dfs.Conflict, "a heartbeat says that DataNode %s has followed a leader of generation %d and term %d, but the DataNode at %s does not confirm it", request.ID, request.Generation, request.Term, request.URL)
	}
	err = fault(response.Generation, response.Term)
	switch {
	case alone:
		t.Fatal(dfs.Errorf(dfs.Conflict, "%w; IDs that the newer state issued must not be reused: start the NameNode with the newer state; if it is lost, 'dfs namenode recover -id %s -meta-dir %s%s' continues from this one, under a new generation", err, t.ID, t.MetaDir, afterFlag(response.Generation, generation)))
	case l.Histories.RecordDeserted(t.State, num): // true once most DataNodes follow the later generation
		t.Fatal(dfs.Errorf(dfs.Conflict, "%w: the cluster was restored or recovered since, and this NameNode can only join it as a new one, with its meta-dir moved away", err))
	}
	return err
}

// afterFlag returns the -after flag for 'dfs namenode recover', or "" if the generations are equal. The recovery
// must exceed the later generation, and a generation is a timestamp that this machine's clock may not have reached.
func afterFlag(later, own uint64) string {
	if later == own {
		return ""
	}
	return fmt.Sprintf(" -after %d", later)
}

// checkLaterTerm is for a DataNode that names a later term of this generation. It may only have heard of
// a new leader earlier than this NameNode. But if a quorum confirms this leader afterwards, that quorum has
// forgotten an election.
func (t *Table) checkLaterTerm(ctx context.Context, l *leader.Leader, num fsm.NodeNum, request *protocol.HeartbeatRequest) error {
	h := l.Histories
	if h.KnowsLaterTerm(num) { // reported already
		return nil
	}
	response, err := t.askHistory(ctx, l, num, request)
	if confirmed := err == nil && response.Generation == request.Generation && response.Term > l.Term; !confirmed {
		return nil // its next heartbeat says it again
	}
	if err := t.State.ReadIndex(ctx); err != nil {
		return err
	}
	if t.Leading() != l { // the quorum has confirmed this NameNode's next term
		return nil
	}
	t.Logger.Error("a DataNode knows a later leader, so the NameNodes were rolled back; see 'dfs status'", "id", request.ID, "its_term", response.Term, "term", l.Term)
	h.RecordLaterTerm(num)
	return nil
}

// askHistory asks a DataNode, at its registered URL, for the newest generation and term that it has followed.
func (t *Table) askHistory(ctx context.Context, l *leader.Leader, num fsm.NodeNum, request *protocol.HeartbeatRequest) (protocol.IdentityReply, error) {
	if l.Histories.MayAsk(num) {
		who := leader.Claim{ID: request.ID, URL: request.URL, Instance: request.Instance, Incarnation: request.Incarnation}
		response, problem := l.Contacts.Dial(ctx, who.Subject(t.ClusterID()))
		if problem == "" && response.ClusterID == t.ClusterID() { // without a cluster, it has followed no leader
			return response.IdentityReply, nil
		}
	}
	return protocol.IdentityReply{}, dfs.Errorf(dfs.Unavailable, "DataNode %s has not confirmed yet which leader it has followed; try again", request.ID)
}
