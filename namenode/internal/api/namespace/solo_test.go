package namespace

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
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// This file has a leader for tests of handlers: a group of one, without Raft, without a
// disk and without a network. It is to live in a bubble of testing/synctest, where
// waiting costs no time.

// solo leads a group of which it is the only NameNode.
type solo struct {
	State   *member.Proposer
	Duties  *leader.Duties // nil when another NameNode leads: see Depose
	Config  leader.Config
	Surveys chan struct{}
	// Settings returns the defaults, but without undo snapshots, which would keep what a test deletes.
	Settings func() *clusterconfig.Values

	t       *testing.T
	ctx     context.Context
	handler http.Handler
}

// newSolo returns a Leader whose duties run until the test ends.
func newSolo(t *testing.T) *solo {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	machine := fsm.New(func(err error) { t.Error(err) })
	l := &solo{Config: leader.DefaultConfig(), Surveys: make(chan struct{}, 1), t: t, ctx: ctx}
	settings := clusterconfig.Defaults().With(clusterconfig.UndoInterval, "0")
	l.Settings = func() *clusterconfig.Values { return settings }
	l.State = member.New(ctx, member.Config{Group: &soloRaft{machine: machine}, Machine: machine, StateBytes: 1 << 30, Now: time.Now})
	l.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	tasks, leading := errgroup.WithContext(ctx)
	l.Duties = leader.New(leading, leader.Options{
		Config: l.Config, Settings: l.Settings, Reader: l.State, Proposer: l.State, Members: alone{}, Logger: hclog.NewNullLogger(), Surveys: l.Surveys,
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

// soloRaft applies what is proposed at once.
type soloRaft struct {
	machine *fsm.Machine
	mu      sync.Mutex
	index   uint64 // guarded by mu
}

// Apply is part of member.Group.
func (g *soloRaft) Apply(_ context.Context, entry []byte) (any, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.index++
	return g.machine.ApplyGroup(g.index, entry)
}

// ReadIndex is part of member.Group.
func (g *soloRaft) ReadIndex(context.Context) error { return nil }

// Room is part of member.Group.
func (g *soloRaft) Room() error { return nil }

// alone has the duties know no other NameNode.
type alone struct{}

// AskMembers is part of leader.Members.
func (alone) AskMembers(context.Context) []protocol.UpgradeMember {
	return []protocol.UpgradeMember{{ID: "nn1", MinLevel: fsm.MinLevel, MaxLevel: fsm.MaxLevel}}
}

// Steady is part of leader.Members.
func (alone) Steady(_ context.Context, do func() error) error { return do() }

// Founding is part of leader.Members.
func (alone) Founding() bool { return false }

// Progress is part of leader.Members.
func (alone) Progress() []fsm.MemberProgress { return nil }

// TakeSeat is part of leader.Members.
func (alone) TakeSeat(context.Context) error { return nil }

// Depose has another NameNode lead.
func (l *solo) Depose() { l.Duties = nil }

// Leads returns the duties, if any.
func (l *solo) Leads() *leader.Duties { return l.Duties }

// Apply proposes a command that has to succeed.
func (l *solo) Apply(command fsm.Command) fsm.Result {
	l.t.Helper()
	result, err := l.State.Propose(l.t.Context(), command, fsm.Asked{})
	if err != nil {
		l.t.Fatal(err)
	}
	return result
}

// Register lets DataNodes in that have room and hold nothing. They report once.
func (l *solo) Register(ids ...dfs.NodeID) {
	l.t.Helper()
	for _, id := range ids {
		node := l.Apply(&fsm.RegisterNode{ID: id, URL: "http://" + string(id), Instance: string(id), Incarnation: 1}).Node
		l.Duties.Liveness.Saw(node)
		report := fsm.NodeReport{Node: node, Incarnation: 1, Seq: 1, Capacity: 1 << 40, Free: 1 << 40, Writable: true}
		if _, err := l.Duties.Reports.Take(l.t.Context(), leader.Report{NodeReport: report, Instance: string(id)}); err != nil {
			l.t.Fatal(err)
		}
	}
}

// Serve has Call reach the endpoints.
func (l *solo) Serve(endpoints []api.Endpoint) {
	server := api.NewServer(api.Config{
		ID: "nn1", ClusterID: func() dfs.ClusterID { return "" }, AppliedIndex: func() uint64 { return 0 }, Well: func() bool { return true },
		Leads: func() bool { return l.Duties != nil }, Leader: func() (protocol.Target, bool) { return protocol.Target{ID: "nn2", URL: "http://nn2"}, true },
		ReadIndex: l.State.ReadIndex, CheckAge: l.State.CheckAge, Memory: admission.MinMemory, Serving: l.ctx, Logger: hclog.NewNullLogger(),
		Observe: func(*protocol.Route, int, time.Duration) {}, Guard: noGuard{},
	})
	l.handler = server.Routes(endpoints, http.NotFoundHandler())
}

// noGuard lets everybody in.
type noGuard struct{}

// Admit is part of api.Authenticator.
func (noGuard) Admit(*http.Request, *protocol.Route) (api.Caller, error) {
	return api.Caller{}, nil
}

// Audit is part of api.Authenticator.
func (noGuard) Audit(*api.Call, *protocol.Route, error) {}

// Connected is part of api.Authenticator.
func (noGuard) Connected(ctx context.Context) context.Context { return ctx }

// Call makes a call and decodes the answer into out, or returns the refusal.
func (l *solo) Call(route protocol.Route, target string, body, out any) protocol.ErrorBody {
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
func (l *solo) Must(route protocol.Route, target string, body, out any) {
	l.t.Helper()
	if refusal := l.Call(route, target, body, out); refusal.Code != "" {
		l.t.Fatalf("%s %s: %+v", route.Method, target, refusal)
	}
}
