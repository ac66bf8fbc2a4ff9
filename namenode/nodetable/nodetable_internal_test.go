package nodetable

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/contacts"
	"github.com/dfs-go/dfs-go/namenode/solo"
)

// served is a node table that is called over HTTP.
type served struct {
	*solo.Leader
	t     *testing.T
	fatal error
	alone bool

	silent map[string]bool        // URLs at which nobody answers
	says   protocol.IdentityReply // what each DataNode says of the leader it has believed
}

func serve(t *testing.T) *served {
	t.Helper()
	s := &served{Leader: solo.New(t), t: t, alone: true, silent: make(map[string]bool)}
	prober := &contacts.Prober{Options: contacts.Options{
		ID: "nn1", ClusterID: func() dfs.ClusterID { return "" }, Read: s.State.Read, Dialer: s, Logger: hclog.NewNullLogger(),
		Itself:       func() contacts.Subject { return contacts.Subject{URL: "http://nn1"} },
		SuspectAfter: s.Config.SuspectAfter, UnreachableAfter: s.Config.UnreachableAfter, MaxWaiting: 10,
	}}
	ctx, cancel := context.WithCancel(t.Context())
	leading := &Leadership{Duties: s.Duties, Term: 7, Contacts: contacts.NewDataNodes(ctx, prober), Histories: NewHistories()}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = leading.Contacts.Run() // until the test ends
	}()
	t.Cleanup(func() { cancel(); <-ended })
	table := New(Config{
		ID: "nn1", MetaDir: "meta", ClusterID: prober.ClusterID, State: s.State, Logger: hclog.NewNullLogger(),
		Leading: func() *Leadership {
			if s.Duties == nil {
				return nil
			}
			return leading
		},
		Alone: func() bool { return s.alone },
		Fatal: func(err error) { s.fatal = err },
	})
	s.Serve(table.Endpoints())
	return s
}

// Dial is part of contacts.Dialer.
func (s *served) Dial(_ context.Context, url string, _ probe.Want) (probe.Answer, probe.Problem) {
	if s.silent[url] {
		return probe.Answer{}, protocol.ReachNobody
	}
	return probe.Answer{IdentityReply: s.says}, ""
}

// Ask is part of contacts.Dialer.
func (s *served) Ask(_ context.Context, _ probe.Witness, question protocol.ReachRequest) (reached, ok bool) {
	return !s.silent[question.URL], true
}

// report is a heartbeat of a DataNode that holds nothing.
func report(id dfs.NodeID) *protocol.HeartbeatRequest {
	return &protocol.HeartbeatRequest{
		ID: id, URL: "http://" + string(id) + ":9000", Instance: strings.Repeat("a", 32), Incarnation: 1, Seq: 1, Capacity: 1 << 40, Free: 1 << 40,
	}
}

// beat sends a heartbeat, and again when it is told to.
func (s *served) beat(request *protocol.HeartbeatRequest) (answer protocol.HeartbeatReply, refusal protocol.ErrorBody) {
	s.t.Helper()
	for range 5 {
		if refusal = s.Call(protocol.Heartbeat, "/heartbeat", request, &answer); refusal.Code != dfs.Unavailable {
			break
		}
		time.Sleep(2 * time.Second)
	}
	return answer, refusal
}

func (s *served) list() []protocol.NodeInfo {
	s.t.Helper()
	var nodes protocol.NodesReply
	s.Must(protocol.ListNodes, "/nodes", nil, &nodes)
	return nodes.Nodes
}

// TestWhoIsLetIn: a DataNode that is reached where it says it is, and nobody else under
// its ID while it lives.
func TestWhoIsLetIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		answer, refusal := s.beat(report("dn1"))
		if refusal.Code != "" || answer.Term != 7 || len(answer.Nodes) != 1 {
			t.Fatalf("%+v, %+v", answer, refusal)
		}
		another := report("dn1")
		another.Instance = strings.Repeat("b", 32)
		if _, refusal = s.beat(another); refusal.Code != dfs.Conflict {
			t.Errorf("another of the same ID: %+v", refusal)
		}
		s.silent["http://dn2:9000"] = true
		if _, refusal = s.beat(report("dn2")); refusal.Code != dfs.Unreachable {
			t.Errorf("one that nobody reaches: %+v", refusal)
		}
		if nodes := s.list(); len(nodes) != 1 || nodes[0].ID != "dn1" || nodes[0].State != protocol.StateUp {
			t.Errorf("%+v", nodes)
		}
	})
}

// TestOldCopyOfAMetaDir: a lone leader ends when a DataNode itself says that it has
// believed a later one, and not on the word of a heartbeat.
func TestOldCopyOfAMetaDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		late := report("dn1")
		late.Term = 8
		if _, refusal := s.beat(late); refusal.Code != dfs.Conflict || s.fatal != nil {
			t.Errorf("the word of a heartbeat: %+v, %v", refusal, s.fatal)
		}
		time.Sleep(time.Minute)
		s.says.Term, s.alone = 8, false
		if _, refusal := s.beat(late); refusal.Code != "" || s.fatal != nil {
			t.Errorf("one of several NameNodes: %+v, %v", refusal, s.fatal)
		}
		s.alone = true
		if _, refusal := s.beat(late); refusal.Code != dfs.Conflict || s.fatal == nil {
			t.Errorf("the word of the DataNode: %+v, %v", refusal, s.fatal)
		}
	})
}

// TestOperatorsEmptyDataNodes: one that holds nothing is drained at once, and comes back
// into service.
func TestOperatorsEmptyDataNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Register("dn1", "dn2")
		var node protocol.NodeInfo
		if s.Must(protocol.DrainNode, "/nodes/drain", protocol.DrainRequest{ID: "dn1"}, &node); node.Service == protocol.InService {
			t.Errorf("%+v", node)
		}
		if s.Must(protocol.UndrainNode, "/nodes/undrain", protocol.DrainRequest{ID: "dn1"}, &node); node.Service != protocol.InService {
			t.Errorf("%+v", node)
		}
		if refusal := s.Call(protocol.ForgetNode, "/nodes/forget", protocol.ForgetRequest{ID: "dn1"}, nil); refusal.Code != dfs.Conflict {
			t.Errorf("one that lives: %+v", refusal)
		}
		s.Depose()
		if refusal := s.Call(protocol.DrainNode, "/nodes/drain", protocol.DrainRequest{ID: "dn1"}, nil); refusal.Code != dfs.NotLeader {
			t.Errorf("%+v", refusal)
		}
	})
}

// TestNumbersBeginAnew: what the last bearer of a number has said does not count for the
// next.
func TestNumbersBeginAnew(t *testing.T) {
	h := NewHistories()
	if !h.mayAsk(1) || h.mayAsk(1) {
		t.Error("a DataNode is asked as often as one likes")
	}
	h.deserted[1] = true
	if h.Forget(fsm.NodeNum(1)); !h.mayAsk(1) || h.deserted[1] {
		t.Error("the number is taken for the one before")
	}
}
