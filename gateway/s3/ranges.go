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
	partial        bool // the response has the status 206 and a Content-Range
	parts          int  // how many the object has; set only when a part was asked for
}

func (s span) status() int {
	if s.partial {
		return http.StatusPartialContent
	}
	return http.StatusOK
}

// parseRange returns the bytes that a Range header asks for. As S3 does, it returns the whole object for a header
// that it cannot read, or that has several ranges.
func parseRange(text string, size int64) (span, error) {
	if text == "" {
		return span{length: size}, nil
	}
	wanted, ok := dfs.ParseByteRange(text)
	offset, length := wanted.Within(size)
	isSuffix := wanted.First < 0 && wanted.Last > 0 // "bytes=-N", the last N bytes
	switch {
	case !ok, isSuffix && size == 0:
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
	out.parts = len(sizes)
	if sizes == nil {
		sizes = []int64{e.Size}
	}
	if part > len(sizes) {
		return out, s3err.New(http.StatusRequestedRangeNotSatisfiable, "InvalidPartNumber", "The requested partnumber is not satisfiable.").
			With("PartNumberRequested", part).With("ActualPartCount", len(sizes))
	}
	for _, size := range sizes[:part-1] {
		out.offset += size
	}
	out.length = sizes[part-1]
	out.partial = out.length > 0 // a Content-Range cannot name an empty range
	return out, nil
}
