package target

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

const maxObjects = 1 << 24 // of one directory: 512 TiB of packs

var withMD5 = s3.WithAPIOptions(s3client.WithMD5)

// coldClasses are the storage classes whose objects must be thawed before they can be read.
var coldClasses = []string{"GLACIER", "DEEP_ARCHIVE"}

// Bucket is an archive.Store and an archive.Locker below a prefix in an S3 bucket. It reads the first version of
// each object and ignores delete markers, so an attacker who can only add versions cannot hide an object.
type Bucket struct {
	client       *s3.Client
	name, prefix string // of the bucket, and of the archive's keys in it
	warn         func(message string)

	noVersions   atomic.Bool // the store has refused to list versions
	noConditions atomic.Bool // the store has refused If-None-Match
}

// NewBucket returns the store, and sends no request yet. The prefix is empty or ends with a slash.
func NewBucket(ctx context.Context, options s3client.Options, name, prefix string, warn func(message string)) (*Bucket, error) {
	options.Bulk = true
	c, err := options.New(ctx)
	return &Bucket{client: c, name: name, prefix: prefix, warn: warn}, err
}

// Create does nothing: a prefix need not be created, and the bucket must exist already.
func (b *Bucket) Create(context.Context) error { return nil }

func (b *Bucket) failed(what, path string, err error) error {
	if err == nil {
		return nil
	}
	return dfs.Errorf(dfs.Unavailable, "s3://%s/%s%s cannot be %s: %s", b.name, b.prefix, path, what, s3client.Reason(err))
}

func (b *Bucket) key(o archive.Object) *string { return new(b.prefix + o.Path()) }

// version returns the version ID to send for an object, or nil for none. A request that names a version needs other
// permissions, so the ID "null" is sent only if a later version hides that one.
func version(o archive.Object) *string {
	switch {
	case len(o.Versions) == 0 || o.Versions[0] == "": // the store has no versions
		return nil
	case len(o.Versions) == 1 && o.Versions[0] == "null":
		return nil
	}
	return &o.Versions[0]
}

// List is part of archive.Store. If the store refuses to list versions, it lists current objects from then on.
func (b *Bucket) List(ctx context.Context, dir string) ([]archive.Object, error) {
	if !b.noVersions.Load() {
		all, err := b.listVersions(ctx, dir)
		code := s3client.Code(err)
		refused := code == "NotImplemented" || code == "AccessDenied"
		if !refused || len(all) > 0 { // a refusal after the first page is an ordinary failure
			return all, b.failed("listed", dir, err)
		}
		// Give up on versions only if a plain listing works. Otherwise the key may lack all access for now.
		if all, err := b.listCurrent(ctx, dir); err != nil {
			return all, b.failed("listed", dir, err)
		}
		refusedBefore := b.noVersions.Swap(true)
		if !refusedBefore && code == "AccessDenied" {
			b.warn("the key may not list versions, so a delete marker or a later version would hide an object; allow s3:ListBucketVersions")
		}
	}
	all, err := b.listCurrent(ctx, dir)
	return all, b.failed("listed", dir, err)
}

// add appends the object of v to all, unless it lies in a subdirectory of dir.
func (b *Bucket) add(all []archive.Object, dir string, v s3client.Version, versions []string) ([]archive.Object, error) {
	if len(all) == maxObjects {
		return all, fmt.Errorf("it has more than %d objects", maxObjects)
	}
	if name := strings.TrimPrefix(v.Key, b.prefix+dir+"/"); !strings.Contains(name, "/") {
		o := archive.Object{Dir: dir, Name: name, Size: v.Size, Stored: v.Modified, Versions: versions}
		if i := slices.Index(coldClasses, v.Class); i >= 0 {
			o.Cold = coldClasses[i]
		}
		all = append(all, o)
	}
	return all, nil
}

