package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxPartChunk bounds the memory of a part on its way, in bytes, and so an object to 2 TiB.
const maxPartChunk = 16 << 20

// upload is the directory of a multipart upload. Its name is the ID, its attributes are those of
// the object to come, and its files are the parts.
type upload struct{ client.Entry }

func (u upload) algorithm() types.ChecksumAlgorithm {
	return types.ChecksumAlgorithm(attribute(u.Entry, attrAlgorithm))
}
func (u upload) kind() types.ChecksumType { return types.ChecksumType(attribute(u.Entry, attrKind)) }

// part says where one goes. It cannot bring back an upload that has ended.
func (u upload) part(number int32) commit {
	return commit{fmt.Sprintf("%s/%05d", u.Path, number), client.UploadOptions{Overwrite: true, Anchor: 1}}
}

func (u upload) verdict(err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return s3err.GetNoSuchUploadErr(u.Name)
	}
	return err
}

func (c *call) uploads() string { return c.dir + "/" + dfs.MultipartDir }

func (c *call) upload(key, id string) (upload, error) {
	if dfs.IsRandomHex(id) {
		e, err := c.user.Lstat(c.Context, c.uploads()+"/"+id)
		if err != nil && !missing(err) || attribute(e, dfs.AttrUploadKey) == key {
			return upload{e}, err
		}
	}
	return upload{}, s3err.GetNoSuchUploadErr(id)
}

func (store) CreateMultipartUpload(ctx context.Context, q s3response.CreateMultipartUploadInput) (s3response.InitiateMultipartUploadResult, error) {
	return in(ctx, *q.Bucket, func(c *call) (out s3response.InitiateMultipartUploadResult, _ error) {
		if isMarker(*q.Key) {
			return out, s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
		}
		m, err := newMetadata(q.Metadata, q.Tagging, [...]*string{q.ContentType, q.ContentEncoding, q.ContentDisposition, q.ContentLanguage, q.CacheControl, q.Expires, q.WebsiteRedirectLocation})
		if err := cmp.Or(err, checkUnlocked(q.ObjectLockMode, q.ObjectLockLegalHoldStatus)); err != nil {
			return out, err
		}
		if err := c.demandWrite(c.uploads()); err != nil {
			return out, err
		}
		now := time.Now()
		m[dfs.AttrUploadKey], m[attrCreated], m[attrAlgorithm], m[attrKind] = *q.Key, dfs.FormatTime(now), string(q.ChecksumAlgorithm), string(q.ChecksumType)
		attributes, err := m.pack()
		if err != nil {
			return out, err
		}
		id := fmt.Sprintf("%016x%.16s", now.UnixNano(), dfs.RandomHex()) // S3 lists them by age
		err = c.user.MkdirWith(c.Context, c.uploads()+"/"+id, client.MkdirOptions{Parents: true, Anchor: 2, Attributes: attributes})
		return s3response.InitiateMultipartUploadResult{Bucket: c.bucket, Key: *q.Key, UploadId: id}, c.denied(err)
	})
}

func (store) UploadPart(ctx context.Context, q *s3.UploadPartInput) (*s3.UploadPartOutput, error) {
	return in(ctx, *q.Bucket, func(c *call) (out *s3.UploadPartOutput, _ error) {
		u, err := c.upload(*q.Key, *q.UploadId)
		if err != nil {
			return out, err
		}
		promised := c.promised(q, q.ChecksumAlgorithm)
		if wanted := u.algorithm(); wanted != "" && wanted != promised.algorithm && (promised.algorithm != "" || u.kind() == types.ChecksumTypeComposite) {
			return nil, s3err.GetChecksumTypeMismatchErr(wanted, cmp.Or(promised.algorithm, "null"))
		}
		promised.algorithm = cmp.Or(promised.algorithm, u.algorithm())
		body, err := newContent(q.Body, *q.ContentLength, promised)
		if err != nil {
			return out, err
		}
		// All parts together must not have more chunks than a file may.
		if err := c.receive(u.part(*q.PartNumber), body, metadata{}, min(body.left/(dfs.MaxChunksPerFile/maxParts)+1, maxPartChunk)); err != nil {
			return nil, u.verdict(err)
		}
		if out = (&s3.UploadPartOutput{ETag: new(body.etag())}); promised.algorithm != "" {
			body.checksum.tell(out)
		}
		return out, nil
	})
}

func (store) AbortMultipartUpload(ctx context.Context, q *s3.AbortMultipartUploadInput) error {
	return change(ctx, *q.Bucket, func(c *call) error {
		u, err := c.upload(*q.Key, *q.UploadId)
		if err != nil {
			return err
		}
		if at := q.IfMatchInitiatedTime; at != nil && at.Unix() != createdAt(u.Entry).Unix() {
			return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatchInitiatedTime)
		}
		return u.verdict(c.user.Delete(c.Context, u.Path, client.DeleteOptions{Permanent: true, Recursive: true, Prune: true}))
	})
}

