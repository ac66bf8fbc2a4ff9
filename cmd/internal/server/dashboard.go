package server

import (
	"cmp"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cmd/internal/server/relay"
	"github.com/dfs-go/dfs-go/cmd/internal/server/serverdir"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
)

// dashboardRelay serves the dashboard on the port of the NameNode while a server has none.
type dashboardRelay struct {
	dir     *serverdir.Dir
	plan    *serverPlan
	members func() []string
	logger  hclog.Logger

	running *relay.Relay // may be nil
}

// start does nothing if it runs, or if the servers are not set up to share a name.
func (d *dashboardRelay) start() error {
	if !d.plan.sharedName || d.running != nil {
		return nil
	}
	secret, err := credential.ReadPrivate(d.plan.secretFile)
	if err != nil {
		return err
	}
	party, err := credential.FollowParty(secret, d.plan.secretFile)
	if err != nil {
		return err
	}
	n, managed := &d.plan.nameNode, d.dir.File(serverdir.Certificate)
	d.running, err = relay.Open(relay.Config{
		Addr: n.Addr, CertFile: cmp.Or(n.CertFile, managed), KeyFile: cmp.Or(n.KeyFile, managed), Proxies: n.TrustedProxies,
		Members: d.members, Party: party, Logger: d.logger, Network: n.Network,
	})
	if err != nil {
		return fmt.Errorf("serve the dashboard: %w", err)
	}
	return nil
}

// stop frees the port of the NameNode.
func (d *dashboardRelay) stop() error {
	running := d.running
	if running == nil {
		return nil
	}
	d.running = nil
	return running.Close()
}
