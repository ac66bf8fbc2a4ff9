package fsm

import (
	"cmp"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// PreflightS3 is the dry run of an S3 request: it returns the error that the request would get, and changes nothing.
// The arguments now and release are what the leader would stamp into the command.
func (v View) PreflightS3(c dfs.Planned, now time.Time, release Release) error {
	switch c.Action {
	case dfs.PlanGetObject, dfs.PlanPutObject, dfs.PlanDeleteObject:
		return v.preflightObject(c, now, release)
	case dfs.PlanListVersions:
		_, err := v.Objects(c.Path, ObjectQuery{Prefix: c.Key, Delimiter: "/", Versions: true}, func(Object) bool { return false })
		return err
	case dfs.PlanCreateBucket:
		return v.Permit(&CreateBucket{Path: c.Path})
	case dfs.PlanEnableVersioning:
		return v.Permit(&SetBucket{c.Path, dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	case dfs.PlanSuspendVersioning:
		return v.Permit(&SetBucket{c.Path, dfs.BucketConfig{Versioning: dfs.VersioningSuspended}})
	case dfs.PlanSetObjectLock:
		return v.Permit(&SetBucket{c.Path, dfs.BucketConfig{ObjectLock: true}})
	case dfs.PlanSetLifecycle:
		return v.Permit(&SetAttributes{Path: c.Path, Remove: []string{dfs.AttrLifecycle}})
	case dfs.PlanSetPolicy:
		return v.Permit(&SetBucketAccess{Path: c.Path, Setting: iam.SettingPolicy, Value: "{}"}) // "" would be a delete
	}
	return dfs.Errorf(dfs.Invalid, "%.40q is no action on a bucket or an object; docs/http-api.md lists them", c.Action)
}

func (v View) preflightObject(c dfs.Planned, now time.Time, release Release) error {
	if err := dfs.CheckKey(c.Key); err != nil {
		return err
	}
	ref := ObjectRef{Bucket: c.Path, Key: c.Key, Version: c.VersionID}
	if c.Action == dfs.PlanGetObject {
		_, err := v.Object(ref)
		return err
	}
	slot, noBucket := v.state.tree.Locate(c.Path, c.Key)
	if c.Action == dfs.PlanPutObject {
		put := &PutFile{Path: c.Path, Overwrite: c.Replace, Conditions: &dfs.Conditions{Object: &dfs.ObjectConditions{Key: c.Key}}}
		return cmp.Or(v.Permit(put), noBucket)
	}
	if err := cmp.Or(v.Permit(&DeleteObject{ObjectRef: ref, Release: release}), noBucket); err != nil {
		return err
	}
	n := v.state.tree.Version(&slot, ref.Version)
	// Only the deletion of a named version can break a lock: a delete without a version ID adds a delete marker.
	if n == nil || ref.Version == 0 {
		return nil
	}
	// The state's clock moves only with log entries. So check the lock against a scratch state, whose clock is the
	// time that the command would bring.
	scratch := &tables{position: v.state.position}
	scratch.clock = max(scratch.clock, now.UnixMilli())
	tx := &transaction{tables: scratch, acting: v, stamp: now.UnixMilli()}
	return tx.checkDestruction(&ref, n.Lock(), release)
}