func (b *Bucket) listCurrent(ctx context.Context, dir string) (all []archive.Object, _ error) {
	for v, err := range s3client.Objects(ctx, b.client, b.name, b.prefix+dir+"/") {
		if err == nil {
			all, err = b.add(all, dir, v, nil)
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// listVersions returns each key's first version that is no delete marker. Object.Versions begins with its ID.
func (b *Bucket) listVersions(ctx context.Context, dir string) (all []archive.Object, _ error) {
	for versions, err := range s3client.Versions(ctx, b.client, b.name, b.prefix+dir+"/") {
		if first := slices.IndexFunc(versions, func(v s3client.Version) bool { return !v.DeleteMarker }); first >= 0 {
			ids := []string{versions[first].ID}
			for i, v := range versions {
				if i != first {
					ids = append(ids, v.ID)
				}
			}
			all, err = b.add(all, dir, versions[first], ids)
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// Get is part of archive.Store.
func (b *Bucket) Get(ctx context.Context, o archive.Object, offset, length int64) ([]byte, error) {
	span := fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
	data := make([]byte, length)
	response, err := s3client.Get(ctx, b.client, &s3.GetObjectInput{Bucket: &b.name, Key: b.key(o), VersionId: version(o), Range: &span})
	if err == nil {
		defer response.Body.Close() // only read from
		_, err = io.ReadFull(response.Body, data)
	}
	switch s3client.Code(err) {
	case "NoSuchKey", "NoSuchVersion":
		return nil, dfs.Errorf(dfs.NotFound, "there is no %s", o.Path())
	case "InvalidObjectState": // also in the archive tiers of INTELLIGENT_TIERING, which no listing shows
		return nil, dfs.Errorf(dfs.Unavailable, "s3://%s/%s is in %w (%s); thaw it at the store, as with 'aws s3api restore-object'", b.name, *b.key(o), archive.ErrCold, cmp.Or(o.Cold, "an archive tier"))
	}
	return data, b.failed("read", o.Path(), err)
}

// Locate returns the cluster that serves the bucket, and the archive's directory in it. The cluster
// is "" for any other store.
func (b *Bucket) Locate(ctx context.Context) (cluster, dir string, err error) {
	identity, err := s3client.Identify(ctx, b.client, b.name)
	return identity.Cluster, path.Join(identity.Buckets, b.name, b.prefix), b.failed("reached", "", err)
}

// Put is part of archive.Store.
func (b *Bucket) Put(ctx context.Context, o archive.Object, data []byte, lockUntil time.Time) error {
	request := &s3.PutObjectInput{Bucket: &b.name, Key: b.key(o), Body: bytes.NewReader(data), ContentLength: &o.Size}
	if !b.noConditions.Load() {
		request.IfNoneMatch = new("*")
	}
	if !lockUntil.IsZero() {
		request.ObjectLockMode, request.ObjectLockRetainUntilDate = types.ObjectLockModeCompliance, &lockUntil
	}
	// The signature covers Content-MD5, so hashing the body for it too would add nothing.
	_, err := b.client.PutObject(ctx, request, withMD5, s3.WithAPIOptions(v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware))
	switch code := s3client.Code(err); {
	case code == "PreconditionFailed":
		return dfs.Errorf(dfs.Exists, "%s exists", o.Path())
	case code == "NotImplemented" && request.IfNoneMatch != nil:
		// Repeat without the condition. That is safe, because object names are salted, and so are never reused.
		b.noConditions.Store(true)
		return b.Put(ctx, o, data, lockUntil)
	}
	return b.failed("written", o.Path(), err)
}

// Delete is part of archive.Store. It deletes all versions of an object. The first version is deleted last, because
// otherwise readers would take the second one for the object.
func (b *Bucket) Delete(ctx context.Context, o archive.Object) error {
	ids := []*string{nil} // without versions, one request that names none
	if len(o.Versions) > 0 && o.Versions[0] != "" {
		ids = aws.StringSlice(o.Versions)
	}
	for _, id := range slices.Backward(ids) {
		_, err := b.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.name, Key: b.key(o), VersionId: id})
		if code := s3client.Code(err); err == nil || code == "NoSuchKey" || code == "NoSuchVersion" {
			continue
		}
		// Amazon gives the same error for a locked version as for a missing permission, so look at the lock.
		head, headErr := b.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: b.key(o), VersionId: id})
		if headErr == nil && isLocked(head) {
			return dfs.Errorf(dfs.Locked, "%s is locked", o.Path())
		}
		return b.failed("deleted", o.Path(), err)
	}
	return nil
}

// isLocked tells whether a version has a retention or a legal hold. The store's clock may differ from this machine's,
// so a retention that has just ended still counts.
func isLocked(head *s3.HeadObjectOutput) bool {
	const clockSkew = 15 * time.Minute
	retained := aws.ToTime(head.ObjectLockRetainUntilDate).After(time.Now().Add(-clockSkew))
	return retained || head.ObjectLockLegalHoldStatus == types.ObjectLockLegalHoldStatusOn
}

// Backdated is part of archive.Dater. It tells whether the uploader has chosen the time of an object. In a bucket
// of another DFS cluster, any key with the grant add can do that.
func (b *Bucket) Backdated(ctx context.Context, o archive.Object) (bool, error) {
	head, err := b.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: b.key(o), VersionId: version(o)})
	if err != nil {
		return false, b.failed("read", o.Path(), err)
	}
	response, ok := middleware.GetRawResponse(head.ResultMetadata).(*smithyhttp.Response)
	return ok && response.Header.Get(dfs.HeaderMTime) != "", nil
}

