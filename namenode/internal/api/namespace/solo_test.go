package namespace

import (
	"bytes"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// solo leads a group of which it is the only NameNode, without Raft, disk or network. It is to live in
// a bubble of testing/synctest, where waiting costs no time.
type solo struct {
	api.Backend
	Config leader.Config
	guard  *api.Guard

	t       *testing.T
	ctx     context.Context
	handler http.Handler
}

// newSolo returns a Leader whose tasks run until the test ends.
func newSolo(t *testing.T) *solo {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	self := member.New("nn1", hclog.NewNullLogger())
	self.Meta, self.Raft, self.StateBytes = new(metadir.Dir), &soloRaft{machine: self.Machine}, 1<<30
	self.InitialPeers = []cluster.Peer{{ID: "nn2", URL: "http://nn2"}}
	self.SetSettings(clusterconfig.Defaults().With(clusterconfig.UndoInterval, "0")) // undo would keep what a test deletes
	self.SetSettingsComplete(true)
	current := leader.NewCurrent(self)
	self.State = member.NewProposer(ctx, self, current)
	l := &solo{Self: self, Current: current, Config: leader.DefaultConfig(), t: t, ctx: ctx}
	var err error
	if l.guard, err = api.NewGuard(api.GuardConfig{Backend: l.Backend, Insecure: true}); err == nil {
		err = l.guard.Open(nil, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	tasks, leading := errgroup.WithContext(ctx)
	term := leader.New(leading, current, 1, leader.Options{Config: l.Config, Reader: l.State, Proposer: l.State})
	current.BeginTerm(term)
	l.Apply(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	term.PrepareTasks()
	current.Publish(term)
	term.RunTasks(tasks)
	t.Cleanup(func() {
		cancel()
		_ = tasks.Wait() // the leadership has ended
		l.State.Close()
		if err := l.Failure(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// soloRaft applies what is proposed at once.
type soloRaft struct {
	member.Raft
	machine *fsm.Machine
	mu      sync.Mutex
	index   uint64 // guarded by mu
}

func (g *soloRaft) Apply(_ context.Context, entry []byte) (any, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.index++
	return g.machine.ApplyGroup(g.index, entry)
}

func (g *soloRaft) ReadIndex(context.Context) error { return nil }

func (g *soloRaft) CheckSpace() error             { return nil }
func (g *soloRaft) StateLimit() (int64, []string) { return math.MaxInt64, nil }
func (g *soloRaft) RaftAddr() string              { return "nn1:7000" }
func (g *soloRaft) Progress() []cluster.Progress  { return nil }

func (g *soloRaft) Members() ([]cluster.Member, error) {
	return []cluster.Member{{ID: "nn1", Voter: true}}, nil
}

// Leader is asked only after Depose.
func (g *soloRaft) Leader() (dfs.NodeID, string, bool) { return "nn2", "nn2:7000", true }

// Depose has another NameNode lead.
func (l *solo) Depose() { l.EndTerm() }

// Apply proposes a command that has to succeed.
func (l *solo) Apply(command fsm.Command) fsm.Result {
	l.t.Helper()
	result, err := l.State.Propose(l.t.Context(), command, fsm.RequestInfo{})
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
		l.Leading().Liveness.Saw(node)
		report := fsm.NodeReport{Node: node, Incarnation: 1, Seq: 1, Capacity: 1 << 40, Free: 1 << 40, Writable: true}
		if _, err := l.Leading().Reports.Take(l.t.Context(), leader.Report{NodeReport: report, Instance: string(id)}); err != nil {
			l.t.Fatal(err)
		}
	}
}

// Serve has Call reach the endpoints.
func (l *solo) Serve(endpoints []api.Endpoint) {
	server := api.NewServer(api.Config{Backend: l.Backend, Guard: l.guard, Memory: admission.MinMemory, Serving: l.ctx})
	l.handler = server.Routes(endpoints, http.NotFoundHandler())
}

// Call makes a call and decodes the response into out, or returns the rejection.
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
		var rejection protocol.ErrorReply
		if err := json.Unmarshal(w.Body.Bytes(), &rejection); err != nil || rejection.Error.Code == "" {
			l.t.Fatalf("%s %s: %d %s", route.Method, target, w.Code, w.Body)
		}
		return rejection.Error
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
	if rejection := l.Call(route, target, body, out); rejection.Code != "" {
		l.t.Fatalf("%s %s: %+v", route.Method, target, rejection)
	}
}
