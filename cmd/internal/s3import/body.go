package s3import

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
)

const maxResumes = 4 // in a row that bring no byte

var (
	errVanished = differs("it was deleted meanwhile")
	errChanged  = differs("it was replaced meanwhile; run the command again")
)

// objectError tells the refusals that concern one object from failures of the source.
func objectError(err error) error {
	if err == nil {
		return nil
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

func ifMatch(v s3client.Version) *string {
	if v.ETag == "" {
		return nil
	}
	return new(`"` + v.ETag + `"`)
}

// body is the content of one version, as it is stored: the SDK decodes no Content-Encoding. It
// resumes a transfer that breaks off, and reaches its end only if all of it was right. It is
// released by its end, or by that of its context.
type body struct {
	*bucket
	ctx      context.Context
	version  s3client.Version
	response *s3.GetObjectOutput // the first
	stream   io.ReadCloser
	offset   int64
	md5      hash.Hash // nil unless the ETag is one
}

func (b *bucket) open(ctx context.Context, v s3client.Version) (r *body, err error) {
	r = &body{bucket: b, ctx: ctx, version: v}
	if r.response, err = r.get(); err != nil {
		return nil, err
	}
	encrypted := r.response.ServerSideEncryption != "" || r.response.SSECustomerAlgorithm != nil
	if sum, err := hex.DecodeString(v.ETag); err == nil && len(sum) == md5.Size && !encrypted {
		r.md5 = md5.New()
	}
	return r, nil
}

func (r *body) get() (*s3.GetObjectOutput, error) {
	v := r.version
	request := &s3.GetObjectInput{Bucket: &r.name, Key: &v.Key, VersionId: optional(v.ID), IfMatch: ifMatch(v)}
	if r.offset > 0 {
		request.Range = new(fmt.Sprintf("bytes=%d-", r.offset))
	}
	response, err := r.s3.GetObject(r.ctx, request)
	if err != nil {
		return nil, objectError(err)
	}
	r.stream = response.Body
	if etag := strings.Trim(aws.ToString(response.ETag), `"`); etag != v.ETag || response.ContentLength != nil && *response.ContentLength != v.Size-r.offset {
		return nil, errChanged // from a store that ignores the condition or the range
	}
	return response, nil
}

func (r *body) Read(p []byte) (n int, err error) {
	for resumes := 0; ; resumes++ {
		n, err = r.stream.Read(p)
		if r.offset += int64(n); r.md5 != nil {
			r.md5.Write(p[:n])
		}
		r.Progress.Bytes.Add(int64(n))
		if r.offset > r.version.Size {
			return 0, errChanged
		}
		if err == nil || n > 0 { // a failure comes again with the next call
			return n, nil
		}
		_ = r.stream.Close() // only read from
		switch {
		case r.offset == r.version.Size && r.md5 != nil && !strings.EqualFold(hex.EncodeToString(r.md5.Sum(nil)), r.version.ETag):
			return 0, dfs.Errorf(dfs.Corrupt, "the content that the source sent does not have the MD5 of its ETag")
		case r.offset == r.version.Size:
			return 0, io.EOF
		case resumes == maxResumes:
			return 0, sourceError("it cannot be read to its end", err)
		}
		if _, err := r.get(); err != nil {
			return 0, err
		}
	}
}
