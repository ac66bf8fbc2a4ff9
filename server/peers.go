package server

import (
	"context"
	"errors"
	"slices"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// A new server that is listed in its own --peers, and finds no cluster, starts as a founder. But the cluster may
// exist, with its other servers switched off. The server learns which is true from the first leader that responds.

// learnCluster records the cluster of a server that has started as a founder.
func (s *server) learnCluster(ctx context.Context, group entry.Group) error {
	learnt := *s.record
	learnt.ClusterID = dfs.ClusterID(group.ClusterID)
	learnt.Peers = ""
	meta, _ := metadir.ReadIdentity(s.plan.nameNode.MetaDir) // the NameNode explains an error
	if s.record.Peers != "" && meta.ClusterID == "" {        // its own NameNode has not become part of this cluster yet
		if err := s.joinIfOlder(ctx, group, &learnt); err != nil {
			return err
		}
	}
	if err := s.dir.Save(&learnt); err != nil {
		return err
	}
	*s.record = learnt
	return nil
}

// joinIfOlder turns a founder into a server that joins, if the cluster has existed before this server's first start.
// The signs are that the Raft group has no member of its name, or that a DataNode with another key has had that name.
// It then sets the meta-dir aside and updates record, which the caller saves.
func (s *server) joinIfOlder(ctx context.Context, group entry.Group, record *serverdir.Record) error {
	security, err := admin.New(s.client).Security(ctx)
	if err != nil {
		return err
	}
	key := string(s.dataNode.Load().Standing().Key)
	replaces := slices.ContainsFunc(security.DataNodes, func(n admin.GuardedNode) bool {
		return n.ID == string(record.DataNodeID) && n.Key != key
	})
	if !replaces && s.voter.isListed(group) {
		return nil
	}
	if err := errors.Join(s.voter.stop(), s.voter.setAside()); err != nil {
		return err
	}
	s.voter.clearFailure()
	s.plan.seed = seed{}
	record.Founder = false
	record.Replaces = replaces
	s.logger.Info("the cluster exists already, so this server joins it", "cluster", group.ClusterID)
	return nil
}
