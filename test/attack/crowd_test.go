//go:build linux

package attack

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	answers "github.com/dfs-go/dfs-go/fsm/request"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// TestCrowds: more callers than can be served, none of whom waits when told to.
func TestCrowds(t *testing.T) {
	suffer(t, []attack{
		{name: "clients at one address", long: true, prepare: fillHistories, do: overload(t, 1)},
		{name: "clients at many addresses", prepare: fillHistories, do: overload(t, 100)},
		{name: "long answers for many", prepare: makeLong, do: func(ctx context.Context, f *field, h *hostility) {
			caller := h.caller(ctx, "127.77.0.1")
			targets := []string{protocol.Fsck.Path(), protocol.BackupCluster.Path(), f.listing(10000, true), protocol.Metrics.Path()}
			h.crowd(ctx, heavy/4, func(ctx context.Context, i int) {
				h.ask(ctx, caller, "GET", f.nameNodes()[i/len(targets)%nameNodes].url+targets[i%len(targets)], nil)
			})
		}},
		{name: "calls that wait for an index far ahead", do: func(ctx context.Context, f *field, h *hostility) {
			h.crowd(ctx, connections, func(ctx context.Context, i int) {
				targets := []string{"/leader?at_least=99999999999", "/ready?at_least=99999999999", "/stat?path=/&consistency=stale&at_least=99999999999"}
				h.hold(ctx, sloth{addr: f.nameNodes()[i%nameNodes].addr, begin: head("GET", targets[i%len(targets)])})
			})
		}},
		{name: "connections that come and go", do: func(ctx context.Context, f *field, h *hostility) {
			h.rush(ctx, 16, func(ctx context.Context, i int) {
				if _, hangUp := h.connect(ctx, f.daemons[i%len(f.daemons)].addr, 0); hangUp != nil {
					hangUp()
				}
				wait(ctx, time.Millisecond)
			})
		}},
		{name: "questions who reaches whom", long: true, do: func(ctx context.Context, f *field, h *hostility) {
			h.crowd(ctx, connections, func(ctx context.Context, i int) {
				body := `{"id":"dn1","role":"datanode","url":"http://127.0.0.1:1"}`
				begin := announced(protocol.Reach.Path(), int64(len(body)), body)
				h.hold(ctx, sloth{addr: f.daemons[i%len(f.daemons)].addr, begin: begin})
			})
		}},
	})
}

// fillHistories makes as many writes as the NameNodes remember answers of. Any writes fill that table and the history
// of changes, up to their bounds, so what is usual must include them.
func fillHistories(t *testing.T, f *field) {
	t.Helper()
	if f.filled {
		return
	}
	f.putFiles(t, answers.Max, func(i int) string { return fmt.Sprintf(`{"path":"/filler-%d","overwrite":true}`, i%connections) })
	f.filled = true
}

// overload lets a crowd of clients from so many addresses call the leader. The crowd has a
// process of its own: in this one, honest clients would wait behind its goroutines
// before they send a byte, which no daemon can help.
func overload(t *testing.T, addresses int) func(context.Context, *field, *hostility) {
	return func(ctx context.Context, f *field, h *hostility) {
		h.group.Go(func() {
			crowd := exec.CommandContext(ctx, "/proc/self/exe", fmt.Sprintf("-crowd=%s %d", f.leader.url, addresses))
			leash, err := crowd.StdinPipe() // it also closes when this process dies
			if err != nil {
				t.Error(err)
				return
			}
			crowd.Cancel, crowd.WaitDelay = leash.Close, recoveryTime
			said, err := crowd.CombinedOutput()
			if crowd.ProcessState == nil || !crowd.ProcessState.Success() {
				t.Errorf("the crowd: %v: %s", err, said)
			}
			h.elsewhere(strings.TrimSpace(string(said)))
		})
	}
}

// beCrowd is the process that overload starts. It works until its standard input ends.
func beCrowd(order string) error {
	var leader string
	var addresses int
	if _, err := fmt.Sscan(order, &leader, &addresses); err != nil {
		return fmt.Errorf("-crowd: %w", err)
	}
	ctx, end := context.WithCancel(context.Background())
	h := newHostility()
	callers := make([]*http.Client, addresses)
	for i := range callers {
		callers[i] = h.caller(ctx, fmt.Sprintf("127.77.1.%d", i+1))
	}
	calls := make([]int, connections)
	h.rush(ctx, connections, func(ctx context.Context, i int) {
		method, target, body := everydayCall(i, calls[i])
		calls[i]++
		if status, _ := h.ask(ctx, callers[i%addresses], method, leader+target, []byte(body)); status == 0 {
			wait(ctx, leastPause) // it was not heard
		}
	})
	_, err := io.Copy(io.Discard, os.Stdin)
	end()
	h.group.Wait()
	fmt.Println(h)
	memory, malformed := admission.ParseMemory(cmp.Or(os.Getenv("DFS_NAMENODE_MEMORY"), admission.DefaultMemory().String()))
	wanted := min(connections, memory.Connections()) // the leader closes the others
	if most := h.most.Load(); int(most) < wanted {
		return fmt.Errorf("only %d of %d connections were there at a time", most, wanted)
	}
	return cmp.Or(err, malformed)
}

