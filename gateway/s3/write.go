package s3

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"
	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxPut     = 5 << 30 // bytes of one request, as at Amazon
	maxDeletes = 1000    // of one request
	sideBySide = 32      // calls that one request makes at once
)

// commit is how an object is to appear.
type commit struct {
	path string
	client.UploadOptions
}

// prepare turns the conditions of a write into those that the NameNodes judge with the commit.
func (c *call) prepare(key string, match, noneMatch *string) (out commit, err error) {
	out.UploadOptions = client.UploadOptions{Overwrite: noneMatch == nil, Implicit: true, Anchor: anchor(key)}
	if out.path, err = c.pathOf(key, ""); err != nil || match == nil && noneMatch == nil {
		return out, err
	}
	e, err := c.stat(key, "")
	if err != nil && !errors.Is(err, errNoSuchKey) {
		return out, err
	}
	if match != nil {
		if out.If.Version = e.Version; *match == "*" {
			match = backend.TrimEtag(new(gateway.ETag(e)))
		}
	}
	return out, backend.EvaluateObjectPutPreconditions(gateway.ETag(e), match, noneMatch, err == nil)
}

// verdict names the condition that a commit has failed by.
func (t *commit) verdict(err error) error {
	switch {
	case !t.Overwrite && errors.Is(err, client.ErrExists):
		return s3err.GetPreconditionFailedErr(s3err.ConditionIfNoneMatch)
	case t.If.Version != 0 && errors.Is(err, client.ErrConflict):
		return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatch)
	}
	return err
}

func checkUnlocked(mode types.ObjectLockMode, hold types.ObjectLockLegalHoldStatus) error {
	if mode != "" || hold != "" {
		return s3err.GetAPIError(s3err.ErrMissingObjectLockConfigurationNoSpaces)
	}
	return nil
}

// receive stores the body of the request, in chunks of least bytes or more.
func (c *call) receive(to commit, body *content, m metadata, least int64) error {
	if body.left < 0 || body.left > maxPut {
		return s3err.GetEntityTooLargeErr(body.left, maxPut)
	}
	allowance, err := c.Allowance(body.left, least)
	if err != nil {
		return err
	}
	c.Stream()
	allowance.Shape(&to.UploadOptions)
	to.Size, to.Describe = body.left, func() (client.Attributes, error) { return body.describe(m) }
	if _, err = c.user.Upload(c.Context, to.path, body, to.UploadOptions); err == nil {
		_, _ = io.CopyN(io.Discard, c, 1<<10) // what follows a trailer; else the connection is closed
	}
	return to.verdict(err)
}

func (store) PutObject(ctx context.Context, q s3response.PutObjectInput) (s3response.PutObjectOutput, error) {
	return in(ctx, *q.Bucket, func(c *call) (out s3response.PutObjectOutput, _ error) {
		m, err := newMetadata(q.Metadata, q.Tagging, [...]*string{q.ContentType, q.ContentEncoding, q.ContentDisposition, q.ContentLanguage, q.CacheControl, q.Expires, q.WebsiteRedirectLocation})
		if err := cmp.Or(err, checkUnlocked(q.ObjectLockMode, q.ObjectLockLegalHoldStatus)); err != nil {
			return out, err
		}
		to, err := c.prepare(*q.Key, q.IfMatch, q.IfNoneMatch)
		if err != nil {
			return out, err
		}
		body, err := newContent(q.Body, *q.ContentLength, c.promised(&q, q.ChecksumAlgorithm))
		if err != nil {
			return out, err
		}
		if isMarker(*q.Key) {
			err = c.mark(to, body, m)
		} else {
			err = c.receive(to, body, m, 0)
		}
		if err != nil {
			return out, c.denied(err)
		}
		out = s3response.PutObjectOutput{ETag: body.etag(), Size: q.ContentLength, ChecksumType: body.checksum.kind()}
		body.checksum.tell(&out)
		return out, nil
	})
}

// mark makes a directory an object.
func (c *call) mark(to commit, body *content, m metadata) error {
	if body.left != 0 {
		return s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
	}
	if _, err := io.Copy(io.Discard, body); err != nil {
		return err
	}
	attributes, err := body.describe(m)
	if err == nil {
		err = c.user.MkdirWith(c.Context, to.path, client.MkdirOptions{Parents: true, Anchor: to.Anchor, Attributes: attributes})
	}
	if errors.Is(err, client.ErrExists) {
		err = dfs.Errorf(dfs.NotDirectory, "%w", err)
	}
	if err != nil {
		return err
	}
	e, err := c.user.Stat(c.Context, to.path)
	if missing(err) || e.Attributes == attributes {
		return nil
	} else if err != nil {
		return err
	}
	earlier := append(slices.Collect(maps.Keys(metadataOf(e))), attrChecksum+string(checksumOf(e).hashType()))
	return c.user.SetAttributes(c.Context, e.Path, client.AttributeChange{Set: attributes, Remove: earlier, Inode: e.Inode})
}

