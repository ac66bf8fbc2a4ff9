package server

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

const (
	reportPause = 2 * time.Second
	// gatewayGrace is how long a gateway may fail before that is reported. It is longer than a start or an election.
	// A failure during an election would reach the new leader only when it is over.
	gatewayGrace = 8 * time.Second
	// overloadMemory is how long a gateway is reported as full after it has last turned a client away.
	overloadMemory = 5 * time.Minute
)

// reporter prepares, in the background, what the DataNode's heartbeats say of the other roles of the server. A
// heartbeat only reads latest, and so never waits.
type reporter struct {
	dir        *serverdir.Dir
	plan       *serverPlan
	config     *gatewayConfig
	voter      *voter
	nameNodeID string
	voters     int // --voters; 0 keeps this server from voting

	overload overload // only report uses it, and is never called concurrently

	latest  atomic.Pointer[health.Server]   // replaced, never changed
	gateway atomic.Pointer[gateway.Gateway] // nil until the gateway has started
}

// overload tracks how many clients a gateway has turned away in the present overload. An overload ends when the
// gateway's total has not grown for overloadMemory.
type overload struct {
	before, last int64     // the total before the present overload, and at the last call of recent
	grown        time.Time // when the total last grew
}

// recent takes the total of clients that the gateway has turned away, and returns how many of them belong to the
// present overload; 0 when there is none.
func (o *overload) recent(total int64) int64 {
	if total != o.last {
		o.last = total
		o.grown = time.Now()
	}
	if time.Since(o.grown) >= overloadMemory {
		o.before = total
	}
	return total - o.before
}

// run renews the report until ctx ends.
func (r *reporter) run(ctx context.Context) {
	worked := time.Now()
	for dfs.Sleep(ctx, reportPause) == nil {
		problem := "it has not started; the log of the server says why"
		if gw := r.gateway.Load(); gw != nil {
			problem = gw.Problem()
		}
		if problem == "" {
			worked = time.Now()
		} else if time.Since(worked) < gatewayGrace {
			problem = ""
		}
		r.report(problem)
	}
}

// report builds and stores a new report. problem is that of the gateway, or "".
func (r *reporter) report(problem string) {
	report := &health.Server{Dir: r.dir.Path, Certificates: r.certificates(), Encryption: r.dir.Keyring.Report(r.dir.Path), Settings: r.plan.local.Load()}
	report.Level = fsm.MaxLevel
	report.StateLimit = r.plan.nameNode.StateLimit()
	unresolved := network.ServerNames.Unresolved()
	report.Unresolved = unresolved[:min(len(unresolved), health.MaxUnresolved)]
	report.Free = r.dir.FreeForMeta()
	if r.voter.loading.Load() || r.voter.running.Load() != nil {
		report.NameNode = r.nameNodeID
	}
	if r.voter.keptOut.Load() { // Voters stays 0, and KeptOut says whether the server would take a vote
		report.KeptOut = r.voters > 0
	} else {
		report.Voters = r.voters
	}
	if failure := r.voter.problem.Load(); failure != nil {
		report.NameNodeProblem = *failure
	}
	if gw := r.gateway.Load(); gw != nil {
		report.S3 = new(gw.S3Requests())
		report.TurnedAway = r.overload.recent(gw.TurnedAway())
	}
	g := &r.plan.gateway
	report.Gateways = []health.Gateway{{Protocol: "s3", URL: r.plan.s3Endpoint, Region: r.config.S3().Region, Problem: problem}}
	if g.WebDAV != "" {
		report.Gateways = append(report.Gateways, health.Gateway{Protocol: "webdav", URL: r.urlAt("https", g.WebDAV), Problem: problem})
	}
	if g.SFTP != "" {
		report.Gateways = append(report.Gateways, health.Gateway{Protocol: "sftp", URL: r.urlAt("sftp", g.SFTP), Problem: problem})
	}
	r.latest.Store(report)
}

// urlAt returns where users reach an address that this server listens on.
func (r *reporter) urlAt(scheme, listen string) string {
	host, port, _ := net.SplitHostPort(listen) // the loader has checked the address
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = r.plan.self.Host
	}
	return scheme + "://" + net.JoinHostPort(host, port)
}

// certificates describes the certificate that the gateway shows to users.
func (r *reporter) certificates() []health.Certificate {
	certFile, keyFile := r.plan.gateway.Gateway.CertFile, r.plan.gateway.Gateway.KeyFile
	managed := certFile == "" // the server issues it, not the operator
	if managed {
		certFile, keyFile = r.dir.File(serverdir.Certificate), r.dir.File(serverdir.Certificate)
	}
	pair, err := credential.LoadKeyPair(certFile, keyFile)
	if err == nil {
		return []health.Certificate{{File: certFile, NotAfter: pair.Leaf.NotAfter, Managed: managed}}
	}
	if last := r.latest.Load(); last != nil {
		return last.Certificates // the gateway too keeps its last good certificate, and logs the error
	}
	return nil
}
