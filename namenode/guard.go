package namenode

import (
	"cmp"
	"context"
	"math"
	"path/filepath"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// currentTimeout bounds how long a caller who is not known yet can have this NameNode wait.
const currentTimeout = 5 * time.Second

// usualLag is how many committed entries a follower under load may have yet to apply.
const usualLag = 16

func (n *NameNode) newGuard() (*api.Guard, error) {
	c := &n.config
	return api.NewGuard(api.GuardConfig{
		ID: c.ID, Hosts: edge.Hosts(c.Advertise, c.Addr), TLSNames: c.TLSNames, SecretFile: c.SecretFile, Insecure: c.Insecure, AdoptSecret: c.AdoptSecret,
		Machine: n.machine, Fatal: n.fatal, Now: c.Now, LeaderTime: n.timeOfDay, Logger: n.logger,
		Keep:         func(trust *dfs.Trust) error { return n.meta.SetTrust(trust) },
		PartyChanged: func() { n.group.CheckPeers() },
		Behind:       n.behind,
		Current: func(ctx context.Context) error {
			if !n.leads() {
				return api.NotLeader()
			}
			ctx, cancel := context.WithTimeout(ctx, currentTimeout)
			defer cancel()
			return n.group.ReadIndex(ctx)
		},
	})
}

// behind tells whether the state may lack entries that are committed.
func (n *NameNode) behind() bool {
	_, _, led := n.group.Leader()
	return !led || n.clusterID() == "" || n.group.CommitIndex() > n.appliedIndex()+usualLag
}

// openGuard is called when the meta-dir is open, and no port yet. It returns the audit log, which
// the settings of the cluster turn on and off, and give its size.
func (n *NameNode) openGuard() (log *audit.Log, err error) {
	if n.config.AuditFile == "" {
		log = audit.Standby(cmp.Or(n.config.DefaultAuditFile, filepath.Join(n.config.MetaDir, "audit.log")), n.logger)
	} else if log, err = audit.Open(n.config.AuditFile, math.MaxInt64, n.logger); err != nil {
		return nil, err
	}
	return log, n.guard.Open(n.meta.Current().Trust, log)
}

// ReloadSecrets reads the secret file again. After an error all stays as it was.
func (n *NameNode) ReloadSecrets() error {
	select {
	case <-n.guarded:
		return n.guard.Reload()
	default:
		return dfs.Errorf(dfs.Unavailable, "this NameNode is still starting; send the signal again")
	}
}