func (store) ListParts(ctx context.Context, q *s3.ListPartsInput) (s3response.ListPartsResult, error) {
	return in(ctx, *q.Bucket, func(c *call) (out s3response.ListPartsResult, _ error) {
		u, err := c.upload(*q.Key, *q.UploadId)
		if err != nil {
			return out, err
		}
		after, err := strconv.Atoi(cmp.Or(aws.ToString(q.PartNumberMarker), "0"))
		if err != nil {
			return out, s3err.GetInvalidArgMaxLimiter("part-number-marker", *q.PartNumberMarker)
		}
		out = s3response.ListPartsResult{
			Bucket: c.bucket, Key: *q.Key, UploadID: u.Name, StorageClass: types.StorageClassStandard, PartNumberMarker: after, MaxParts: int(aws.ToInt32(q.MaxParts)),
			ChecksumAlgorithm: u.algorithm(), ChecksumType: u.kind(),
		}
		for e, err := range c.user.Walk(c.Context, u.Path, client.WalkOptions{After: fmt.Sprintf("%05d", min(after, maxParts))}) {
			if out.IsTruncated = len(out.Parts) == out.MaxParts; err != nil || out.IsTruncated {
				return out, u.verdict(err)
			}
			if number, err := strconv.Atoi(e.Name); err == nil {
				part := s3response.Part{PartNumber: number, LastModified: e.MTime, ETag: gateway.ETag(e), Size: e.Size}
				if u.algorithm() != "" {
					checksumOf(e).tell(&part)
				}
				out.Parts, out.NextPartNumberMarker = append(out.Parts, part), number
			}
		}
		return out, nil
	})
}

func (store) ListMultipartUploads(ctx context.Context, q *s3.ListMultipartUploadsInput) (s3response.ListMultipartUploadsResult, error) {
	return in(ctx, *q.Bucket, func(c *call) (s3response.ListMultipartUploadsResult, error) {
		out := s3response.ListMultipartUploadsResult{
			Bucket: c.bucket, Prefix: aws.ToString(q.Prefix), Delimiter: aws.ToString(q.Delimiter), MaxUploads: int(aws.ToInt32(q.MaxUploads)),
			KeyMarker: aws.ToString(q.KeyMarker), UploadIDMarker: aws.ToString(q.UploadIdMarker),
		}
		if out.KeyMarker != "" && out.UploadIDMarker != "" && !dfs.IsRandomHex(out.UploadIDMarker) {
			return out, s3err.GetInvalidArgumentErr(s3err.InvalidArgUploadIdMarker, out.UploadIDMarker)
		}
		first, err := c.firstUploads(&out)
		out.IsTruncated = len(first) > out.MaxUploads && out.MaxUploads > 0
		for _, u := range first[:min(len(first), out.MaxUploads)] {
			if u.UploadID == "" {
				out.CommonPrefixes = append(out.CommonPrefixes, s3response.CommonPrefix{Prefix: u.Key})
			} else {
				out.Uploads = append(out.Uploads, u)
			}
			if out.IsTruncated {
				out.NextKeyMarker, out.NextUploadIDMarker = u.Key, u.UploadID
			}
		}
		return out, err
	})
}

// firstUploads looks at all uploads, and keeps one more than the page takes, by key. A common
// prefix is an upload without an ID.
func (c *call) firstUploads(page *s3response.ListMultipartUploadsResult) (first []s3response.Upload, _ error) {
	order := func(a, b s3response.Upload) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.UploadID, b.UploadID))
	}
	marker := s3response.Upload{Key: page.KeyMarker, UploadID: cmp.Or(page.UploadIDMarker, beyond)}
	for e, err := range c.user.List(c.Context, c.uploads()) {
		if err != nil && !missing(err) {
			return nil, err
		}
		u := s3response.Upload{
			Key: strings.Clone(attribute(e, dfs.AttrUploadKey)), UploadID: e.Name, Initiated: createdAt(e), StorageClass: types.StorageClassStandard,
			ChecksumAlgorithm: upload{e}.algorithm(), ChecksumType: upload{e}.kind(),
		}
		if u.Key == "" || !strings.HasPrefix(u.Key, page.Prefix) {
			continue
		}
		if common := commonPrefix(u.Key, page.Prefix, page.Delimiter); common != "" {
			u = s3response.Upload{Key: common}
		}
		if at, there := slices.BinarySearchFunc(first, u, order); !there && order(u, marker) > 0 {
			first = slices.Insert(first, at, u)[:min(len(first), page.MaxUploads)+1]
		}
	}
	return first, nil
}
