package raftport

import (
	"fmt"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// validateHello makes the checks of a greeting that need only what the two nodes say of themselves.
func validateHello(h wire.Hello, me member.Info) (wire.Status, string) {
	switch {
	// Once this node has a cluster ID, the dialler must name the same. Only a probe may name none.
	case h.Cluster != me.ClusterID && me.ClusterID != "" && (h.Cluster != "" || h.Kind == wire.KindRaft):
		return wire.StatusWrongCluster, "this is " + string(me.ID) + " of cluster " + string(me.ClusterID)
	case h.Expected != "" && h.Expected != me.ID:
		return wire.StatusWrongNode, "this is " + string(me.ID)
	case h.Kind != wire.KindRaft: // a probe needs no further checks
		return wire.StatusOK, ""
	case h.ID == me.ID:
		return wire.StatusWrongNode, "this node is " + string(me.ID) + " too: no two NameNodes may share an ID"
	case !me.Ready:
		return wire.StatusNotReady, string(me.ID) + " is not admitted to the Raft group yet"
	}
	return validateStanding(h.Info(), me)
}

// validateStanding refuses Raft between two nodes if one cannot read the other's feature level, or if they are
// of different generations of the cluster. A node without a log has no level and no generation yet.
func validateStanding(they, me member.Info) (wire.Status, string) {
	switch {
	case me.LastIndex > 0 && !they.Levels.Contain(me.Level):
		return wire.StatusLevel, TooOld(they, me.Level, me.Version)
	case they.LastIndex > 0 && !me.Levels.Contain(they.Level):
		return wire.StatusLevel, TooOld(me, they.Level, they.Version)
	case me.LastIndex > 0 && they.LastIndex > 0 && they.Generation != me.Generation:
		return wire.StatusGeneration, replacedHistory(me.ID, me.Generation, they.Generation)
	}
	return wire.StatusOK, ""
}

// TooOld returns the message that node does not support the feature level. needs is the version to install.
func TooOld(node member.Info, level uint64, needs string) string {
	return fmt.Sprintf("%s cannot read what the Raft group writes (feature level %d): it runs version %q, which supports levels %d to %d; install version %s on it",
		node.ID, level, node.Version, node.Levels.Min, node.Levels.Max, orNewer(needs))
}

func orNewer(version string) string {
	if version == "" {
		return "of the others"
	}
	return version + " or newer"
}

// replacedHistory returns the message that node id and another node are of different generations of the cluster.
func replacedHistory(id dfs.NodeID, its, other uint64) string {
	older := "its own has been replaced"
	if its > other {
		older = "the other's has been replaced"
	}
	return fmt.Sprintf("%s is of generation %d of the cluster, the other of %d: %s by a restore or a recovery, and can only join as a new member", id, its, other, older)
}
