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

// objectError converts the error of a request for one object. A rejection that concerns only that object becomes
// errChanged, errVanished or dfs.Invalid. Any other error becomes a sourceError, and nil stays nil.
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
	case "AccessDenied", "Forbidden", "InvalidObjectState", "InvalidRequest", "BadRequest":
		// The object is forbidden, archived, or encrypted with a customer's key.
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

// get begins to download a version, and checks that its ETag and size are those of the listing. It does not use
// If-Match, because SeaweedFS applies that to the current version. The caller reads the body of the response.
func (b *bucket) get(ctx context.Context, v s3client.Version) (*s3.GetObjectOutput, error) {
	request := &s3.GetObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: optional(v.ID), ChecksumMode: types.ChecksumModeEnabled}
	hasETag := func(o *s3.GetObjectOutput) bool { return strings.Trim(aws.ToString(o.ETag), `"`) == v.ETag }
	matchesListing := func(o *s3.GetObjectOutput) bool {
		return hasETag(o) && o.ContentLength != nil && *o.ContentLength == v.Size
	}
	plain, err := s3client.Get(ctx, b.s3, request)
	if err != nil || matchesListing(plain) {
		return plain, objectError(err)
	}
	// Some stores decompress an object that is stored with gzip, unless the request accepts gzip. So ask again.
	// The errors of Close are dropped, because the bodies are only read from.
	zipped, zippedErr := s3client.Get(s3client.AcceptGzip(ctx), b.s3, request)
	if zippedErr == nil {
		if matchesListing(zipped) {
			_ = plain.Body.Close()
			return zipped, nil
		}
		_ = zipped.Body.Close()
	}
	// Some proxies send no Content-Length. The first response then serves, since body.Read checks the size.
	if hasETag(plain) && plain.ContentLength == nil {
		return plain, nil
	}
	_ = plain.Body.Close()
	return nil, cmp.Or(objectError(zippedErr), errChanged)
}

// open begins to download a version, and sets up the checks of its ETag and its checksum, where those are possible.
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
	encrypted := response.ServerSideEncryption != "" || response.SSECustomerAlgorithm != nil
	etagIsMD5 := !encrypted && !b.OpaqueETags
	if e := expectETag(v.ETag, parts.sizes); e != nil && etagIsMD5 {
		r.expected = append(r.expected, e)
	}
	multipart := strings.Contains(v.ETag, "-")
	if e := expectChecksum(r.checksum, multipart, parts.sizes); e != nil {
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
	tooLong := r.offset > r.version.Size
	tooShort := err == io.EOF && r.offset < r.version.Size
	if tooLong || tooShort {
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
