package dashboard

import (
	"cmp"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// object is a client.Object without its attributes, which may be long.
type object struct {
	Key          string            `json:"key"`
	VersionID    string            `json:"version_id"`
	Size         *int64            `json:"size"` // of a prefix, nil if it is not known
	MTime        time.Time         `json:"mtime"`
	Latest       bool              `json:"latest"`
	DeleteMarker bool              `json:"delete_marker"`
	Prefix       bool              `json:"prefix"`
	Lock         client.ObjectLock `json:"lock"`
	May          actions           `json:"may"`
}

// actions are what the page offers for a row.
type actions struct {
	Download bool `json:"download"`
	Delete   bool `json:"delete"`
	Bypass   bool `json:"bypass,omitempty"`  // Delete works only by bypassing a retention
	Restore  bool `json:"restore,omitempty"` // an earlier version, or a deleted object, can be brought back
	Link     bool `json:"link,omitempty"`    // a presigned URL can be made
}

func objectOf(o client.Object) object {
	return object{o.Key, cmp.Or(o.VersionID, "null"), &o.Size, o.LastModified(), o.Latest, o.DeleteMarker, o.Prefix, o.Lock, actions{}}
}

func keyOf(o client.Object) string { return o.Key }

// describeFolder tells what the page of a prefix shows besides its objects. It also serves a key that may not list them.
func describeFolder(c *request) (any, error) {
	var folder struct {
		Size       *int64  `json:"size"`
		Versioning *string `json:"versioning"` // nil if the viewer may not know; "" if never enabled
		MayUpload  bool    `json:"may_upload"`
		MayList    bool    `json:"may_list_versions"`
	}
	prefix, checks := c.query.Get("prefix"), c.checks()
	folder.MayUpload = checks.pass(checks.PutObject(c.path(), prefix+anyName, false))
	folder.MayList = checks.pass(checks.ListVersions(c.path(), prefix))
	var err error
	if folder.Versioning, err = c.versioning(); err != nil {
		return nil, err
	}
	folder.Size, err = c.sizeBelow(prefix)
	return folder, cmp.Or(err, checks.failure())
}

// versioning returns the versioning state of the bucket, or nil if the viewer may not know it.
func (c *request) versioning() (*string, error) {
	config, err := c.bucket().Config(c.ctx)
	if refused(err) {
		return nil, nil
	}
	return &config.Versioning, err
}

// sizeBelow is sizeOf for a prefix. The cluster keeps no totals for one that is no directory, like "a//".
func (c *request) sizeBelow(prefix string) (*int64, error) {
	bucket, err := dfs.ParsePath(c.path())
	if err != nil {
		return nil, err
	}
	dir, rest := dfs.SplitKey(bucket, prefix)
	if rest != "" {
		return nil, nil
	}
	return c.sizeOf(dir.String())
}

// listObjects returns a page of what is directly below a prefix; with "deleted", also the keys
// that have only earlier versions.
func listObjects(c *request) (any, error) {
	deleted := c.query.Has("deleted")
	objects := c.bucket().List(c.ctx, client.ListObjectsOptions{Prefix: c.query.Get("prefix"), Delimiter: "/", After: c.query.Get("after"), Versions: deleted})
	listed, err := collect(objects, searchNames, keyOf, func(o client.Object) (object, bool) {
		return objectOf(o), !deleted || o.Latest || o.Prefix
	})
	if err != nil {
		return nil, err
	}
	versioning, err := c.versioning()
	if err != nil {
		return nil, err
	}
	unversioned := versioning != nil && *versioning == ""
	checks := c.checks()
	err = eachRow(listed.Rows, func(row *object) (err error) {
		key := row.Key
		if row.Prefix { // a folder is checked by its first object
			if row.Size, err = c.sizeBelow(row.Key); err != nil {
				return err
			}
			if key, err = c.firstKey(row.Key); err != nil {
				return err
			}
		}
		switch {
		case key == "" && unversioned && row.Size != nil: // an empty directory
			row.May.Delete = checks.pass(checks.DeleteObject(c.path(), row.Key, client.DeleteObjectOptions{}))
		case row.DeleteMarker || key == "" && !unversioned: // deleted, or a folder without current objects
			return c.offerUndelete(row, checks)
		case key != "": // an object, or a folder with one
			row.May.Download = checks.pass(checks.GetObject(c.path(), key, ""))
			row.May.Link = row.May.Download && !row.Prefix
			row.May.Delete = checks.pass(checks.DeleteObject(c.path(), key, client.DeleteObjectOptions{}))
		}
		return nil
	})
	return listed, cmp.Or(err, checks.failure())
}

// firstKey returns the first key with a prefix; "" if there is none, or if the viewer may not list them.
func (c *request) firstKey(prefix string) (string, error) {
	for o, err := range c.bucket().List(c.ctx, client.ListObjectsOptions{Prefix: prefix, Page: 1}) {
		if refused(err) {
			break
		}
		return o.Key, err
	}
	return "", nil
}

// listObjectKeys is listObjects without sizes and checks.
func listObjectKeys(c *request) (any, error) {
	objects := c.bucket().List(c.ctx, client.ListObjectsOptions{Prefix: c.query.Get("prefix"), Delimiter: "/", After: c.query.Get("after"), Page: pageSize + 1})
	return collect(objects, pageSize, keyOf, func(o client.Object) (object, bool) { return objectOf(o), true })
}

// deleteObject permanently deletes the given "version". Without a version, it adds a delete marker in a versioned
// bucket, and otherwise moves the object to the trash.
func deleteObject(c *request) (any, error) {
	version := c.query.Get("version")
	options := client.DeleteObjectOptions{VersionID: version, BypassGovernance: c.query.Has("bypass"), Trash: version == ""}
	return c.bucket().Delete(c.ctx, c.query.Get("key"), options)
}

// listVersions returns a page of the versions of a key, the newest first.
func listVersions(c *request) (any, error) {
	key := c.query.Get("key")
	if err := dfs.CheckKey(key); err != nil {
		return nil, err
	}
	options := client.ListObjectsOptions{Prefix: key, Versions: true, Page: pageSize + 1}
	if options.AfterVersion = c.query.Get("after"); options.AfterVersion != "" {
		options.After = key
	}
	versions := func(yield func(client.Object, error) bool) {
		for o, err := range c.bucket().List(c.ctx, options) {
			if err == nil && o.Key != key || !yield(o, err) { // the key's versions come first; stop at a longer key
				return
			}
		}
	}
	listed, err := collect(versions, pageSize, func(o client.Object) string { return objectOf(o).VersionID }, func(o client.Object) (object, bool) { return objectOf(o), true })
	if err != nil {
		return nil, err
	}
	checks := c.checks()
	mayReplace := checks.pass(checks.PutObject(c.path(), key, true))
	mayGetCurrent := checks.pass(checks.GetObject(c.path(), key, ""))
	err = eachRow(listed.Rows, func(row *object) error {
		may, deletion := &row.May, client.DeleteObjectOptions{VersionID: row.VersionID}
		may.Delete = checks.pass(checks.DeleteObject(c.path(), key, deletion))
		if !may.Delete && row.Lock.Mode == client.Governance {
			deletion.BypassGovernance = true
			may.Bypass = checks.pass(checks.DeleteObject(c.path(), key, deletion))
			may.Delete = may.Bypass
		}
		if row.DeleteMarker {
			return nil
		}
		may.Download = checks.pass(checks.GetObject(c.path(), key, row.VersionID))
		if row.Latest { // its link names no version
			may.Link = mayGetCurrent
		} else {
			may.Link, may.Restore = may.Download, may.Download && mayReplace
		}
		return nil
	})
	return listed, cmp.Or(err, checks.failure())
}

// checkObjectChunkLimit refuses a version of an object that has too many chunks, as statWithinChunkLimit does a
// file.
func (c *request) checkObjectChunkLimit(bucket client.Bucket, key, version string) error {
	o, err := bucket.Stat(c.ctx, key, version)
	if err == nil && o.Chunks > maxChunks {
		return dfs.Errorf(dfs.TooLarge, "this version has more than %d chunks, too many for the dashboard; use 'dfs versions' or an S3 client", maxChunks)
	}
	return err
}

// planRestore returns the version that the restore would destroy, or null.
func planRestore(c *request) (any, error) {
	lost, err := s3bucket.LostByRestore(c.ctx, c.bucket(), c.query.Get("key"), c.query.Get("version"))
	if err != nil || lost == nil {
		return nil, err
	}
	return objectOf(*lost), nil
}

// restoreVersion makes an earlier version the current one. If that would destroy another version, which happens
// while versioning is suspended, the query must have "replace".
func restoreVersion(c *request) (any, error) {
	key, version := c.query.Get("key"), c.query.Get("version")
	if err := c.checkObjectChunkLimit(c.bucket(), key, version); err != nil {
		return nil, err
	}
	lost, err := s3bucket.LostByRestore(c.ctx, c.bucket(), key, version)
	if err != nil {
		return nil, err
	}
	if lost != nil && !c.query.Has("replace") {
		return nil, dfs.Errorf(dfs.Conflict, "versioning is suspended, so the restore would destroy another version; cancel, and try again")
	}
	_, err = c.bucket().Restore(c.ctx, key, version)
	return nil, err
}
