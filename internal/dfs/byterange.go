package dfs

import (
	"math"
	"strconv"
	"strings"
)

// ByteRange is one range of an HTTP Range header. An end that is left out is -1. Without First,
// Last is a number of bytes at the end.
type ByteRange struct{ First, Last int64 }

// ParseByteRange reads "bytes=FIRST-LAST". A number that is too large stands for any position
// beyond the end. Several ranges, other units and spaces are not ok.
func ParseByteRange(header string) (r ByteRange, ok bool) {
	text, inBytes := strings.CutPrefix(header, "bytes=")
	from, to, hasDash := strings.Cut(text, "-")
	if !inBytes || !hasDash || from+to == "" || strings.Trim(from+to, "0123456789") != "" {
		return r, false
	}
	r = ByteRange{position(from), position(to)}
	return r, r.Last < 0 || r.First <= r.Last
}

func position(digits string) int64 {
	if digits == "" {
		return -1
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil { // of digits, only too many are wrong
		return math.MaxInt64
	}
	return n
}

// Within returns what the range selects of so many bytes. A length of 0 means that it selects nothing.
func (r ByteRange) Within(size int64) (offset, length int64) {
	switch {
	case r.First < 0:
		length = min(r.Last, size)
		return size - length, length
	case r.First >= size:
		return 0, 0
	case r.Last < 0 || r.Last >= size:
		return r.First, size - r.First
	}
	return r.First, r.Last - r.First + 1
}
