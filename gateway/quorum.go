package gateway

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Normally a request waits for a leader, so that a failover fails no request. Once the cluster has had no leader
// for longer than a failover takes, waiting only keeps clients from trying elsewhere. The gateway then declares an
// outage, and refuses requests until a leader responds again.

const (
	quorumInterval = 2 * time.Second // between two polls of the leader
	shortestOutage = 5 * time.Second // least time without a leader that counts as an outage
	retryPause     = 50 * time.Millisecond
	usualTimeout   = 20 * time.Second // assumed if Config.Client has none
	// recoveryWait is how long a request waits for an outage to end. The leader may be back although the gateway
	// has not noticed it yet.
	recoveryWait = 2 * time.Second
)

var errNoQuorum = dfs.Errorf(dfs.Unavailable, "the cluster has no quorum: no NameNode leader responds; see 'dfs status'")

// watchQuorum sets and clears g.outage until the gateway is closed.
func (g *Gateway) watchQuorum() {
	// An outage begins after half the time that a request would wait for a leader.
	timeout := max(cmp.Or(g.config.Client.Timeout, usualTimeout)/2, shortestOutage)
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-time.After(quorumInterval):
		}
		if g.hearsOfLeader() || g.leaderResponds(timeout) {
			continue
		}
		if g.ctx.Err() != nil { // the polls have failed because the gateway is closing
			return
		}
		over := make(chan struct{})
		g.outage.Store(&over)
		g.Logger.Warn("the cluster has no quorum; requests get 503 until it is back")
		for g.ctx.Err() == nil && !g.leaderResponds(timeout) {
			g.Logger.Debug("the cluster still has no quorum")
		}
		g.outage.Store(nil)
		close(over)
		if g.ctx.Err() == nil {
			g.Logger.Info("the cluster has a quorum again")
		}
	}
}

// hearsOfLeader tells whether a NameNode knows of a leader, or at least responds with a rejection. Unlike
// leaderResponds, it leaves no line in the audit log of a NameNode. It also notes whether the cluster requires
// encryption.
func (g *Gateway) hearsOfLeader() bool {
	ctx, cancel := context.WithTimeout(g.ctx, quorumInterval)
	defer cancel()
	group, err := admin.New(g.Own.Client).Leader(ctx)
	if err != nil {
		return !isUnresponsive(err)
	}
	g.recordEncryption(group)
	return group.Leader != nil
}

// leaderResponds waits for a leader that has a quorum. A rejection is a response.
func (g *Gateway) leaderResponds(timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(g.ctx, timeout)
	defer cancel()
	for ctx.Err() == nil { // the client's own timeout may be shorter
		_, err := admin.New(g.Own.Client).Whoami(ctx, admin.Current)
		if !isUnresponsive(err) {
			return true
		}
		time.Sleep(retryPause)
	}
	return false
}

func isUnresponsive(err error) bool {
	code := dfs.CodeOf(err)
	return code == dfs.Unavailable || code == dfs.Timeout || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// CheckQuorum refuses a request while the cluster is known to have no quorum. Errors: dfs.Unavailable.
func (x *Exchange) CheckQuorum() error {
	over := x.gateway.outage.Load()
	if over == nil {
		return nil
	}
	select {
	case <-*over:
		return nil
	case <-x.Context.Done():
	case <-time.After(recoveryWait):
	}
	return errNoQuorum
}
