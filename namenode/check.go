package namenode

import (
	"net"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/namenode/renewal"
)

// Check returns what Open would refuse in the meta-dir's identity, the secret and the Raft address.
// It only reads and takes no lock, so it may run beside a NameNode that uses the meta-dir.
func (n *NameNode) Check() error {
	c := &n.config
	if err := n.unlockMetaDir(); err != nil {
		return err
	}
	if err := renewal.RefuseHalfDone(c.MetaDir, c.ID); err != nil {
		return err
	}
	identity, err := metadir.Check(c.MetaDir, c.ID)
	if err != nil {
		return err
	}
	if err := n.guard.Check(identity.Trust); err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(c.RaftAddr) // after an error the host is ""
	undialable := host == "" || net.ParseIP(host).IsUnspecified()
	advertisesRaftAddr := c.RaftAdvertise == "" && c.RaftListener == nil
	if len(c.Join) > 0 && advertisesRaftAddr && undialable {
		return dfs.Errorf(dfs.Invalid, "other NameNodes cannot connect to %q: with -join, set -raft-advertise to the HOST:PORT that they should use", c.RaftAddr)
	}
	return nil
}
