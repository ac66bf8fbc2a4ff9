package nodes

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// askHistoryAgain is how long a DataNode is not asked again whom it has believed.
const askHistoryAgain = time.Second

// Histories is what DataNodes have said in one leadership of whom they have believed.
type Histories struct {
	mu       sync.Mutex
	asked    map[fsm.NodeNum]time.Time // when they were last asked; guarded by mu
	deserted map[fsm.NodeNum]bool      // they have believed a leader of a later generation; guarded by mu
	ahead    map[fsm.NodeNum]bool      // they have believed a later term than a quorum knows; guarded by mu
}

// NewHistories returns those of a leadership that begins.
func NewHistories() *Histories {
	return &Histories{asked: make(map[fsm.NodeNum]time.Time), deserted: make(map[fsm.NodeNum]bool), ahead: make(map[fsm.NodeNum]bool)}
}

// Forget has whoever gets the number of a DataNode begin anew.
func (h *Histories) Forget(num fsm.NodeNum) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.asked, num)
	delete(h.deserted, num)
	delete(h.ahead, num)
}

// KnowsLaterTerm tells whether a DataNode has proved that a majority of the NameNodes was rolled back.
func (h *Histories) KnowsLaterTerm(num fsm.NodeNum) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ahead[num]
}

// checkHistory looks whether a DataNode has believed a leader that this one,
// in its term, cannot be a successor of. Whoever leads in a generation that was
// replaced has been given up, also when it has a majority of those of before and
// reaches nobody who could tell it so. In a group of one there is nobody who
// could have been elected meanwhile: then the state is an old copy, and to go on
// would give out again what the other history has given out. In a group of
// several most DataNodes have to say so: one of them may have been shown to a
// cluster that somebody restored to try it. A heartbeat is not believed in that,
// for anybody can send one: the DataNode itself has to say so where it is
// registered. Until it has, its heartbeats do not count.
func (t *Table) checkHistory(ctx context.Context, l *TableLeadership, num fsm.NodeNum, request *protocol.HeartbeatRequest) error {
	generation, alone := t.generation(), t.Alone()
	later := func(ofGeneration, term uint64) bool {
		return ofGeneration > generation || ofGeneration == generation && term > l.Term
	}
	if !later(request.Generation, request.Term) || request.URL == "" { // nobody is to be asked then
		return nil
	}
	fault := func(ofGeneration, term uint64) error {
		return dfs.Errorf(dfs.Conflict, "DataNode %s has followed a leader of generation %d and term %d, and NameNode %s leads in generation %d and term %d: its meta-dir is an old copy", request.ID, ofGeneration, term, t.ID, generation, l.Term)
	}
	if !alone && request.Generation == generation {
		return t.checkLaterTerm(ctx, l, num, request)
	}
	answer, err := t.askHistory(ctx, l, num, request)
	switch {
	case err != nil:
		return err
	case !later(answer.Generation, answer.Term) || !alone && answer.Generation == generation:
		return dfs.Errorf(dfs.Conflict, "a heartbeat says that DataNode %s has followed a leader of generation %d and term %d, but the DataNode at %s does not confirm it", request.ID, request.Generation, request.Term, request.URL)
	}
	err = fault(answer.Generation, answer.Term)
	switch {
	case alone:
		t.Fatal(dfs.Errorf(dfs.Conflict, "%w; IDs that the newer state issued must not be reused: start the NameNode with the newer state; if it is lost, 'dfs namenode recover -id %s -meta-dir %s%s' continues from this one, under a new generation", err, t.ID, t.MetaDir, afterFlag(answer.Generation, generation)))
	case t.replaced(l.Histories, num):
		t.Fatal(dfs.Errorf(dfs.Conflict, "%w: the cluster was restored or recovered since, and this NameNode can only join it as a new one, with its meta-dir moved away", err))
	}
	return err
}

// afterFlag is what a recovery needs to exceed a later generation, which is a time that its clock may not have reached.
func afterFlag(later, own uint64) string {
	if later == own {
		return ""
	}
	return fmt.Sprintf(" -after %d", later)
}

// checkLaterTerm is for a DataNode that names a later term of this generation. It may only have heard of
// a new leader earlier than this NameNode. But if a quorum confirms this leader afterwards, that quorum has
// forgotten an election.
func (t *Table) checkLaterTerm(ctx context.Context, l *TableLeadership, num fsm.NodeNum, request *protocol.HeartbeatRequest) error {
	h := l.Histories
	if h.KnowsLaterTerm(num) {
		return nil
	}
	answer, err := t.askHistory(ctx, l, num, request)
	if confirmed := err == nil && answer.Generation == request.Generation && answer.Term > l.Term; !confirmed {
		return nil // its next heartbeat says it again
	}
	if err := t.State.ReadIndex(ctx); err != nil {
		return err
	}
	if t.Leading() != l { // the quorum has confirmed this NameNode's next term
		return nil
	}
	t.Logger.Error("a DataNode knows a later leader, so the NameNodes were rolled back; see 'dfs status'", "id", request.ID, "its_term", answer.Term, "term", l.Term)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ahead[num] = true
	return nil
}

// replaced takes note that a DataNode has believed a later generation, and tells
// whether most of those that are not gone for good have.
func (t *Table) replaced(h *Histories, num fsm.NodeNum) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deserted[num] = true
	present, gone := 0, 0
	t.State.Read(func(s *fsm.State) {
		for _, node := range s.Nodes() {
			switch {
			case h.deserted[node.Num]:
				present++
				gone++
			case node.Service == fsm.InService && !node.Healed:
				present++
			}
		}
	})
	return 2*gone > present
}

// askHistory asks a DataNode where it is registered whom it has believed.
func (t *Table) askHistory(ctx context.Context, l *TableLeadership, num fsm.NodeNum, request *protocol.HeartbeatRequest) (protocol.IdentityReply, error) {
	if l.Histories.mayAsk(num) {
		who := leader.Claim{ID: request.ID, URL: request.URL, Instance: request.Instance, Incarnation: request.Incarnation}
		answer, problem := l.Contacts.Dial(ctx, who.Subject(t.ClusterID()))
		if problem == "" && answer.ClusterID == t.ClusterID() { // one of none yet has believed nobody
			return answer.IdentityReply, nil
		}
	}
	return protocol.IdentityReply{}, dfs.Errorf(dfs.Unavailable, "DataNode %s has not confirmed yet which leader it has followed; try again", request.ID)
}

// mayAsk bounds how often a DataNode is dialled because of what is said
// in its name.
func (h *Histories) mayAsk(num fsm.NodeNum) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := time.Now(); now.Sub(h.asked[num]) >= askHistoryAgain {
		h.asked[num] = now
		return true
	}
	return false
}
