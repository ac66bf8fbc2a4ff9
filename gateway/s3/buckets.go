package s3

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (store) ListBuckets(ctx context.Context, q s3response.ListBucketsInput) (s3response.ListAllMyBucketsResult, error) {
	return in(ctx, "", func(c *call) (out s3response.ListAllMyBucketsResult, _ error) {
		out.Owner.ID, out.Prefix = c.owner(), q.Prefix
		for e, err := range c.user.List(c.Context, c.dir) {
			switch found := out.Buckets.Bucket; {
			case missing(err):
			case err != nil:
				return out, err
			case !e.IsDir() || !utils.IsValidBucketName(e.Name) || !strings.HasPrefix(e.Name, q.Prefix) || e.Name <= q.ContinuationToken:
			case len(found) >= max(1, int(q.MaxBuckets)):
				out.ContinuationToken = found[len(found)-1].Name
				return out, nil
			default:
				out.Buckets.Bucket = append(found, s3response.ListAllMyBucketsEntry{Name: e.Name, CreationDate: createdAt(e)})
			}
		}
		return out, nil
	})
}

func (store) CreateBucket(ctx context.Context, q *s3.CreateBucketInput, _ []byte) error {
	return change(ctx, *q.Bucket, func(c *call) error {
		if aws.ToBool(q.ObjectLockEnabledForBucket) {
			return notImplemented("Object lock")
		}
		tags, err := backend.ParseCreateBucketTags(q.CreateBucketConfiguration.Tags)
		if err != nil {
			return err
		}
		attributes, err := metadata{attrTags: encodeTags(tags), attrCreated: dfs.FormatTime(time.Now())}.pack()
		if err != nil {
			return err
		}
		if err = c.user.MkdirWith(c.Context, c.dir, client.MkdirOptions{Attributes: attributes}); errors.Is(err, client.ErrNotFound) { // the first bucket
			err = c.user.MkdirWith(c.Context, c.dir, client.MkdirOptions{Attributes: attributes, Parents: true})
		}
		switch client.CodeOf(err) {
		case client.ErrExists:
			return s3err.GetBucketErr(s3err.ErrBucketAlreadyOwnedByYou, c.bucket)
		case client.ErrNotFound:
			return dfs.Errorf(dfs.Forbidden, "key %s may not make this bucket; it needs the grant write:%s", c.owner(), c.dir)
		}
		return err
	})
}

// DeleteBucket also removes what S3 does not show: uploads, and empty directories of other faces.
// It removes those one by one, so that an object that comes meanwhile stays.
func (store) DeleteBucket(ctx context.Context, bucket string) error {
	return change(ctx, bucket, func(c *call) error {
		notEmpty, empty := s3err.GetBucketErr(s3err.ErrBucketNotEmpty, bucket), []string{c.dir}
		for e, err := range c.walk("", "", false, 0) {
			if err := cmp.Or(err, c.Account.Take(c.Context, int64(len(e.Path))+32)); err != nil {
				return err
			}
			if !e.IsDir() || isObject(e) {
				return notEmpty
			}
			empty = append(empty, e.Path)
		}
		if err := c.user.RemoveAll(c.Context, c.dir+"/"+dfs.MultipartDir); err != nil && !missing(err) {
			return err
		}
		for _, dir := range slices.Backward(empty) {
			e, err := c.user.Lstat(c.Context, dir)
			if err == nil && (!e.IsDir() || dir != c.dir && isObject(e)) {
				return notEmpty
			} else if err == nil {
				err = c.user.Delete(c.Context, dir, client.DeleteOptions{Permanent: true, If: client.Condition{Version: e.Version}})
			}
			if err != nil {
				return c.denied(err)
			}
		}
		return nil
	})
}

