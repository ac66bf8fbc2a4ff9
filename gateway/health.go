package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/iolock"
)

const (
	healthTimeout  = 3 * time.Second // longer than a failover, shorter than the timeout of a usual probe
	healthCacheTTL = time.Second     // anybody may probe; the cache keeps most probes from the cluster
)

const noLeader = "no NameNode leader responds; see 'dfs status'"

// healthCheck remembers whether the gateway could serve when that was last checked.
type healthCheck struct {
	mu      iolock.Mutex // held during a check
	checked time.Time
	problem string // "" for none
}

// serveHealth responds with 503 unless the gateway is Ready.
func (g *Gateway) serveHealth(w http.ResponseWriter, _ *http.Request) {
	body, status := map[string]string{"status": "ok"}, http.StatusOK
	if problem := g.notReady(); problem != "" {
		body, status = map[string]string{"status": "unavailable", "problem": problem}, http.StatusServiceUnavailable
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // there is nobody else to tell
}

// Ready tells whether a leader with a quorum responds, and accepts the gateway's credential,
// and whether the server of the gateway has finished its start.
func (g *Gateway) Ready() bool { return g.notReady() == "" }

// notReady returns why the gateway is not Ready, or "".
func (g *Gateway) notReady() string {
	if g.config.Starting != nil && g.config.Starting() {
		return "the NameNode of this server still loads its namespace; see 'dfs status'"
	}
	return g.currentProblem()
}

// Problem says why the gateway cannot serve, in a sentence that everybody may read; "" if it can.
func (g *Gateway) Problem() string { return g.currentProblem() }

// currentProblem asks the cluster, at most once in healthCacheTTL, and logs a change of the result.
func (g *Gateway) currentProblem() string {
	if g.outage.Load() != nil {
		return noLeader
	}
	h := &g.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.checked) < healthCacheTTL {
		return h.problem
	}
	problem, cause := g.findProblem()
	switch {
	case problem == h.problem: // only changes are logged
	case problem == "":
		g.Logger.Info("the gateway can serve again")
	default:
		g.Logger.Warn("the gateway cannot serve: "+problem, "error", cause)
	}
	h.checked, h.problem = time.Now(), problem
	return problem
}

// findProblem returns a sentence that everybody may read, and its cause, which names addresses.
func (g *Gateway) findProblem() (problem string, cause error) {
	ctx, cancel := context.WithTimeout(g.ctx, healthTimeout)
	defer cancel()
	switch _, err := admin.New(g.Own.Client).Whoami(ctx, admin.Current); {
	case err == nil:
		return "", nil
	case !errors.Is(err, client.ErrUnauthenticated):
		return noLeader, err
	case g.HasCredential():
		return "the cluster refuses the gateway's credential; copy the current secret file to this machine, or restart the gateway with a valid key", err
	case g.Keyless():
		return "the cluster was secured after the gateway started; restart the gateway with a credential", err
	}
	// A secured cluster has refused a gateway without a credential. That is normal: such a gateway only passes on
	// the keys of its users.
	return "", nil
}
