package s3

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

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

// partBytes is about the memory that an open part takes.
const partBytes = 2 << 10

// CompleteMultipartUpload has the object take over the chunks of the parts. One entry of the log
// shows the object and deletes the upload.
func (store) CompleteMultipartUpload(ctx context.Context, q *s3.CompleteMultipartUploadInput) (_ s3response.CompleteMultipartUploadResult, version string, _ error) {
	out, err := in(ctx, *q.Bucket, func(c *call) (out s3response.CompleteMultipartUploadResult, _ error) {
		made, err := c.complete(q)
		if err != nil { // it may be a repetition, also of one that was still under way
			etag, _ := backend.ComputeMultipartETagFromPartETags(q.MultipartUpload.Parts) // "" matches nothing
			if gateway.Status(err) != http.StatusServiceUnavailable {
				made, _ = c.stat(*q.Key, "") // else the first error stands
			}
			if made.Path == "" || attribute(made, attrUpload) != *q.UploadId || gateway.ETag(made) != etag {
				return out, err
			}
		}
		sum := checksumOf(made)
		out = s3response.CompleteMultipartUploadResult{Bucket: q.Bucket, Key: q.Key, ETag: new(gateway.ETag(made)), ChecksumType: some(sum.kind())}
		sum.tell(&out)
		return out, nil
	})
	return out, "", err
}

func (c *call) complete(q *s3.CompleteMultipartUploadInput) (out client.Entry, _ error) {
	u, err := c.upload(*q.Key, *q.UploadId)
	if err != nil {
		return out, err
	}
	if q.ChecksumType != "" && q.ChecksumType != u.kind() {
		return out, s3err.GetChecksumTypeMismatchOnMpErr(cmp.Or(u.kind(), "null"))
	}
	to, err := c.prepare(*q.Key, q.IfMatch, q.IfNoneMatch)
	if err != nil {
		return out, err
	}
	parts, err := c.openParts(u, q.MultipartUpload.Parts)
	if err != nil {
		return out, err
	}
	to.Attributes, err = u.describe(q, parts)
	if err != nil {
		return out, err
	}
	largest := slices.MaxFunc(parts, func(a, b client.Part) int { return cmp.Compare(a.File.Entry().ChunkSize, b.File.Entry().ChunkSize) })
	if err := c.reserve(math.MaxInt64, largest.File.Entry().ChunkSize); err != nil {
		return out, err
	}
	to.Consume, to.Buffers = u.Path, 1
	if _, err := c.user.Compose(c.Context, to.path, parts, to.UploadOptions); err != nil {
		_, ended := c.upload(*q.Key, u.Name)
		return out, cmp.Or(ended, to.verdict(c.denied(err)))
	}
	_ = c.user.Remove(c.Context, c.uploads()) // it stays while it holds others
	return client.Entry{Attributes: to.Attributes}, nil
}

// openParts makes sure that the parts are those that the request names.
func (c *call) openParts(u upload, named []types.CompletedPart) (out []client.Part, _ error) {
	for i, part := range named {
		switch {
		case part.PartNumber == nil || part.ETag == nil:
			return nil, s3err.GetAPIError(s3err.ErrMalformedXML)
		case *part.PartNumber < 1:
			return nil, s3err.GetInvalidArgumentErr(s3err.InvalidArgCompleteMpPartNumber, fmt.Sprint(*part.PartNumber))
		case i > 0 && *part.PartNumber <= *named[i-1].PartNumber:
			return nil, s3err.GetAPIError(s3err.ErrInvalidPartOrder)
		}
	}
	if err := c.Account.Take(c.Context, partBytes*int64(len(named))); err != nil {
		return out, err
	}
	parts := make([]client.Part, len(named))
	c.Defer(func() {
		for _, part := range parts {
			if part.File != nil {
				_ = part.File.Close() // only read from
			}
		}
	})
	return parts, each(len(named), func(i int) error {
		file, err := c.user.Open(c.Context, u.part(*named[i].PartNumber).path)
		if missing(err) {
			return s3err.GetInvalidPartErr(u.Name, *named[i].PartNumber, *named[i].ETag)
		} else if err != nil {
			return err
		}
		if parts[i] = (client.Part{File: file, Length: file.Size()}); i < len(named)-1 && file.Size() < backend.MinPartSize {
			return s3err.GetEntityTooSmallErr(file.Size(), backend.MinPartSize)
		}
		return u.checkPart(file.Entry(), &named[i])
	})
}

func (u upload) checkPart(e client.Entry, named *types.CompletedPart) error {
	given := checksumsIn(named)
	switch {
	case len(given) > 1:
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgChecksumPart, given[1].value)
	case len(given) == 1 && !utils.IsValidChecksum(given[0].value, given[0].algorithm):
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgChecksumPart, given[0].value)
	case !backend.AreEtagsSame(gateway.ETag(e), *named.ETag), len(given) == 1 && given[0] != checksumOf(e):
		return s3err.GetInvalidPartErr(u.Name, *named.PartNumber, *named.ETag)
	case len(given) == 0 && u.kind() == types.ChecksumTypeComposite:
		return problem(http.StatusBadRequest, "InvalidRequest", fmt.Sprintf( // Amazon's words
			"The upload was created using a %s checksum. The complete request must include the checksum for each part. It was missing for part %d in the request.",
			strings.ToLower(string(u.algorithm())), *named.PartNumber))
	}
	return nil
}

// describe returns the attributes of the object, if it is what the request says.
func (u upload) describe(q *s3.CompleteMultipartUploadInput, parts []client.Part) (out client.Attributes, _ error) {
	sizes, total := make([]int64, len(parts)), int64(0)
	for i, part := range parts {
		sizes[i], total = part.Length, total+part.Length
	}
	if q.MpuObjectSize != nil && *q.MpuObjectSize != total {
		return out, s3err.GetIncorrectMpObjectSizeErr(total, *q.MpuObjectSize)
	}
	etag, err := backend.ComputeMultipartETagFromPartETags(q.MultipartUpload.Parts)
	if err != nil {
		return out, err
	}
	sum, err := u.combine(parts)
	if err != nil {
		return out, err
	}
	if given := aws.ToString(*fieldOf(q, sum.algorithm)); given != "" && !strings.HasPrefix(sum.value+"-", given+"-") {
		return out, s3err.GetChecksumBadDigestErr(sum.algorithm)
	}
	m := metadataOf(u.Entry)
	m[attrETag], m[attrUpload], m[attrParts] = strings.Trim(etag, `"`), u.Name, formatSizes(sizes)
	sum.addTo(m)
	return m.pack()
}

// combine returns the checksum of the object. An upload that has named no algorithm gets one
// only if its parts happen to have the same CRC.
func (u upload) combine(parts []client.Part) (out checksum, err error) {
	if out = checksumOf(parts[0].File.Entry()); u.kind() == types.ChecksumTypeComposite {
		all, err := utils.NewCompositeChecksumReader(out.hashType())
		if err != nil {
			return out, err
		}
		for _, part := range parts {
			if err := all.Process(checksumOf(part.File.Entry()).value); err != nil {
				return out, err
			}
		}
		return checksum{out.algorithm, fmt.Sprintf("%s-%d", all.Sum(), len(parts))}, nil
	}
	for _, part := range parts[1:] {
		next := checksumOf(part.File.Entry())
		if next.algorithm != out.algorithm || !utils.IsChecksumComposable(out.algorithm) {
			return checksum{}, nil
		}
		out.value, err = utils.AddCRCChecksum(out.algorithm, out.value, next.value, part.Length)
		if err != nil {
			return out, err
		}
	}
	return out, nil
}
