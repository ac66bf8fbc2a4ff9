package nodes

import (
	"context"
	"fmt"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// checkHistory finds out whether this NameNode leads with outdated state. The sign of that is a DataNode that has
// followed a newer leader: one of a later generation (see doc.go), or of a later term in this generation. Anybody can
// send a heartbeat, so such a claim counts only once the DataNode has confirmed it at its registered URL.
//
// There are three cases:
//
//   - A later term, in a Raft group with other voters. That may be an ordinary election: see checkLaterTerm.
//   - A later term or generation, and this NameNode is the only voter. No other leader can have been elected, so the
//     state is an old copy. The NameNode exits, or it would issue IDs that the newer state has issued already.
//   - A later generation, in a group with other voters. The cluster was restored or recovered without this leader.
//     A majority of the old members may still follow this leader, so only DataNodes can tell it. It exits once most
//     DataNodes have done so, because a single DataNode may have been connected to a trial restore.
//
// In the last two cases checkHistory refuses the heartbeat, whether or not the DataNode confirms the claim.
func (t *Table) checkHistory(ctx context.Context, l *leader.Leader, num fsm.NodeNum, request *protocol.HeartbeatRequest) error {
	generation := t.Generation()
	alone := t.Alone()
	later := func(otherGeneration, otherTerm uint64) bool {
		if otherGeneration != generation {
			return otherGeneration > generation
		}
		return otherTerm > l.Term
	}
	switch {
	case !later(request.Generation, request.Term): // the usual heartbeat
		return nil
	case request.URL == "": // the DataNode cannot be asked to confirm its claim
		return nil
	case !alone && request.Generation == generation:
		return t.checkLaterTerm(ctx, l, num, request)
	}

	response, err := t.askHistory(ctx, l, num, request)
	if err != nil {
		return err
	}
	outdated := dfs.Errorf(dfs.Conflict, "DataNode %s has followed a leader of generation %d and term %d, and NameNode %s leads in generation %d and term %d: its meta-dir is an old copy", request.ID, response.Generation, response.Term, t.ID, generation, l.Term)
	mayBeElection := !alone && response.Generation == generation // then a later term does not prove old state
	switch {
	case !later(response.Generation, response.Term) || mayBeElection:
		return dfs.Errorf(dfs.Conflict, "a heartbeat says that DataNode %s has followed a leader of generation %d and term %d, but the DataNode at %s does not confirm it", request.ID, request.Generation, request.Term, request.URL)
	case alone:
		t.Fatal(dfs.Errorf(dfs.Conflict, "%w; IDs that the newer state issued must not be reused: start the NameNode with the newer state; if it is lost, 'dfs namenode recover -id %s -meta-dir %s%s' continues from this one, under a new generation", outdated, t.ID, t.MetaDir, afterFlag(response.Generation, generation)))
	case l.Histories.RecordDeserted(t.State, num): // true once most DataNodes follow the later generation
		t.Fatal(dfs.Errorf(dfs.Conflict, "%w: the cluster was restored or recovered since, and this NameNode can only join it as a new one, with its meta-dir moved away", outdated))
	}
	return outdated
}

// afterFlag returns the -after flag for 'dfs namenode recover', or "" if the generations are equal. The recovery
// must exceed the later generation, and a generation is a timestamp that this machine's clock may not have reached.
func afterFlag(later, own uint64) string {
	if later == own {
		return ""
	}
	return fmt.Sprintf(" -after %d", later)
}

// checkLaterTerm handles a DataNode that claims a later term of this generation. Usually the DataNode has just heard
// of an election before this NameNode has. But if a quorum still confirms this leader afterwards, that quorum has
// forgotten the election, so its members were rolled back.
//
// checkLaterTerm only reports such a rollback: it logs an error and marks the DataNode for 'dfs status'. The NameNode
// goes on leading, and the heartbeat is refused only if the quorum's confirmation fails.
func (t *Table) checkLaterTerm(ctx context.Context, l *leader.Leader, num fsm.NodeNum, request *protocol.HeartbeatRequest) error {
	if l.Histories.KnowsLaterTerm(num) { // reported already
		return nil
	}
	response, err := t.askHistory(ctx, l, num, request)
	confirmed := err == nil && response.Generation == request.Generation && response.Term > l.Term
	if !confirmed {
		return nil // if the claim is true, the next heartbeat repeats it
	}
	// ReadIndex is the quorum's confirmation: it succeeds only if a majority still follows this NameNode.
	if err := t.State.ReadIndex(ctx); err != nil {
		return err
	}
	if t.Leading() != l { // l's term has ended meanwhile, so the confirmation may be for a newer term
		return nil
	}
	t.Logger.Error("a DataNode knows a later leader, so the NameNodes were rolled back; see 'dfs status'", "id", request.ID, "its_term", response.Term, "term", l.Term)
	l.Histories.RecordLaterTerm(num)
	return nil
}

// askHistory asks a DataNode, at its registered URL, for the newest generation and term that it has followed. It
// returns dfs.Unavailable if the DataNode was asked too recently, or does not respond as a member of this cluster.
func (t *Table) askHistory(ctx context.Context, l *leader.Leader, num fsm.NodeNum, request *protocol.HeartbeatRequest) (protocol.IdentityReply, error) {
	if l.Histories.MayAsk(num) {
		claim := claimIn(request)
		response, problem := l.Contacts.Dial(ctx, claim.Subject(t.ClusterID()))
		// Dial also accepts a DataNode that is in no cluster yet, but such a DataNode has followed no leader.
		if problem == "" && response.ClusterID == t.ClusterID() {
			return response.IdentityReply, nil
		}
	}
	return protocol.IdentityReply{}, dfs.Errorf(dfs.Unavailable, "DataNode %s has not confirmed yet which leader it has followed; try again", request.ID)
}
