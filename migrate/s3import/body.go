package s3import

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

var (
	errVanished = differs("it was deleted meanwhile")
	errChanged  = differs("it was replaced meanwhile; run the command again")
)

// objectError tells the rejections that concern one object from failures of the source.
func objectError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, s3client.ErrChanged) {
		return errChanged
	}
	switch s3client.Code(err) {
	case "NoSuchKey", "NoSuchVersion", "NotFound":
		return errVanished
	case "PreconditionFailed":
		return errChanged
	case "AccessDenied", "Forbidden", "InvalidObjectState", "InvalidRequest", "BadRequest": // also archived, or encrypted with a customer's key
		return dfs.Errorf(dfs.Invalid, "the source refuses to read it: %s", s3client.Reason(err))
	}
	return sourceError("it cannot be read", err)
}

func optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// checksumIn returns the checksum in the headers of a response, if any.
func checksumIn(result middleware.Metadata) s3meta.Checksum {
	header := awsmiddleware.GetRawResponse(result).(*smithyhttp.Response).Header
	for _, name := range slices.Sorted(maps.Keys(header)) {
		suffix, isChecksum := strings.CutPrefix(name, "X-Amz-Checksum-")
		if algorithm, known := s3meta.ParseAlgorithm(suffix); isChecksum && known {
			return s3meta.Checksum{Algorithm: algorithm, Value: header.Get(name)}
		}
	}
	return s3meta.Checksum{}
}

// body reads the content of one version as it is stored: the SDK decodes no Content-Encoding. Read returns io.EOF
// only if the size and all digests were right. There is no Close: the response is released at the end of the
// content, or when the context ends.
type body struct {
	*bucket
	version  s3client.Version
	response *s3.GetObjectOutput
	parts    parts // empty unless it is a multipart object whose parts are known
	checksum s3meta.Checksum
	expected []*expectation // the digests that the content must have; see integrity.go
	offset   int64          // bytes read so far
}

// get downloads a version, and checks that its ETag and size are those of the listing. It does not use If-Match,
// because SeaweedFS applies that to the current version.
func (b *bucket) get(ctx context.Context, v s3client.Version) (*s3.GetObjectOutput, error) {
	request := &s3.GetObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID), ChecksumMode: types.ChecksumModeEnabled}
	hasETag := func(o *s3.GetObjectOutput) bool { return strings.Trim(aws.ToString(o.ETag), `"`) == v.ETag }
	isListed := func(o *s3.GetObjectOutput) bool {
		return hasETag(o) && o.ContentLength != nil && *o.ContentLength == v.Size
	}
	plain, err := s3client.Get(ctx, b.s3, request)
	if err != nil || isListed(plain) {
		return plain, objectError(err)
	}
	// The store may have decompressed it. Bodies are only read from, so closing them cannot fail.
	zipped, err := s3client.Get(s3client.AcceptGzip(ctx), b.s3, request)
	if err == nil && isListed(zipped) {
		_ = plain.Body.Close()
		return zipped, nil
	}
	if err == nil {
		_ = zipped.Body.Close()
	}
	if hasETag(plain) && plain.ContentLength == nil { // as through some proxies; the bytes are counted
		return plain, nil
	}
	_ = plain.Body.Close()
	return nil, cmp.Or(objectError(err), errChanged)
}

func (b *bucket) open(ctx context.Context, v s3client.Version) (*body, error) {
	parts, err := b.readParts(ctx, v)
	if err != nil {
		return nil, err
	}
	response, err := b.get(ctx, v)
	if err != nil {
		return nil, err
	}
	r := &body{bucket: b, version: v, response: response, parts: parts, checksum: checksumIn(response.ResultMetadata)}
	encrypted := response.ServerSideEncryption != "" || response.SSECustomerAlgorithm != nil // then the ETag need not be an MD5
	if e := expectETag(v.ETag, parts.sizes); e != nil && !encrypted && !b.OpaqueETags {
		r.expected = append(r.expected, e)
	}
	if e := expectChecksum(r.checksum, strings.Contains(v.ETag, "-"), parts.sizes); e != nil {
		r.expected = append(r.expected, e)
	}
	return r, nil
}

func (r *body) Read(p []byte) (int, error) {
	n, err := r.response.Body.Read(p)
	r.offset += int64(n)
	r.Progress.Bytes.Add(int64(n))
	for _, e := range r.expected {
		e.write(p[:n])
	}
	if r.offset > r.version.Size || err == io.EOF && r.offset < r.version.Size {
		return 0, errChanged
	}
	if err != io.EOF {
		return n, objectError(err)
	}
	_ = r.response.Body.Close() // only read from
	for _, e := range r.expected {
		if !e.met() {
			return 0, dfs.Errorf(dfs.Corrupt, "the content that the source sent does not have %s", e.name)
		}
	}
	return n, io.EOF
}
