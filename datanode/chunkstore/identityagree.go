package chunkstore

import "github.com/dfs-go/dfs-go/internal/dfs"

// FoundIdentity is the identity.json that was read from a data directory.
type FoundIdentity struct {
	Dir string
	IdentityDocument
}

// AgreeOnIdentity checks that all directories belong to one node and have the same Instance. It returns their
// merged identity, with the newest value of each field, and the volumes of the last start. It fails with
// Conflict.
func AgreeOnIdentity(node dfs.NodeID, found []FoundIdentity) (Identity, []VolumeRecord, error) {
	var all Identity
	var records []VolumeRecord
	dirs := make(map[string]string) // by volume ID
	for i, f := range found {
		if f.NodeID != node {
			return all, nil, dfs.Errorf(dfs.Conflict, "the data directory %s belongs to %s, not to %s; start this DataNode with its own directory, or with -id=%s",
				f.Dir, f.NodeID, node, f.NodeID)
		}
		if twin, there := dirs[f.Volume]; there {
			return all, nil, dfs.Errorf(dfs.Conflict, "the data directories %s and %s are copies of one; leave one of them out", twin, f.Dir)
		}
		dirs[f.Volume] = f.Dir
		if i == 0 {
			all, records = f.Identity, f.Volumes
			continue
		}
		if f.Instance != all.Instance {
			return all, nil, dfs.Errorf(dfs.Conflict, "the data directories %s and %s were not made for the same DataNode, though both were for one called %s; leave one of them out", found[0].Dir, f.Dir, node)
		}
		if f.ClusterID != "" && all.ClusterID != "" && f.ClusterID != all.ClusterID {
			return all, nil, dfs.Errorf(dfs.Conflict, "the data directory %s belongs to cluster %s, %s to cluster %s; leave one of them out", found[0].Dir, all.ClusterID, f.Dir, f.ClusterID)
		}
		if f.Incarnation > all.Incarnation { // this directory has seen a later start
			records = f.Volumes
		}
		all.ClusterID = max(all.ClusterID, f.ClusterID) // one of them may be empty
		all.Incarnation = max(all.Incarnation, f.Incarnation)
		all.Pairs = all.Pairs || f.Pairs
		if f.TrustRevision() > all.TrustRevision() {
			all.Trust = f.Trust
		}
		if all.Era().Before(f.Era()) {
			all.Generation, all.Term = f.Generation, f.Term
		}
	}
	return all, records, nil
}