// GetBucketAcl is asked before everything else. It costs nothing for an object, whose own call
// finds out whether the bucket exists. A caller without a key is let through to the NameNodes.
func (store) GetBucketAcl(ctx context.Context, q *s3.GetBucketAclInput) ([]byte, error) {
	return in(ctx, *q.Bucket, func(c *call) ([]byte, error) {
		acl := auth.ACL{Owner: c.owner()}
		if _, key := c.address(); key == "" {
			if _, err := c.statBucket(c.bucket); err != nil {
				return nil, err
			}
			acl.Grantees = []auth.Grantee{{Permission: auth.PermissionFullControl, Access: acl.Owner, Type: types.TypeCanonicalUser}}
		}
		if c.account().Access == "" {
			acl.Grantees = []auth.Grantee{{Permission: auth.PermissionRead, Access: "all-users", Type: types.TypeGroup}}
		}
		return json.Marshal(acl)
	})
}

func (store) HeadBucket(context.Context, *s3.HeadBucketInput) (*s3.HeadBucketOutput, error) {
	return new(s3.HeadBucketOutput), nil // GetBucketAcl has looked
}

func (store) GetBucketVersioning(context.Context, string) (never s3response.GetBucketVersioningOutput, _ error) {
	return never, nil
}

func (store) PutBucketVersioning(context.Context, string, types.BucketVersioningStatus) error {
	return notImplemented("Versioning")
}

func (store) GetBucketPolicy(_ context.Context, bucket string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrNoSuchBucketPolicy, bucket)
}

func (store) PutBucketPolicy(context.Context, string, []byte) error {
	return notImplemented("A bucket policy")
}

func (store) DeleteBucketPolicy(context.Context, string) error { return nil }

func (store) GetObjectLockConfiguration(_ context.Context, bucket string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrObjectLockConfigurationNotFound, bucket)
}

func (store) GetBucketOwnershipControls(context.Context, string) (types.ObjectOwnership, error) {
	return types.ObjectOwnershipBucketOwnerEnforced, nil
}

// setting returns an attribute of the bucket.
func (c *call) setting(name string, lacking s3err.ErrorCode) (string, error) {
	entry, err := c.statBucket(c.bucket)
	value, ok := entry.Attributes.Get(name)
	if err == nil && !ok {
		err = s3err.GetBucketErr(lacking, c.bucket)
	}
	return value, err
}

// configure sets an attribute of a bucket; "" removes it.
func configure(ctx context.Context, bucket, name, value string) error {
	return change(ctx, bucket, func(c *call) error { return c.denied(c.annotate(client.Entry{Path: c.dir}, name, value)) })
}

func (store) GetBucketTagging(ctx context.Context, bucket string) (map[string]string, error) {
	return in(ctx, bucket, func(c *call) (map[string]string, error) {
		text, err := c.setting(attrTags, s3err.ErrBucketTaggingNotFound)
		return decodeTags(text), err
	})
}

func (store) PutBucketTagging(ctx context.Context, bucket string, tags map[string]string) error {
	return configure(ctx, bucket, attrTags, encodeTags(tags))
}

func (store) DeleteBucketTagging(ctx context.Context, bucket string) error {
	return configure(ctx, bucket, attrTags, "")
}

// GetBucketCors looks with the gateway's own key, because a browser asks without one.
func (store) GetBucketCors(ctx context.Context, bucket string) ([]byte, error) {
	c := *callOf(ctx)
	if !utils.IsValidBucketName(bucket) {
		return nil, s3err.GetBucketErr(s3err.ErrInvalidBucketName, bucket)
	}
	c.user, c.bucket = c.face.gate.Own, bucket
	text, err := c.setting(attrCORS, s3err.ErrNoSuchCORSConfiguration)
	if err != nil {
		return nil, refusal(err)
	}
	return []byte(text), nil
}

func (store) PutBucketCors(ctx context.Context, bucket string, rules []byte) error {
	return configure(ctx, bucket, attrCORS, string(rules))
}

func (store) DeleteBucketCors(ctx context.Context, bucket string) error {
	return configure(ctx, bucket, attrCORS, "")
}
