package solo

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/calls"
	"github.com/dfs-go/dfs-go/namenode/internal/duties"
	"github.com/dfs-go/dfs-go/namenode/internal/proposals"
)

// Leader leads a group of which it is the only NameNode.
type Leader struct {
	State   *proposals.Proposer
	Duties  *duties.Duties // nil when another NameNode leads: see Depose
	Config  duties.Config
	Surveys chan struct{}

	t       *testing.T
	ctx     context.Context
	handler http.Handler
}

// New returns a Leader whose duties run until the test ends.
func New(t *testing.T) *Leader {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	machine := fsm.New(func(err error) { t.Error(err) })
	l := &Leader{Config: duties.DefaultConfig(), Surveys: make(chan struct{}, 1), t: t, ctx: ctx}
	l.State = proposals.New(ctx, proposals.Config{Group: &group{machine: machine}, Machine: machine, StateBytes: 1 << 30, Now: time.Now})
	l.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	tasks, leading := errgroup.WithContext(ctx)
	l.Duties = duties.New(leading, duties.Options{
		Config: l.Config, Reader: l.State, Proposer: l.State, Members: alone{}, Logger: hclog.NewNullLogger(), Surveys: l.Surveys,
		Down: func(dfs.NodeID) {}, Forgotten: func(fsm.NodeNum) {}, Deleting: func(int) {},
	})
	l.Duties.Run(tasks)
	t.Cleanup(func() {
		cancel()
		_ = tasks.Wait() // the leadership has ended
		l.State.Close()
	})
	return l
}

// group applies what is proposed at once.
type group struct {
	machine *fsm.Machine
	mu      sync.Mutex
	index   uint64 // guarded by mu
}

// Apply is part of proposals.Group.
func (g *group) Apply(_ context.Context, entry []byte) (any, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.index++
	return g.machine.ApplyGroup(g.index, entry)
}

// ReadIndex is part of proposals.Group.
func (g *group) ReadIndex(context.Context) error { return nil }

// Room is part of proposals.Group.
func (g *group) Room() error { return nil }

// alone has the duties know no other NameNode.
type alone struct{}

// AskMembers is part of duties.Members.
func (alone) AskMembers(context.Context) []protocol.UpgradeMember {
	return []protocol.UpgradeMember{{ID: "nn1", MinLevel: fsm.MinLevel, MaxLevel: fsm.MaxLevel}}
}

// Steady is part of duties.Members.
func (alone) Steady(_ context.Context, do func() error) error { return do() }

// Founding is part of duties.Members.
func (alone) Founding() bool { return false }

// Progress is part of duties.Members.
func (alone) Progress() []fsm.MemberProgress { return nil }

// TakeSeat is part of duties.Members.
func (alone) TakeSeat(context.Context) error { return nil }

// Depose has another NameNode lead.
func (l *Leader) Depose() { l.Duties = nil }

// Leads returns the duties, if any.
func (l *Leader) Leads() *duties.Duties { return l.Duties }

// Apply proposes a command that has to succeed.
func (l *Leader) Apply(command fsm.Command) fsm.Result {
	l.t.Helper()
	result, err := l.State.Propose(l.t.Context(), command, fsm.Asked{})
	if err != nil {
		l.t.Fatal(err)
	}
	return result
}

// Register lets DataNodes in that have room and hold nothing. They report once.
func (l *Leader) Register(ids ...dfs.NodeID) {
	l.t.Helper()
	for _, id := range ids {
		node := l.Apply(&fsm.RegisterNode{ID: id, URL: "http://" + string(id), Instance: string(id), Incarnation: 1}).Node
		l.Duties.Liveness.Saw(node)
		report := fsm.NodeReport{Node: node, Incarnation: 1, Seq: 1, Capacity: 1 << 40, Free: 1 << 40, Writable: true}
		if _, err := l.Duties.Reports.Take(l.t.Context(), duties.Report{NodeReport: report, Instance: string(id)}); err != nil {
			l.t.Fatal(err)
		}
	}
}

// Serve has Call reach the endpoints.
func (l *Leader) Serve(endpoints []calls.Endpoint) {
	server := calls.New(calls.Config{
		ID: "nn1", ClusterID: func() dfs.ClusterID { return "" }, AppliedIndex: func() uint64 { return 0 }, Well: func() bool { return true },
		Leads: func() bool { return l.Duties != nil }, Leader: func() (protocol.Target, bool) { return protocol.Target{ID: "nn2", URL: "http://nn2"}, true },
		ReadIndex: l.State.ReadIndex, CheckAge: l.State.CheckAge, Memory: admission.MinMemory, Serving: l.ctx, Logger: hclog.NewNullLogger(),
		Observe: func(*protocol.Route, int, time.Duration) {}, Guard: noGuard{},
	})
	l.handler = server.Routes(endpoints, http.NotFoundHandler())
}

// noGuard lets everybody in.
type noGuard struct{}

// Admit is part of calls.Guard.
func (noGuard) Admit(*http.Request, *protocol.Route) (calls.Caller, error) {
	return calls.Caller{}, nil
}

// Audit is part of calls.Guard.
func (noGuard) Audit(*calls.Call, *protocol.Route, error) {}

// Connected is part of calls.Guard.
func (noGuard) Connected(ctx context.Context) context.Context { return ctx }

// Call makes a call and decodes the answer into out, or returns the refusal.
func (l *Leader) Call(route protocol.Route, target string, body, out any) protocol.ErrorBody {
	l.t.Helper()
	var content []byte
	if body != nil {
		var err error
		if content, err = json.Marshal(body); err != nil {
			l.t.Fatal(err)
		}
	}
	w := httptest.NewRecorder()
	l.handler.ServeHTTP(w, httptest.NewRequest(route.Method, target, bytes.NewReader(content)))
	if w.Code >= http.StatusMultipleChoices {
		var refusal protocol.ErrorReply
		if err := json.Unmarshal(w.Body.Bytes(), &refusal); err != nil || refusal.Error.Code == "" {
			l.t.Fatalf("%s %s: %d %s", route.Method, target, w.Code, w.Body)
		}
		return refusal.Error
	}
	if out != nil {
		if err := json.Unmarshal(w.Body.Bytes(), out); err != nil {
			l.t.Fatalf("%s %s: %v", route.Method, target, err)
		}
	}
	return protocol.ErrorBody{}
}

// Must is Call for what has to succeed.
func (l *Leader) Must(route protocol.Route, target string, body, out any) {
	l.t.Helper()
	if refusal := l.Call(route, target, body, out); refusal.Code != "" {
		l.t.Fatalf("%s %s: %+v", route.Method, target, refusal)
	}
}
