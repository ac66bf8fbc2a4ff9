package fsm

import (
	"cmp"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Exported is an entry with all that an off-site copy needs of it. Its Name is its path relative to the snapshot,
// with a trailing slash for a directory. The Name of a noncurrent version is its S3 key.
type Exported struct {
	Entry
	Key      *string              // if the name is an alias: the real S3 key, relative to the file's directory
	Object   *dfs.ArchivedVersion // of a file that has a version ID or a lock
	Bucket   *dfs.ArchivedBucket  // nil unless it is a directory with bucket settings
	Schedule dfs.Schedule         // of a directory's snapshots
	Modified int64                // the modification time of a directory; see tree.DirTimes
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

// Export calls fn with the entries of the snapshot at path, in the order of their names, until fn returns false. It
// starts at the name from or, if from is "", with the snapshot's directory itself. Snapshots keep no bucket settings,
// so the present ones are exported. A directory that the caller may not list comes without its entries.
func (v View) Export(path dfs.Path, from string, fn func(Exported) bool) error {
	top, _, err := v.exportedSnapshot(path)
	if err != nil {
		return err
	}
	authorizeListing := func(name string) error {
		dir, err := dfs.ParsePath(path.String() + "/" + name)
		if err != nil { // "/.snapshot/NAME" has made the path too deep or too long, so ask about the original path
			original := path.Parent().Parent()
			dir, err = dfs.ParsePath(strings.TrimSuffix(original.String(), "/") + "/" + name)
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
			e.Unlisted = authorizeListing(name)
		}
		return fn(e)
	}
	descends := func(name string, dir *tree.Inode) bool {
		return v.Passes(dir.Attributes(), true) && authorizeListing(name) == nil
	}
	if from == "" {
		if more := visit("", top); !more {
			return nil
		}
	}
	v.state.tree.Keys(top, from, descends, visit)
	return nil
}

// exported describes n, without its name.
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
	unversioned := dfs.ArchivedVersion{Null: true} // neither a version ID nor a lock
	if version := n.ArchivedVersion(); version != unversioned {
		e.Object = new(version)
	}
	return e
}

// exportedBucket returns the present path and the settings of a directory that has any. It leaves out the settings
// that the caller may not read, and withheld says why.
func (v View) exportedBucket(dir uint64) (at string, _ *dfs.ArchivedBucket, withheld error) {
	config, b := v.state.tree.ConfigOf(dir), v.state.buckets.Get(dir)
	if b == nil && config.Versioning == "" {
		return "", nil, nil
	}
	at, reachable := v.state.tree.PathOf(dir)
	path, err := dfs.ParsePath(at)
	if !reachable || err != nil || !v.mayExportBucket(path) {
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
		err := v.authorizeExportOf(setting, path)
		if err == nil {
			archived.Settings = append(archived.Settings, dfs.ArchivedSetting{Name: string(setting), Value: b.Get(setting)})
		}
		withheld = cmp.Or(withheld, err)
	}
	return at, archived, withheld
}

// mayExportBucket tells whether the caller may read a bucket at its present path. A grant is enough even if a policy
// denies listing the bucket, because each setting is authorized by itself.
func (v View) mayExportBucket(path dfs.Path) bool {
	if v.authorizeOpen(path) != nil {
		return false
	}
	return v.Rights.May(dfs.RightRead, path) || v.May(dfs.RightRead, path)
}

// authorizeExportOf authorizes reading a setting of a bucket. The grant backup reads all that no policy denies.
func (v View) authorizeExportOf(setting iam.Setting, bucket dfs.Path) error {
	if v.May(dfs.RightBackup, bucket) {
		action, _ := setting.Actions()
		return v.undenied(v.request(action, dfs.RightRead, bucket, ""))
	}
	_, _, _, err := v.BucketAccess(bucket, setting)
	return err
}

// ExportVersions calls fn with the versions and delete markers of a bucket that the snapshot at path lacks, because
// they were not current when it was taken. It stops after looking at limit versions, or when fn returns false, which
// means that fn has not taken the version. It returns the cursor for the next call, or nil at the end.
func (v View) ExportVersions(path, bucket dfs.Path, after ObjectCursor, limit int, fn func(Exported) bool) (*ObjectCursor, error) {
	_, snapshot, err := v.exportedSnapshot(path)
	if err != nil {
		return nil, err
	}
	return v.Objects(bucket, ObjectQuery{Versions: true, After: after}, func(o Object) bool {
		if limit <= 0 {
			return false
		}
		limit--
		if !snapshot.Misses(o.record) { // the snapshot holds this version, or the version came later
			return true
		}
		version := o.record.ArchivedVersion()
		version.Since = cmp.Or(version.Since, snapshot.Taken) // export it as noncurrent, even if it is current now
		return fn(Exported{Entry: o.Entry, Object: &version})
	})
}
