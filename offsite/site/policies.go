package site

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// This file keeps a restore from making data less safe. A restore does not lower a redundancy that somebody has set
// at the destination, and leaves out lifecycle rules that would delete more than they did in the archived cluster.

// floorAt returns the floor of a directory: the redundancy that is set for it at the destination, or else the
// inherited floor, which may be nil. A setting that equals the archived one is ignored, because it may come from an
// earlier attempt at this restore.
func (d *Destination) floorAt(ctx context.Context, name string, e *archive.Entry, inherited dfs.StoragePolicy) (dfs.StoragePolicy, error) {
	if d.AllowWeaker || d.empty {
		return inherited, nil
	}
	var set string    // the redundancy that is set on this very directory; "" for none
	if e.Path == "" { // the top of the restore, which may also inherit one
		setting, err := client.RedundancyAt(ctx, d.Client, name)
		if err != nil || setting.Default {
			return nil, err
		}
		if setting.Source != name { // set on a directory above
			return dfs.StoragePolicy{dfs.SettingRedundancy: setting.Value}, nil
		}
		set = setting.Value
	} else {
		there, err := d.Client.Lstat(ctx, name)
		if err != nil && !dfs.Hidden(err) {
			return nil, err
		}
		set = ownPolicy(there)[dfs.SettingRedundancy]
	}
	if archived, _ := e.Attributes.StoragePolicy(); set == "" || set == archived[dfs.SettingRedundancy] {
		return inherited, nil
	}
	return dfs.StoragePolicy{dfs.SettingRedundancy: set}, nil
}

// ownPolicy returns the storage policy that is set on a directory itself. An invalid one counts as none.
func ownPolicy(dir client.Entry) dfs.StoragePolicy {
	policy, _ := packed(dir.Attributes).StoragePolicy()
	return policy
}

// policyFor returns the archived policy of a directory, without its redundancy if that is weaker than floor.
func (d *Destination) policyFor(name string, e *archive.Entry, floor dfs.StoragePolicy) dfs.StoragePolicy {
	own, _ := e.Attributes.StoragePolicy() // an invalid policy counts as none
	if !own.Weakens(floor) {
		return own
	}
	d.Warn(fmt.Sprintf("%s keeps the redundancy %s, and had %s; --allow-weaker restores that", name, floor.Redundancy(), own.Redundancy()))
	return own.WithRedundancyOf(nil)
}

// restoreEncodeAfter restores the setting encode-after of a directory, once its files are written. mkdir has left the
// setting out: restored files arrive as replicas, and a cluster that is short of space may erasure-code them early
// only while encode-after is not set.
func (d *Destination) restoreEncodeAfter(ctx context.Context, there client.Entry, dir *archive.Entry, replace bool) error {
	archived, _ := dir.Attributes.StoragePolicy() // an invalid policy counts as none
	present := ownPolicy(there)
	encodeAfter := archived[dfs.SettingEncodeAfter]
	if encodeAfter == "" || encodeAfter == present[dfs.SettingEncodeAfter] {
		return nil
	}
	policy := dfs.StoragePolicy{dfs.SettingEncodeAfter: encodeAfter}.Over(present)
	// The present policy comes from mkdir if it lacks encode-after, and otherwise equals the archived one. The
	// redundancy is not compared, because the floor may have changed it.
	equalsArchived := maps.Equal(policy.WithRedundancyOf(nil), archived.WithRedundancyOf(nil))
	setByMkdir := present[dfs.SettingEncodeAfter] == "" && equalsArchived
	if !setByMkdir && !replace { // the directory had a policy of its own, which stays
		return nil
	}
	set, err := client.NewAttributes(map[string]string{dfs.AttrStorage: policy.String()})
	if err != nil {
		return err
	}
	return d.Client.SetAttributes(ctx, there.Path, client.AttributeChange{Set: set, Inode: there.Inode})
}

// whyNoLifecycle returns why the archived lifecycle rules of a directory are left out, or "" to restore them.
func (d *Destination) whyNoLifecycle(there client.Entry, dir *archive.Entry) string {
	if d.point.InBucket && !d.Force { // the point is of a directory within a bucket
		return "without versions and locks they would delete for good; --force brings them"
	}
	for key := range d.unversioned.Range { // the buckets that are restored without their versions
		bucket := key.(string)
		overlaps := strings.HasPrefix(bucket, dir.Path) || strings.HasPrefix(dir.Path, bucket)
		if overlaps {
			return "without versions and locks they would delete for good"
		}
	}
	_, hasRules := there.Attributes.Get(dfs.AttrLifecycle)
	if hasRules || d.Force {
		return ""
	}
	if there.Inode == dir.Inode && d.Client.ClusterID() == d.point.Cluster { // the very directory that was archived
		return "they were removed since the point; --force brings them back"
	}
	return ""
}
