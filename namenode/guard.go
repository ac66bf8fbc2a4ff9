package namenode

import (
	"cmp"
	"math"
	"path/filepath"

	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// openGuard opens the audit log and the guard, which authenticates requests. It needs the meta-dir, and must come
// before any port is opened. It returns the audit log, whose size and use the settings of the cluster decide later.
func (n *NameNode) openGuard() (log *audit.Log, err error) {
	if n.config.AuditFile == "" {
		log = audit.Standby(cmp.Or(n.config.DefaultAuditFile, filepath.Join(n.config.MetaDir, "audit.log")), n.logger)
	} else if log, err = audit.Open(n.config.AuditFile, math.MaxInt64, n.logger); err != nil {
		return nil, err
	}
	return log, n.guard.Open(n.member.Meta.Current().Trust, log)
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
