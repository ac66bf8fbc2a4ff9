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
	digits := from + to
	onlyDigits := digits != "" && strings.Trim(digits, "0123456789") == ""
	if !inBytes || !hasDash || !onlyDigits {
		return r, false
	}
	r = ByteRange{position(from), position(to)}
	return r, r.Last < 0 || r.First <= r.Last
}

// position parses one end of a range, and returns -1 if the end is left out.
func position(digits string) int64 {
	if digits == "" {
		return -1
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil { // the text has only digits, so the number is too large
		return math.MaxInt64
	}
	return n
}

// Within returns the part of a file of the given size that the range selects. A length of 0 means none.
func (r ByteRange) Within(size int64) (offset, length int64) {
	switch {
	case r.First < 0: // the last r.Last bytes
		length = min(r.Last, size)
		return size - length, length
	case r.First >= size:
		return 0, 0
	case r.Last < 0 || r.Last >= size:
		return r.First, size - r.First
	}
	return r.First, r.Last - r.First + 1
}
