package s3

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"path"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
)

// source opens what a copy is made from.
func (c *call) source(header string, expectedOwner *string) (out object, _ error) {
	bucket, key, version, err := backend.ParseCopySource(header)
	switch {
	case err != nil:
		return out, err
	case !utils.IsValidBucketName(bucket):
		return out, s3err.GetBucketErr(s3err.ErrInvalidBucketName, bucket)
	case cmp.Or(aws.ToString(expectedOwner), c.owner()) != c.owner():
		return out, s3err.GetAPIError(s3err.ErrAccessDenied)
	}
	there := *c
	there.dir = path.Join(c.face.root.String(), bucket)
	if out, err = there.open(key, version); errors.Is(err, errNoSuchKey) {
		_, lacking := c.statBucket(bucket)
		err = cmp.Or(lacking, err)
	}
	return out, err
}

// digest reads a range of an object for its MD5 and a checksum.
func digest(o object, offset, length int64, algorithm types.ChecksumAlgorithm) (out *content, err error) {
	out, err = newContent(io.NewSectionReader(o.file, offset, length), length, checksum{algorithm: algorithm})
	for buffer := make([]byte, min(length+1, 1<<20)); err == nil; {
		_, err = out.Read(buffer)
	}
	if err == io.EOF {
		err = nil
	}
	return out, err
}

// reserve takes the memory for what a copy cannot share, and has to write anew: one chunk.
func (c *call) reserve(size, chunkSize int64) (err error) {
	if !c.reserved {
		_, err = c.Allowance(min(size, chunkSize), chunkSize)
	}
	c.reserved = true
	return err
}

// share makes a file of a range of an object, whose chunks both then have.
func (c *call) share(to commit, from object, offset, length int64) (client.UploadResult, error) {
	var parts []client.Part
	if to.Buffers = 1; length > 0 {
		parts = append(parts, client.Part{File: from.file, Offset: offset, Length: length})
	}
	return c.user.Compose(c.Context, to.path, parts, to.UploadOptions)
}

func (store) CopyObject(ctx context.Context, q s3response.CopyObjectInput) (s3response.CopyObjectOutput, error) {
	return in(ctx, *q.Bucket, func(c *call) (out s3response.CopyObjectOutput, _ error) {
		if err := checkUnlocked(q.ObjectLockMode, q.ObjectLockLegalHoldStatus); err != nil {
			return out, err
		}
		err := retry(func() (err error) {
			out.CopyObjectResult, err = c.copy(&q)
			return err
		})
		return out, c.denied(err)
	})
}

func (c *call) copy(q *s3response.CopyObjectInput) (out *s3response.CopyObjectResult, _ error) {
	from, err := c.source(*q.CopySource, q.ExpectedSourceBucketOwner)
	if err := cmp.Or(err, checkRead(from.Entry, q.CopySourceIfMatch, q.CopySourceIfNoneMatch, q.CopySourceIfModifiedSince, q.CopySourceIfUnmodifiedSince)); err != nil {
		return out, err
	}
	if err := c.reserve(from.Size, from.ChunkSize); err != nil {
		return out, err
	}
	header := func(name string) *string { return backend.TrimEtag(some(c.Request.Header.Get(name))) }
	to, err := c.prepare(*q.Key, header("If-Match"), header("If-None-Match"))
	if err != nil {
		return out, err
	}
	m, err := copiedMetadata(q, from.Entry)
	if err != nil {
		return out, err
	}
	conditions := to
	if path.Clean(to.path) == from.Path {
		if q.MetadataDirective != types.MetadataDirectiveReplace {
			return nil, s3err.GetAPIError(s3err.ErrInvalidCopyDest)
		}
		to.If.Version = cmp.Or(to.If.Version, from.Version) // or it could undo a write
	}
	sum := checksumOf(from.Entry)
	m[attrETag], m[attrParts] = attribute(from.Entry, attrETag), attribute(from.Entry, attrParts)
	if q.ChecksumAlgorithm != "" && q.ChecksumAlgorithm != sum.algorithm {
		read, err := digest(from, 0, from.Size, q.ChecksumAlgorithm)
		if err != nil {
			return out, err
		}
		sum = read.checksum
	}
	sum.addTo(m)
	to.Attributes, err = m.pack()
	if err != nil {
		return out, err
	}
	var made client.UploadResult
	if isMarker(*q.Key) {
		var empty *content
		if empty, err = newContent(http.NoBody, from.Size, sum); err == nil {
			err = c.mark(to, empty, m)
		}
	} else {
		made, err = c.share(to, from, 0, from.Size)
	}
	out = &s3response.CopyObjectResult{
		ETag: new(gateway.ETag(client.Entry{Version: made.Version, Attributes: to.Attributes})), LastModified: new(time.Now().UTC()), ChecksumType: sum.kind(),
	}
	sum.tell(out)
	return out, conditions.verdict(err)
}

func copiedMetadata(q *s3response.CopyObjectInput, from client.Entry) (metadata, error) {
	given, err := newMetadata(q.Metadata, q.Tagging, [...]*string{q.ContentType, q.ContentEncoding, q.ContentDisposition, q.ContentLanguage, q.CacheControl, q.Expires, q.WebsiteRedirectLocation})
	if q.TaggingDirective != types.TaggingDirectiveReplace {
		given[attrTags] = attribute(from, attrTags)
	}
	if q.MetadataDirective == types.MetadataDirectiveReplace {
		return given, err
	}
	kept := metadataOf(from)
	kept[attrTags], kept[attrRedirect] = given[attrTags], given[attrRedirect]
	return kept, err
}

// UploadPartCopy reads the range for its checksums, and writes only the chunks at its ends.
func (store) UploadPartCopy(ctx context.Context, q *s3.UploadPartCopyInput) (s3response.CopyPartResult, error) {
	return in(ctx, *q.Bucket, func(c *call) (out s3response.CopyPartResult, _ error) {
		u, err := c.upload(*q.Key, *q.UploadId)
		if err != nil {
			return out, err
		}
		from, err := c.source(*q.CopySource, q.ExpectedSourceBucketOwner)
		if err := cmp.Or(err, checkRead(from.Entry, q.CopySourceIfMatch, q.CopySourceIfNoneMatch, q.CopySourceIfModifiedSince, q.CopySourceIfUnmodifiedSince)); err != nil {
			return out, err
		}
		offset, length, err := backend.ParseCopySourceRange(from.Size, aws.ToString(q.CopySourceRange))
		if err != nil {
			return out, err
		}
		if length = min(length, from.Size-offset); length > maxPut { // the library counts one too many up to an open end
			return out, s3err.GetCopySourceObjectTooLargeErr(maxPut)
		}
		if err := c.reserve(length, from.ChunkSize); err != nil {
			return out, err
		}
		read, err := digest(from, offset, length, u.algorithm())
		if err != nil {
			return out, err
		}
		to := u.part(*q.PartNumber)
		to.Attributes, err = read.describe(metadata{})
		if err != nil {
			return out, err
		}
		_, err = c.share(to, from, offset, length)
		if out.ETag, out.LastModified = new(read.etag()), time.Now().UTC(); u.algorithm() != "" {
			read.checksum.tell(&out)
		}
		return out, u.verdict(err)
	})
}
