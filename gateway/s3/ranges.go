package s3

import (
	"net/http"
	"strconv"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// span is the bytes of an object that a request asks for.
type span struct {
	offset, length int64
	partial        bool
	parts          int // how many the object has; set only when a part was asked for
}

func (s span) status() int {
	if s.partial {
		return http.StatusPartialContent
	}
	return http.StatusOK
}

// parseRange ignores a header that it cannot read, or that has several ranges, as S3 does.
func parseRange(text string, size int64) (span, error) {
	if text == "" {
		return span{length: size}, nil
	}
	wanted, ok := dfs.ParseByteRange(text)
	offset, length := wanted.Within(size)
	switch {
	case !ok, wanted.First < 0 && wanted.Last > 0 && size == 0:
		return span{length: size}, nil
	case length == 0:
		return span{}, s3err.New(http.StatusRequestedRangeNotSatisfiable, "InvalidRange", "The requested range is not satisfiable").
			With("RangeRequested", text).With("ActualObjectSize", size).WithHeader("Content-Range", "bytes */"+strconv.FormatInt(size, 10))
	}
	return span{offset: offset, length: length, partial: true}, nil
}

// parseCopyRange reads x-amz-copy-source-range, which must lie within the source.
func parseCopyRange(text string, size int64) (span, error) {
	if text == "" {
		return span{length: size}, nil
	}
	wanted, ok := dfs.ParseByteRange(text)
	switch {
	case !ok || wanted.First < 0:
		return span{}, s3err.InvalidArgument("The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the zero-based offsets of the first and last bytes to copy", "x-amz-copy-source-range", text)
	case wanted.First >= size || wanted.Last >= size:
		return span{}, s3err.InvalidArgument("Range specified is not valid for source object of size: "+strconv.FormatInt(size, 10), "x-amz-copy-source-range", text)
	}
	offset, length := wanted.Within(size)
	return span{offset: offset, length: length}, nil
}

// spanOfPart returns the bytes of a part, numbered from 1. An object that was not uploaded in parts counts as one
// part.
func spanOfPart(e client.Entry, part int) (out span, _ error) {
	sizes := s3meta.PartSizes(e.Attributes, e.Size)
	if out.parts = len(sizes); sizes == nil {
		sizes = []int64{e.Size}
	}
	if part > len(sizes) {
		return out, s3err.New(http.StatusRequestedRangeNotSatisfiable, "InvalidPartNumber", "The requested partnumber is not satisfiable.").
			With("PartNumberRequested", part).With("ActualPartCount", len(sizes))
	}
	for _, size := range sizes[:part] {
		out.offset, out.length, out.partial = out.offset+out.length, size, size > 0
	}
	return out, nil
}
