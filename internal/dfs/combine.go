package dfs

import (
	"hash/crc32"
	"math/bits"
)

// Polynomials over GF(2), modulo that of CRC-32C, as the checksum itself has
// them: the highest bit is the coefficient of x^0.
const (
	one         = 1 << 31
	xToTheEight = one >> 8 // what one more byte multiplies by
)

// Combine returns the checksum of two parts put together from the checksum of
// each, a and b, and the length of the second part in bytes. A second part of
// no bytes changes nothing, nor does a negative length.
//
// Bytes that follow a part multiply its polynomial by x^8 each; the method is
// that of crc32_combine in zlib (Mark Adler).
func Combine(a, b Checksum, lengthB int64) Checksum {
	if lengthB <= 0 {
		return a
	}
	shifted := uint32(a)
	for n := uint64(lengthB); n > 0; n &= n - 1 {
		shifted = multiply(shifts[bits.TrailingZeros64(n)], shifted)
	}
	return Checksum(shifted) ^ b
}

// shifts has at index k what 2^k more bytes multiply by. It never changes.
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
		carry := b & 1
		b >>= 1
		if carry == 1 {
			b ^= crc32.Castagnoli
		}
	}
	return product
}
