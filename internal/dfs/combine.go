package dfs

import (
	"hash/crc32"
	"math/bits"
)

// A uint32 in this file is a polynomial over GF(2), modulo the polynomial of CRC-32C. As in the checksum itself, the
// highest bit is the coefficient of x^0, so a shift to the right multiplies by x.
const (
	one         = 1 << 31
	xToTheEight = one >> 8 // what one more byte multiplies by
)

// Combine returns the checksum of the concatenation of two parts, given their checksums a and b and the length of the
// second part in bytes. If that length is 0 or negative, it returns a.
//
// Each byte that follows a part multiplies the part's polynomial by x^8, so the result is a*x^(8*lengthB) + b. The
// method is that of crc32_combine in zlib (Mark Adler).
func Combine(a, b Checksum, lengthB int64) Checksum {
	if lengthB <= 0 {
		return a
	}
	shifted := uint32(a)
	for n := uint64(lengthB); n > 0; n &= n - 1 { // for each bit that is set in the length
		shifted = multiply(shifts[bits.TrailingZeros64(n)], shifted)
	}
	return Checksum(shifted) ^ b
}

// shifts has at index k the factor for 2^k appended bytes: x^(8*2^k). It never changes.
var shifts = func() (table [63]uint32) {
	table[0] = xToTheEight
	for k := 1; k < len(table); k++ {
		table[k] = multiply(table[k-1], table[k-1])
	}
	return table
}()

// multiply returns a times b modulo the polynomial of CRC-32C.
func multiply(a, b uint32) uint32 {
	var product uint32
	for ; a != 0; a <<= 1 {
		if a&one != 0 {
			product ^= b
		}
		// Multiply b by x, and reduce it if it overflows.
		carry := b & 1
		b >>= 1
		if carry == 1 {
			b ^= crc32.Castagnoli
		}
	}
	return product
}
