package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"mime"
	"path"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
)

// stat finds an object. A directory is one under its key with a slash, unless it is there only for
// what lies in it.
func (c *call) stat(key, version string) (out client.Entry, _ error) {
	name, err := c.pathOf(key, version)
	if err != nil {
		return out, err
	}
	out, err = c.user.Stat(c.Context, name)
	if missing(err) || err == nil && (out.IsDir() != isMarker(key) || out.Implicit) {
		err = errNoSuchKey
	}
	return out, err
}

// object is one that is open until the end of the request.
type object struct {
	client.Entry
	file *client.File // nil for a directory
}

func (c *call) open(key, version string) (out object, err error) {
	if isMarker(key) {
		out.Entry, err = c.stat(key, version)
		return out, err
	}
	name, err := c.pathOf(key, version)
	if err != nil {
		return out, err
	}
	file, err := c.user.Open(c.Context, name)
	if missing(err) || errors.Is(err, client.ErrIsDirectory) {
		err = errNoSuchKey
	}
	if err != nil {
		return out, err
	}
	c.Defer(func() { _ = file.Close() }) // only read from
	return object{file.Entry(), file}, nil
}

// checkRead judges the conditions of a read. The library would take a file for modified since
// the very second that it has.
func checkRead(e client.Entry, match, noneMatch *string, modified, unmodified *time.Time) error {
	if unmodified != nil {
		unmodified = new(unmodified.Add(time.Nanosecond))
	}
	return backend.EvaluatePreconditions(gateway.ETag(e), modifiedAt(e), backend.PreConditions{IfMatch: match, IfNoneMatch: noneMatch, IfModSince: modified, IfUnmodeSince: unmodified})
}

// span is what a read asks for.
type span struct {
	offset, length int64
	partial        bool
	parts          int32 // of the object, when one was asked for
}

func spanOf(e client.Entry, ranges *string, part *int32) (out span, err error) {
	if part == nil {
		out.offset, out.length, out.partial, err = backend.ParseObjectRange(e.Size, aws.ToString(ranges))
		return out, err
	}
	sizes := partSizes(attribute(e, attrParts), e.Size)
	if out.parts = int32(len(sizes)); sizes == nil {
		sizes = []int64{e.Size}
	}
	if int(*part) > len(sizes) {
		return out, s3err.GetInvalidPartNumberRangeErr(int32(len(sizes)), *part)
	}
	for _, size := range sizes[:*part] {
		out.offset, out.length, out.partial = out.offset+out.length, size, size > 0
	}
	return out, nil
}

func typeOf(e client.Entry) string {
	switch {
	case e.IsDir():
		return backend.DirContentType
	case attribute(e, attrETag) == "": // from another face
		return cmp.Or(attribute(e, attrType), mime.TypeByExtension(path.Ext(e.Path)), defaultType)
	}
	return cmp.Or(attribute(e, attrType), defaultType)
}

// head returns the headers of a read.
func head(e client.Entry, s span, mode types.ChecksumMode) (*s3.HeadObjectOutput, checksum) {
	header := func(name string) *string { return some(attribute(e, name)) }
	out := &s3.HeadObjectOutput{
		AcceptRanges: new("bytes"), ContentLength: &s.length, ETag: new(gateway.ETag(e)), LastModified: new(modifiedAt(e)), PartsCount: some(s.parts),
		ContentType: new(typeOf(e)), ContentEncoding: header(attrEncoding), ContentDisposition: header(attrDisposition), ContentLanguage: header(attrLanguage),
		CacheControl: header(attrCache), ExpiresString: header(attrExpires), WebsiteRedirectLocation: header(attrRedirect),
		Metadata: userMetadata(e), TagCount: some(int32(len(decodeTags(attribute(e, attrTags))))), StorageClass: types.StorageClassStandard,
	}
	if s.partial {
		out.ContentRange = new(fmt.Sprintf("bytes %d-%d/%d", s.offset, s.offset+s.length-1, e.Size))
	}
	var sum checksum
	if mode == types.ChecksumModeEnabled && s.length == e.Size {
		sum = checksumOf(e)
	}
	out.ChecksumType = sum.kind()
	return out, sum
}

func (store) HeadObject(ctx context.Context, q *s3.HeadObjectInput) (*s3.HeadObjectOutput, error) {
	return in(ctx, *q.Bucket, func(c *call) (out *s3.HeadObjectOutput, _ error) {
		e, err := c.stat(*q.Key, aws.ToString(q.VersionId))
		if err != nil {
			return out, err
		}
		s, err := spanOf(e, q.Range, q.PartNumber)
		out, sum := head(e, s, q.ChecksumMode)
		sum.tell(out)
		return out, cmp.Or(checkRead(e, q.IfMatch, q.IfNoneMatch, q.IfModifiedSince, q.IfUnmodifiedSince), err)
	})
}

func (store) GetObject(ctx context.Context, q *s3.GetObjectInput) (*s3.GetObjectOutput, error) {
	return in(ctx, *q.Bucket, func(c *call) (out *s3.GetObjectOutput, _ error) {
		o, err := c.open(*q.Key, aws.ToString(q.VersionId))
		if err != nil {
			return out, err
		}
		s, err := spanOf(o.Entry, q.Range, q.PartNumber)
		if err := cmp.Or(checkRead(o.Entry, q.IfMatch, q.IfNoneMatch, q.IfModifiedSince, q.IfUnmodifiedSince), err); err != nil {
			return out, err
		}
		if s.length > 0 {
			c.send = func(status int) error { return c.Send(status, o.file, s.offset, s.length) }
		}
		h, sum := head(o.Entry, s, q.ChecksumMode)
		out = &s3.GetObjectOutput{
			AcceptRanges: h.AcceptRanges, ContentLength: h.ContentLength, ContentRange: h.ContentRange, ETag: h.ETag, LastModified: h.LastModified, PartsCount: h.PartsCount,
			ContentType: h.ContentType, ContentEncoding: h.ContentEncoding, ContentDisposition: h.ContentDisposition, ContentLanguage: h.ContentLanguage,
			CacheControl: h.CacheControl, ExpiresString: h.ExpiresString, WebsiteRedirectLocation: h.WebsiteRedirectLocation,
			Metadata: h.Metadata, TagCount: h.TagCount, StorageClass: h.StorageClass, ChecksumType: h.ChecksumType,
		}
		sum.tell(out)
		return out, nil
	})
}

func (store) GetObjectAttributes(ctx context.Context, q *s3.GetObjectAttributesInput) (s3response.GetObjectAttributesResponse, error) {
	return in(ctx, *q.Bucket, func(c *call) (s3response.GetObjectAttributesResponse, error) {
		e, err := c.stat(*q.Key, aws.ToString(q.VersionId))
		sum := checksumOf(e)
		out := s3response.GetObjectAttributesResponse{
			ETag: backend.TrimEtag(new(gateway.ETag(e))), ObjectSize: &e.Size, StorageClass: types.StorageClassStandard, LastModified: new(modifiedAt(e)),
			Checksum: &types.Checksum{ChecksumType: sum.kind()},
		}
		sum.tell(out.Checksum)
		return out, err
	})
}