// CheckLock is part of archive.Locker. It returns an error unless the bucket has object lock enabled, and its versions
// can be listed.
func (b *Bucket) CheckLock(ctx context.Context) error {
	response, err := b.client.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: &b.name})
	switch code := s3client.Code(err); {
	case err == nil && isLockEnabled(response.ObjectLockConfiguration):
		_, err = b.listVersions(ctx, archive.Points)
		return b.failed("listed with its versions, as --lock-for needs", archive.Points, err)
	case err == nil, code == "ObjectLockConfigurationNotFoundError", code == "NotImplemented":
		return dfs.Errorf(dfs.Invalid, "the bucket %s has no object lock, which --lock-for needs; enable it, or create a bucket with it", b.name)
	}
	return b.failed("asked for its object lock", "", err)
}

func isLockEnabled(config *types.ObjectLockConfiguration) bool {
	return config != nil && config.ObjectLockEnabled == types.ObjectLockEnabledEnabled
}

// Extend is part of archive.Locker. It locks an object in compliance mode at least until the given time.
func (b *Bucket) Extend(ctx context.Context, o archive.Object, until time.Time) error {
	_, err := b.client.PutObjectRetention(ctx, &s3.PutObjectRetentionInput{
		Bucket: &b.name, Key: b.key(o), VersionId: version(o),
		Retention: &types.ObjectLockRetention{Mode: types.ObjectLockRetentionModeCompliance, RetainUntilDate: &until},
	}, withMD5)
	// The store refuses to shorten a lock. That is no failure, since the object is then locked long enough.
	if s3client.Code(err) != "" && b.isLockedUntil(ctx, o, until) {
		return nil
	}
	return b.failed("locked", o.Path(), err)
}

// isLockedUntil tells whether the store confirms that an object is locked in compliance mode at least until then.
func (b *Bucket) isLockedUntil(ctx context.Context, o archive.Object, until time.Time) bool {
	request := &s3.GetObjectRetentionInput{Bucket: &b.name, Key: b.key(o), VersionId: version(o)}
	response, err := b.client.GetObjectRetention(ctx, request)
	if err != nil || response.Retention == nil {
		return false
	}
	end := aws.ToTime(response.Retention.RetainUntilDate)
	return response.Retention.Mode == types.ObjectLockRetentionModeCompliance && !end.Before(until)
}