// everydayCall is the k-th call of client i of a crowd.
func everydayCall(i, k int) (method, target, body string) {
	switch k % 5 {
	case 1, 2:
		return "POST", protocol.Mkdir.Path(), fmt.Sprintf(`{"path":"/crowd/%d/%d","parents":true}`, i, k%20)
	case 3:
		return "PUT", protocol.PutFile.Path(), fmt.Sprintf(`{"path":"/crowd/%d/f","overwrite":true}`, i)
	}
	return "GET", "/stat?path=/", ""
}

// stallTimeout is how long a client waits for a DataNode that says nothing, and
// a little more. After that it leaves the DataNode out.
const stallTimeout = 11 * time.Second

// TestLiars: DataNodes that claim what honest clients have stored, and do not
// give it.
func TestLiars(t *testing.T) {
	var attacks []attack
	for _, mode := range []string{"silent", "wrong", "endless", "slow", "boastful"} {
		timeout := time.Duration(0)
		if mode == "silent" || mode == "slow" {
			timeout = stallTimeout
		}
		attacks = append(attacks, attack{name: mode, timeout: timeout, do: func(ctx context.Context, f *field, h *hostility) {
			liar := newLiar(mode, f.cluster, h)
			server := httptest.NewServer(liar)
			context.AfterFunc(ctx, func() {
				server.CloseClientConnections()
				server.Close()
			})
			h.group.Go(func() { liar.claim(ctx, f, server.URL) })
		}})
	}
	suffer(t, attacks)
}

// liar is a DataNode that is none.
type liar struct {
	mode, id, cluster string
	h                 *hostility
	over              chan struct{}
}

func newLiar(mode, cluster string, h *hostility) *liar {
	return &liar{mode: mode, id: "liar-" + mode, cluster: cluster, h: h, over: make(chan struct{})}
}

// claim says again and again that it holds all chunks of honest clients.
func (l *liar) claim(ctx context.Context, f *field, at string) {
	defer close(l.over)
	caller := l.h.caller(ctx, "")
	for ; ctx.Err() == nil; wait(ctx, time.Second) {
		ids := []dfs.ChunkID{}
		for i := range honestWorkers {
			for k := range honestFiles {
				status, response := l.h.ask(ctx, caller, "GET", fmt.Sprintf("%s%s?path=/honest-%d/f%d&consistency=stale", f.leader.url, protocol.GetFile.Path(), i+1, k), nil)
				var file protocol.File
				if status == http.StatusOK && json.Unmarshal(response, &file) == nil {
					for _, chunk := range file.Chunks {
						ids = append(ids, chunk.ID)
					}
				}
			}
		}
		if l.mode == "boastful" { // and each time it is others
			for range 200_000 {
				ids = append(ids, dfs.ChunkID(rand.Uint64()>>8))
			}
		}
		body, err := json.Marshal(map[string]any{"id": l.id, "url": at, "capacity": 1 << 40, "free": 1 << 39, "chunks": ids})
		if err != nil {
			l.h.count(err.Error())
			continue
		}
		l.h.ask(ctx, caller, "POST", f.leader.url+protocol.Heartbeat.Path(), body)
	}
}

// ServeHTTP implements http.Handler.
func (l *liar) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(protocol.HeaderNodeID, l.id)
	w.Header().Set(protocol.HeaderClusterID, l.cluster)
	if r.URL.Path == protocol.Identity.Path() {
		protocol.WriteJSON(w, http.StatusOK, protocol.IdentityReply{
			ID: dfs.NodeID(l.id), Role: dfs.RoleDataNode, ClusterID: dfs.ClusterID(l.cluster), Instance: strings.Repeat("0", 32), MinLevel: 1, MaxLevel: 1, Time: time.Now().UnixMilli(),
		})
		return
	}
	l.h.count("lied to " + r.Method)
	switch l.mode {
	case "silent":
		l.until(r)
	case "wrong":
		_, _ = io.Copy(io.Discard, r.Body) // whatever it is
		_, _ = w.Write([]byte(strings.Repeat("w", 1000)))
	case "endless":
		for l.alive(r) {
			if _, err := w.Write(make([]byte, 64<<10)); err != nil {
				return
			}
		}
	case "slow":
		w.Header().Set("Content-Length", "100000")
		for l.alive(r) {
			if _, err := w.Write([]byte("s")); err != nil {
				return
			}
			_ = http.NewResponseController(w).Flush() // the next write fails, too
			wait(r.Context(), time.Second)
		}
	}
}

func (l *liar) until(r *http.Request) {
	select {
	case <-r.Context().Done():
	case <-l.over:
	}
}

func (l *liar) alive(r *http.Request) bool {
	select {
	case <-r.Context().Done():
		return false
	case <-l.over:
		return false
	default:
		return true
	}
}
