package s3import

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

const partsAtOnce = 8 // requests for parts that run at once

// parts describes the parts of a multipart object.
type parts struct {
	sizes     []int64
	checksums []string
}

type part struct {
	size     int64
	checksum string
}

// readParts asks the source for the size and checksum of each part of a multipart object. The result is empty if the
// source does not tell them, and the copy then reads as one part.
func (b *bucket) readParts(ctx context.Context, v s3client.Version) (found parts, _ error) {
	_, suffix, _ := strings.Cut(v.ETag, "-") // a multipart ETag ends in "-COUNT"
	count, err := strconv.Atoi(suffix)
	if err != nil || count < 1 || count > s3meta.MaxParts {
		return parts{}, nil
	}
	numbers := make([]int32, count)
	for i := range numbers {
		numbers[i] = int32(i + 1)
	}
	remaining := v.Size
	read := func(number int32) (part, error) { return b.readPart(ctx, v, number, count) }
	for p, err := range archive.Ahead(partsAtOnce, numbers, read) {
		switch s3client.Status(err) {
		case http.StatusNotImplemented, http.StatusBadRequest, http.StatusRequestedRangeNotSatisfiable:
			return parts{}, nil // the store does not serve single parts
		}
		if err != nil {
			return parts{}, objectError(err)
		}
		if p.size < 0 || p.size > remaining { // an impossible size
			return parts{}, nil
		}
		found.sizes = append(found.sizes, p.size)
		found.checksums = append(found.checksums, p.checksum)
		remaining -= p.size
	}
	if remaining > 0 { // the sizes do not add up
		return parts{}, nil
	}
	return found, nil
}

// readPart asks the source for the size and checksum of one of a version's count parts.
func (b *bucket) readPart(ctx context.Context, v s3client.Version, number int32, count int) (part, error) {
	head, err := b.s3.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID), PartNumber: &number, ChecksumMode: types.ChecksumModeEnabled})
	if err != nil {
		return part{}, err
	}
	p := part{aws.ToInt64(head.ContentLength), checksumIn(head.ResultMetadata).Value}
	if p.size < v.Size || count == 1 {
		return p, nil
	}
	// HEAD has given the size of the whole object, as SeaweedFS does. It tells the size of a part only in a GET.
	response, err := b.s3.GetObject(ctx, &s3.GetObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID), PartNumber: &number})
	if err != nil {
		return part{}, err
	}
	p.size = aws.ToInt64(response.ContentLength)
	return p, response.Body.Close()
}

// confirmETag replaces v.ETag with the ETag from a HEAD request, if the listing of versions may have made it up.
// SeaweedFS lists a wrong ETag for an object of several chunks that is older than the versioning of its bucket.
func (b *bucket) confirmETag(ctx context.Context, v *s3client.Version) error {
	doubtful := v.ETag == "" || strings.Contains(v.ETag, "-")
	predatesVersioning := v.ID == "null"
	if !predatesVersioning || v.DeleteMarker || !doubtful {
		return nil
	}
	head, err := b.s3.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: &v.ID})
	if err != nil {
		return objectError(err)
	}
	v.ETag = strings.Trim(aws.ToString(head.ETag), `"`)
	return nil
}
