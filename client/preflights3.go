package client

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The checks by bucket and key. They neither count toward quotas nor affect later checks.

// GetObject checks Bucket.Open, without counting as a read.
func (p *Preflight) GetObject(bucket, key, version string) error {
	return p.askObject(bucket, version, dfs.Planned{Action: dfs.PlanGetObject, Key: key})
}

// PutObject checks the rights for Bucket.Put.
func (p *Preflight) PutObject(bucket, key string, overwrite bool) error {
	return p.askObject(bucket, "", dfs.Planned{Action: dfs.PlanPutObject, Key: key, Replace: overwrite})
}

// DeleteObject checks the rights and the lock for Bucket.Delete with the options VersionID and BypassGovernance.
func (p *Preflight) DeleteObject(bucket, key string, options DeleteObjectOptions) error {
	return p.askObject(bucket, options.VersionID, dfs.Planned{Action: dfs.PlanDeleteObject, Key: key, Bypass: options.BypassGovernance})
}

// ListVersions checks Bucket.List with Versions, a prefix and the delimiter "/".
func (p *Preflight) ListVersions(bucket, prefix string) error {
	if err := dfs.CheckKey(prefix); prefix != "" && err != nil {
		return resultOf(err)
	}
	return p.askBucket(bucket, dfs.Planned{Action: dfs.PlanListVersions, Key: prefix})
}

// BucketChange is a change of a bucket itself.
type BucketChange string

// The changes that ChangeBucket checks.
const (
	BucketCreate            BucketChange = "create-bucket"
	BucketEnableVersioning  BucketChange = "enable-versioning"
	BucketSuspendVersioning BucketChange = "suspend-versioning"
	BucketSetObjectLock     BucketChange = "set-object-lock"
	BucketSetLifecycle      BucketChange = "set-lifecycle"
	BucketSetPolicy         BucketChange = "set-policy"
)

// ChangeBucket checks the right to create a bucket, or to change one of its settings.
func (p *Preflight) ChangeBucket(bucket string, change BucketChange) error {
	return p.askBucket(bucket, dfs.Planned{Action: string(change)})
}

func (p *Preflight) askObject(bucket, version string, change dfs.Planned) error {
	id, badVersion := dfs.ParseVersionID(version)
	if err := cmp.Or(dfs.CheckKey(change.Key), badVersion); err != nil { // it would fail the other checks of its batch
		return resultOf(err)
	}
	change.VersionID = id
	return p.askBucket(bucket, change)
}

func (p *Preflight) askBucket(bucket string, change dfs.Planned) error {
	change.Op = dfs.PlanS3
	return resultOf(p.c.names.At(p.ctx, bucket, namenodes.FollowLast, func(path dfs.Path) error {
		change.Path = path
		return p.check(change)
	}))
}
