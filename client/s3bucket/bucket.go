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
	attributes := map[string]string{s3meta.AttrCreated: dfs.FormatTime(time.Now())}
	const defaultOwnership, defaultACL = "", ""
	return admin.New(c).CreateBucket(ctx, path.Join(root, name), attributes, defaultOwnership, defaultACL)
}

// Stat returns the entry of a bucket's directory.
func Stat(ctx context.Context, c *client.Client, dir string) (client.Entry, error) {
	bucket, err := c.Stat(ctx, dir)
	if err == nil && !bucket.IsDir() {
		err = dfs.Errorf(dfs.NotDirectory, "%s is not a directory, so it is not a bucket", bucket.Path)
	}
	return bucket, err
}

// Created returns when a bucket or a multipart upload was made. The time is stored in an attribute, because
// users can set the modification time of the directory, which is only the fallback.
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

// Remove deletes a bucket without objects, together with what S3 does not show in it: multipart uploads, and empty
// directories. It deletes the directories one by one, so that an object that arrives meanwhile stays. It holds their
// paths in memory, and calls reserve, unless that is nil, with the bytes that each path takes.
func Remove(ctx context.Context, c *client.Client, dir string, reserve func(context.Context, int64) error) error {
	// The first result, if there is any, proves that the bucket is not empty.
	for o, err := range c.Bucket(dir).List(ctx, client.ListObjectsOptions{Versions: true, Page: 1}) {
		if err != nil {
			return err
		}
		if o.VersionID != "" {
			return ErrHasVersions
		}
		return ErrHasObjects
	}
	emptyDirs := []string{dir} // parents first
	hasUploads := false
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
		emptyDirs = append(emptyDirs, e.Path)
	}
	// Call RemoveAll only when it is needed, because it is refused to a caller who may delete only buckets.
	if hasUploads {
		err := c.RemoveAll(ctx, dir+"/"+dfs.MultipartDir)
		gone := errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory) || errors.Is(err, client.ErrIsSymlink)
		if err != nil && !gone {
			return err
		}
	}
	for _, name := range slices.Backward(emptyDirs) {
		e, err := c.Lstat(ctx, name)
		if err != nil {
			return err
		}
		etag, _ := e.Attributes.Get(dfs.AttrETag)
		isFolderObject := name != dir && etag != "" // a directory with an ETag is the S3 object "name/"
		if !e.IsDir() || isFolderObject {
			return ErrHasObjects
		}
		if err := c.Delete(ctx, name, client.DeleteOptions{Permanent: true, If: client.Condition{Version: e.Version}}); err != nil {
			return err
		}
	}
	return nil
}

// Grants returns the grants on a bucket or on paths in it, by key ID, for the keys that the caller manages. Such grants
// outlast the bucket, and would apply to a new bucket of the same name.
func Grants(ctx context.Context, c *client.Client, dir string) (map[string][]string, error) {
	who, err := admin.New(c).Whoami(ctx, admin.Current)
	if err != nil {
		return nil, err
	}
	if who.Role == "" && who.Key == nil { // the cluster has no keys
		return nil, nil
	}
	if who.Key != nil { // grants name full paths, and dir is relative to the key's root
		dir = path.Join(who.Key.Root, dir)
	}
	keys, err := admin.New(c).Keys(ctx)
	if dfs.Hidden(err) { // the caller may not list keys
		return nil, nil
	}
	bucketPrefix := path.Join("/", dir) + "/"
	grants := make(map[string][]string)
	for _, k := range keys {
		for _, grant := range k.Grants {
			_, grantPath, hasPath := strings.Cut(grant, ":") // like "read:/pub"
			if hasPath && strings.HasPrefix(grantPath+"/", bucketPrefix) {
				grants[k.ID] = append(grants[k.ID], grant)
			}
		}
	}
	return grants, err
}