// remove deletes an object for good, with the directories that were there only for it.
func (c *call) remove(key, version string, conditions backend.ObjectDeletePreconditions) error {
	name, err := c.pathOf(key, version)
	if err != nil {
		return err
	}
	if aws.ToString(conditions.IfMatch) == "*" {
		conditions.IfMatch = nil
	}
	return retry(func() error {
		e, err := c.user.Lstat(c.Context, name)
		switch {
		case missing(err):
			return c.demandWrite(name) // S3 deletes with success what is not there, but this may only be hidden
		case err != nil || e.IsDir() != isMarker(key):
			return err
		}
		if err := backend.EvaluateObjectDeletePreconditions(gateway.ETag(e), e.MTime, e.Size, conditions); err != nil {
			return err
		}
		// A directory of another face goes only when it is empty.
		err = c.user.Delete(c.Context, name, client.DeleteOptions{Permanent: true, Prune: isObject(e), If: client.Condition{Version: e.Version}})
		if e.IsDir() && errors.Is(err, client.ErrNotEmpty) || missing(err) {
			return nil
		}
		return err
	})
}

// demandWrite names the grant that is missing, where the NameNodes would only say that they find
// nothing. It protects nothing.
func (c *call) demandWrite(name string) error {
	if _, err := c.statBucket(c.bucket); err != nil || c.face.gate.Keyless() {
		return err
	}
	who, err := admin.New(c.user.Client).Whoami(c.Context, admin.Current)
	if err != nil || who.Key == nil {
		return err
	}
	full, bad := dfs.ParsePath(path.Join(who.Key.Root, name))
	grants, err := dfs.ParseGrants(who.Key.Grants)
	if slices.ContainsFunc(grants, func(g dfs.Grant) bool { return g.Includes(dfs.Grant{Right: dfs.RightWrite, Path: full}) }) {
		return nil
	}
	return cmp.Or(bad, err, dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant write:%s", who.Key.ID, full))
}

func (store) DeleteObject(ctx context.Context, q *s3.DeleteObjectInput) (*s3.DeleteObjectOutput, error) {
	return in(ctx, *q.Bucket, func(c *call) (*s3.DeleteObjectOutput, error) {
		conditions := backend.ObjectDeletePreconditions{IfMatch: q.IfMatch, IfMatchLastModTime: q.IfMatchLastModifiedTime, IfMatchSize: q.IfMatchSize}
		return new(s3.DeleteObjectOutput), c.remove(*q.Key, aws.ToString(q.VersionId), conditions)
	})
}

func (store) DeleteObjects(ctx context.Context, q *s3.DeleteObjectsInput) (s3response.DeleteResult, error) {
	return in(ctx, *q.Bucket, func(c *call) (out s3response.DeleteResult, _ error) {
		objects := q.Delete.Objects
		if len(objects) > maxDeletes {
			return out, dfs.Errorf(dfs.Invalid, "one request can delete %d objects, not %d", maxDeletes, len(objects))
		}
		failures := make([]error, len(objects))
		err := each(len(objects), func(i int) error {
			o := objects[i]
			conditions := backend.ObjectDeletePreconditions{IfMatch: backend.TrimEtag(o.ETag), IfMatchLastModTime: o.LastModifiedTime, IfMatchSize: o.Size}
			if failures[i] = c.remove(aws.ToString(o.Key), aws.ToString(o.VersionId), conditions); failures[i] != nil && gateway.Status(failures[i]) == http.StatusServiceUnavailable {
				return failures[i] // each of the others would wait as long
			}
			return nil
		})
		for i, o := range objects {
			if failures[i] != nil {
				out.Error = append(out.Error, s3err.ObjectDeleteError(o.Key, o.VersionId, refusal(failures[i])))
			} else {
				out.Deleted = append(out.Deleted, types.DeletedObject{Key: o.Key, VersionId: o.VersionId})
			}
		}
		return out, err
	})
}

// each makes calls side by side, and begins none after one has failed.
func each(count int, do func(i int) error) error {
	group, failed := errgroup.WithContext(context.Background())
	group.SetLimit(sideBySide)
	for i := 0; i < count && failed.Err() == nil; i++ {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}
