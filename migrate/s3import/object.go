package s3import

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const maxChanges = 3 // how often copyCurrent follows an object that is replaced while it is copied

// describe returns the attributes that the copy of the version is to have. Those that the version lacks are "".
func (r *body) describe(ctx context.Context) (s3meta.Metadata, error) {
	o := r.response
	all := s3meta.Metadata{
		dfs.AttrETag: r.version.ETag, s3meta.AttrRedirect: aws.ToString(o.WebsiteRedirectLocation),
		s3meta.AttrType: aws.ToString(o.ContentType), s3meta.AttrEncoding: aws.ToString(o.ContentEncoding),
		s3meta.AttrLanguage: aws.ToString(o.ContentLanguage), s3meta.AttrDisposition: aws.ToString(o.ContentDisposition),
		s3meta.AttrCache: aws.ToString(o.CacheControl), s3meta.AttrExpires: aws.ToString(o.ExpiresString),
	}
	if all[s3meta.AttrType] == s3meta.DefaultType { // the default is not stored
		all[s3meta.AttrType] = ""
	}
	for name, value := range o.Metadata {
		all.SetUser(name, value)
	}
	if aws.ToInt32(o.MissingMeta) > 0 {
		r.warn("%.300q has metadata that S3 cannot send", r.url(r.version))
	}
	all.SetPartSizes(r.parts.sizes)
	if r.checksum.Value != "" {
		all.SetChecksum(r.checksum)
		// Keep the parts' checksums only if they add up to that of the object.
		if composite, _ := r.checksum.Algorithm.Composite(r.parts.checksums); composite == r.checksum.Value {
			all.SetPartChecksums(r.parts.checksums)
		}
	}
	var err error
	all[dfs.AttrTags], err = r.tags(ctx)
	return all, err
}

// tags returns the encoded tags of the version. It normally requests them only if the response has a tag count. But
// S3 hides that count from an access key that may not read tags. To detect and report that, the tags of the bucket's
// first version without a count are requested anyway.
func (r *body) tags(ctx context.Context) (string, error) {
	request := &s3.GetObjectTaggingInput{Bucket: &r.name, Key: &r.version.Key, VersionId: optional(r.version.ID)}
	if aws.ToInt32(r.response.TagCount) == 0 {
		if !r.tagsProbed.Swap(true) {
			if _, err := r.s3.GetObjectTagging(ctx, request); s3client.Code(err) == "AccessDenied" {
				r.leaveBehind("the tags of its objects, if any, which the key may not read")
			}
		}
		return "", nil
	}
	tagging, err := r.s3.GetObjectTagging(ctx, request)
	if err != nil {
		return "", objectError(err)
	}
	return encodeTags(tagging.TagSet), nil
}

func encodeTags(tags []types.Tag) string {
	var all []s3meta.Tag
	for _, tag := range tags {
		all = append(all, s3meta.Tag{Key: aws.ToString(tag.Key), Value: aws.ToString(tag.Value)})
	}
	return s3meta.EncodeTags(all)
}

// copyCurrent copies a version. If an object that was listed without a version ID has been replaced since, it copies
// the replacement instead. It returns the version that it has copied.
func (b *bucket) copyCurrent(ctx context.Context, v s3client.Version, how client.PutObjectOptions) (s3client.Version, error) {
	for changes := 0; ; changes++ {
		err := b.copy(ctx, v, how)
		wasReplaced := errors.Is(err, errChanged) && v.ID == ""
		if !wasReplaced || changes == maxChanges {
			return v, err
		}
		head, err := b.s3.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: &v.Key})
		if err != nil {
			return v, objectError(err)
		}
		v.ETag = strings.Trim(aws.ToString(head.ETag), `"`)
		v.Size = aws.ToInt64(head.ContentLength)
		v.Modified = aws.ToTime(head.LastModified)
	}
}

// failureRecorder records a read error of the source as the cause of a context, so that copy can return that error
// and not the upload's rewording of it.
type failureRecorder struct {
	io.Reader
	cancel context.CancelCauseFunc
}

func (r failureRecorder) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.cancel(err)
	}
	return n, err
}

// copy streams one version from the source into the cluster, with its attributes and its lock.
func (b *bucket) copy(ctx context.Context, v s3client.Version, how client.PutObjectOptions) error {
	readCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil) // also releases the response
	r, err := b.open(readCtx, v)
	if err != nil {
		return err
	}
	if r.response.ServerSideEncryption != "" && !b.takesEncrypted {
		return errEncrypted
	}
	b.reportUnimportedOf(r.response)
	attributes, err := r.describe(readCtx)
	if err != nil {
		return err
	}
	attributes[dfs.AttrMTime] = dfs.FormatTime(v.Modified)
	if how.Attributes, err = client.NewAttributes(attributes.Stored()); err != nil {
		return err
	}
	if how.Lock, err = b.sourceLock(readCtx, v); err != nil {
		return err
	}
	how.Size, how.ExactSize = v.Size, true
	how.Replication = b.Replication
	how.Implicit = true // the parents that it makes can be pruned once they are empty
	err = b.put(ctx, b.key(v), failureRecorder{r, cancel}, how)
	if err != nil && readCtx.Err() != nil {
		return context.Cause(readCtx)
	}
	if err == nil && len(r.expected) == 0 && v.Size > 0 {
		b.unchecked.Add(1) // the source gave no digest to check
	}
	return err
}
