package fsm

import (
	"cmp"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Exported is an entry with all that an off-site copy needs of it. Its Name is its path from the
// snapshot on, with a slash behind a directory; that of a noncurrent version is its key.
type Exported struct {
	Entry
	Key      *string              // of an alias, from its directory on
	Object   *dfs.ArchivedVersion // of a file that has a version ID or a lock
	Bucket   *dfs.ArchivedBucket  // nil unless it is a directory with bucket settings
	Schedule dfs.Schedule         // of a directory's snapshots
	Modified int64                // see tree.DirTimes
	Unlisted error                // why the entries of a directory do not follow
	Withheld error                // why a setting of its Bucket is missing
}

// exportedSnapshot finds the snapshot at a path, if the caller may read it.
func (v View) exportedSnapshot(path dfs.Path) (tree.Ref, *tree.Snapshot, error) {
	if err := v.Authorize(dfs.RightRead, path); err != nil {
		return tree.Ref{}, nil, err
	}
	top, err := v.state.tree.ResolveDirectory(path)
	if err != nil {
		return top, nil, err
	}
	for _, s := range v.state.tree.Snapshots(top.ID) {
		if s.Name == path.Name() && path.Parent().Name() == dfs.SnapshotDir {
			return top, s, nil
		}
	}
	return top, nil, dfs.Errorf(dfs.Invalid, "%s is not a snapshot", path)
}

// Export calls fn with the entries of a snapshot whose names are not below from, in order, until it
// returns false. The first is the directory itself. Snapshots keep no settings, so those are the
// present ones. A directory that the caller may not list ends nothing but its own listing.
func (v View) Export(path dfs.Path, from string, fn func(Exported) bool) error {
	top, _, err := v.exportedSnapshot(path)
	if err != nil {
		return err
	}
	unlisted := func(name string) error {
		dir, err := dfs.ParsePath(path.String() + "/" + name)
		if err != nil { // the two names of the snapshot have made it too deep or too long
			dir, err = dfs.ParsePath(strings.TrimSuffix(path.Parent().Parent().String(), "/") + "/" + name)
		}
		if err != nil {
			return err
		}
		return v.AuthorizeListing(dir, "", true)
	}
	visit := func(name string, r tree.Ref) bool {
		e := v.exported(r.Inode)
		e.Name = name
		if r.Directory {
			e.Unlisted = unlisted(name)
		}
		return fn(e)
	}
	if from != "" || visit("", top) { // only the first page has the directory itself
		v.state.tree.Keys(top, from, func(name string, dir *tree.Inode) bool {
			return v.Passes(dir.Attributes(), true) && unlisted(name) == nil
		}, visit)
	}
	return nil
}

func (v View) exported(n *tree.Inode) Exported {
	e := Exported{Entry: v.masked(n.Entry(""))}
	if e.Closed && n.Directory {
		return e
	}
	if n.Directory {
		e.Schedule = v.state.backups.ScheduleOf(n.ID)
		e.Modified = v.state.tree.TimesOf(n.ID).Modified
		e.Path, e.Bucket, e.Withheld = v.exportedBucket(n.ID)
		return e
	}
	if key, isAlias := n.AliasKey(); isAlias {
		e.Key = new(key)
	}
	// Else it has neither a version ID nor a lock.
	if version := n.ArchivedVersion(); version != (dfs.ArchivedVersion{Null: true}) {
		e.Object = new(version)
	}
	return e
}

// exportedBucket returns the present path and the settings of a directory that has any. The grant
// backup reads all settings that no policy denies.
func (v View) exportedBucket(dir uint64) (at string, _ *dfs.ArchivedBucket, withheld error) {
	config, b := v.state.tree.ConfigOf(dir), v.state.buckets.Get(dir)
	if b == nil && config.Versioning == "" {
		return "", nil, nil
	}
	at, reachable := v.state.tree.PathOf(dir)
	path, err := dfs.ParsePath(at)
	if !reachable || err != nil || v.authorizeOpen(path) != nil || !v.Rights.May(dfs.RightRead, path) && !v.May(dfs.RightRead, path) {
		return "", nil, dfs.Errorf(dfs.Conflict, "the bucket was moved or deleted after the snapshot")
	}
	archived := &dfs.ArchivedBucket{Config: config}
	if b == nil {
		return at, archived, nil
	}
	archived.Name = b.Name
	archived.Owner = b.Owner
	for _, setting := range iam.Settings {
		if b.Get(setting) == "" {
			continue
		}
		_, _, _, err := v.BucketAccess(path, setting)
		if action, _ := setting.Actions(); v.May(dfs.RightBackup, path) {
			err = v.undenied(v.request(action, dfs.RightRead, path, ""))
		}
		if err == nil {
			archived.Settings = append(archived.Settings, dfs.ArchivedSetting{Name: string(setting), Value: b.Get(setting)})
		}
		withheld = cmp.Or(withheld, err)
	}
	return at, archived, withheld
}

// ExportVersions calls fn with the versions and delete markers of a bucket that the snapshot at a path
// misses, until it returns false for one that it did not take. It looks at no more than limit
// versions, and returns where to go on; nil at the end.
func (v View) ExportVersions(path, bucket dfs.Path, after ObjectCursor, limit int, fn func(Exported) bool) (*ObjectCursor, error) {
	_, snapshot, err := v.exportedSnapshot(path)
	if err != nil {
		return nil, err
	}
	return v.Objects(bucket, ObjectQuery{Versions: true, After: after}, func(o Object) bool {
		// Stop at the limit, and skip the versions that the snapshot holds itself.
		limit--
		if limit < 0 || !snapshot.Misses(o.record) {
			return limit >= 0
		}
		version := o.record.ArchivedVersion()
		version.Since = cmp.Or(version.Since, snapshot.Taken)
		return fn(Exported{Entry: o.Entry, Object: &version})
	})
}
