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
	// gatewayGrace is how long a gateway may fail before that is reported: it outlasts a start and
	// an election, which the new leader would hear of only when they are over.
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

	overload overload // belongs to whoever reports

	latest  atomic.Pointer[health.Server]   // replaced, never changed
	gateway atomic.Pointer[gateway.Gateway] // nil until the gateway has started
}

// overload tracks how many clients a gateway has turned away in the present overload. An overload ends when the
// gateway's total has not grown for overloadMemory.
type overload struct {
	before, last int64     // the count before the present overload, and at the last look
	grown        time.Time // when it last grew
}

// recent records count, the gateway's total, and returns how many of them belong to the present overload; 0 when
// there is none.
func (o *overload) recent(count int64) int64 {
	if count != o.last {
		o.last = count
		o.grown = time.Now()
	}
	if time.Since(o.grown) >= overloadMemory {
		o.before = count
	}
	return count - o.before
}

// run renews the report until ctx ends.
func (r *reporter) run(ctx context.Context) {
	worked := time.Now()
	for dfs.Sleep(ctx, reportPause) == nil {
		problem := "it has not started; the log of the server says why"
		if gateway := r.gateway.Load(); gateway != nil {
			problem = gateway.Problem()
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
	if r.voter.staysOut.Load() {
		report.KeptOut = r.voters > 0
	} else {
		report.Voters = r.voters
	}
	if failure := r.voter.problem.Load(); failure != nil {
		report.NameNodeProblem = *failure
	}
	if gateway := r.gateway.Load(); gateway != nil {
		report.S3 = new(gateway.S3Requests())
		report.TurnedAway = r.overload.recent(gateway.TurnedAway())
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
	host, port, _ := net.SplitHostPort(listen) // checkListen has seen it
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = r.plan.self.Host
	}
	return scheme + "://" + net.JoinHostPort(host, port)
}

// certificates describes those that users are shown.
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
		return last.Certificates // the gateway keeps it too, and logs why
	}
	return nil
}
