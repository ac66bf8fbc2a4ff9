package s3bucket

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// Create makes a bucket in the directory of the buckets, which need not exist yet.
func Create(ctx context.Context, c *client.Client, root, name string) error {
	if !s3meta.IsNewBucketName(name) {
		return dfs.Errorf(dfs.Invalid, "%.80q cannot be the name of a bucket: write it like a host name, with 3 to 63 lower-case letters, digits, dots and hyphens", name)
	}
	return admin.New(c).CreateBucket(ctx, path.Join(root, name), map[string]string{s3meta.AttrCreated: dfs.FormatTime(time.Now())}, "", "")
}

// Stat returns the entry of a bucket's directory.
func Stat(ctx context.Context, c *client.Client, dir string) (client.Entry, error) {
	bucket, err := c.Stat(ctx, dir)
	if err == nil && !bucket.IsDir() {
		err = dfs.Errorf(dfs.NotDirectory, "%s is not a directory, so it is not a bucket", bucket.Path)
	}
	return bucket, err
}

// Created returns when a bucket or a multipart upload was made. That stays when somebody sets the
// time of its directory.
func Created(e client.Entry) time.Time {
	text, _ := e.Attributes.Get(s3meta.AttrCreated)
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return at
	}
	return e.MTime
}

// Why Remove refuses a bucket.
var (
	ErrHasObjects  = errors.New("it has objects")
	ErrHasVersions = errors.New("it has versions of objects")
)

// Remove deletes an empty bucket with what S3 does not show: multipart uploads, and empty
// directories. It removes those one by one, so that an object that arrives meanwhile stays.
// It calls reserve, unless that is nil, for the memory that their names take.
func Remove(ctx context.Context, c *client.Client, dir string, reserve func(context.Context, int64) error) error {
	// Any result means that it is not empty.
	for o, err := range c.Bucket(dir).List(ctx, client.ListObjectsOptions{Versions: true, Page: 1}) {
		if err != nil {
			return err
		}
		if o.VersionID != "" {
			return ErrHasVersions
		}
		return ErrHasObjects
	}
	empty, hasUploads := []string{dir}, false // empty: the directories to remove, parents first
	for e, err := range c.Walk(ctx, dir, client.WalkOptions{}) {
		if strings.HasPrefix(e.Name, dfs.MultipartDir+"/") {
			hasUploads = true
			continue
		}
		if err == nil && reserve != nil {
			err = reserve(ctx, int64(len(e.Path))+32) // the path, and about 32 bytes of overhead
		}
		if err != nil {
			return err
		}
		if !e.IsDir() {
			return ErrHasObjects
		}
		empty = append(empty, e.Path)
	}
	if hasUploads { // else a caller who may delete only buckets would be refused
		err := c.RemoveAll(ctx, dir+"/"+dfs.MultipartDir)
		gone := errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory) || errors.Is(err, client.ErrIsSymlink)
		if err != nil && !gone {
			return err
		}
	}
	for _, name := range slices.Backward(empty) {
		e, err := c.Lstat(ctx, name)
		if err != nil {
			return err
		}
		// A directory with an ETag is the object "dir/".
		if etag, _ := e.Attributes.Get(dfs.AttrETag); !e.IsDir() || name != dir && etag != "" {
			return ErrHasObjects
		}
		if err := c.Delete(ctx, name, client.DeleteOptions{Permanent: true, If: client.Condition{Version: e.Version}}); err != nil {
			return err
		}
	}
	return nil
}

// Grants returns the grants on a bucket and in it, by key, of the keys that the caller manages. They
// outlast the bucket, and open the next one of its name.
func Grants(ctx context.Context, c *client.Client, dir string) (map[string][]string, error) {
	who, err := admin.New(c).Whoami(ctx, admin.Current)
	if err != nil || who.Role == "" && who.Key == nil { // there are no keys
		return nil, err
	}
	if who.Key != nil { // grants name full paths, and dir is relative to the key's root
		dir = path.Join(who.Key.Root, dir)
	}
	keys, err := admin.New(c).Keys(ctx)
	if dfs.Hidden(err) { // the caller may not list keys
		return nil, nil
	}
	grants := make(map[string][]string)
	for _, k := range keys {
		for _, grant := range k.Grants {
			if _, name, onPath := strings.Cut(grant, ":"); onPath && strings.HasPrefix(name+"/", path.Join("/", dir)+"/") {
				grants[k.ID] = append(grants[k.ID], grant)
			}
		}
	}
	return grants, err
}
