package s3

import (
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// span is the bytes of an object that a request asks for.
type span struct {
	offset, length int64
	partial        bool
	parts          int // of the object, when one was asked for
}

func (s span) status() int {
	if s.partial {
		return http.StatusPartialContent
	}
	return http.StatusOK
}

// splitRange reads "bytes=FIRST-LAST". An end that is left out is -1.
func splitRange(text string) (first, last int64, ok bool) {
	position := func(digits string) (int64, bool) {
		n, err := strconv.ParseUint(digits, 10, 63)
		if errors.Is(err, strconv.ErrRange) {
			return math.MaxInt64, strings.Trim(digits, "0123456789") == ""
		}
		if digits == "" {
			return -1, true
		}
		return int64(n), err == nil
	}
	text, inBytes := strings.CutPrefix(text, "bytes=")
	from, to, dash := strings.Cut(text, "-")
	first, good := position(from)
	last, fine := position(to)
	return first, last, inBytes && dash && good && fine && (first >= 0 || last >= 0) && (last < 0 || first <= last)
}

// parseRange ignores a header that it cannot read, or that has several ranges, as S3 does.
func parseRange(text string, size int64) (span, error) {
	if text == "" {
		return span{length: size}, nil
	}
	first, last, ok := splitRange(text)
	switch {
	case !ok, first < 0 && last > 0 && size == 0:
		return span{length: size}, nil
	case first >= size, first < 0 && last == 0:
		return span{}, s3err.New(http.StatusRequestedRangeNotSatisfiable, "InvalidRange", "The requested range is not satisfiable").
			With("RangeRequested", text).With("ActualObjectSize", size).WithHeader("Content-Range", "bytes */"+strconv.FormatInt(size, 10))
	case first < 0:
		first, last = max(size-last, 0), size-1
	case last < 0 || last >= size:
		last = size - 1
	}
	return span{offset: first, length: last - first + 1, partial: true}, nil
}

// parseCopyRange reads x-amz-copy-source-range, which must lie within the source.
func parseCopyRange(text string, size int64) (span, error) {
	if text == "" {
		return span{length: size}, nil
	}
	first, last, ok := splitRange(text)
	switch {
	case !ok || first < 0:
		return span{}, s3err.InvalidArgument("The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the zero-based offsets of the first and last bytes to copy", "x-amz-copy-source-range", text)
	case first >= size || last >= size:
		return span{}, s3err.InvalidArgument("Range specified is not valid for source object of size: "+strconv.FormatInt(size, 10), "x-amz-copy-source-range", text)
	case last < 0:
		last = size - 1
	}
	return span{offset: first, length: last - first + 1}, nil
}

// spanOfPart takes an object that was not uploaded in parts for one part.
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
