package s3meta

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"hash"
	"hash/crc32"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/minio/crc64nvme"
	"github.com/zeebo/xxh3"
)

// S3 has ten checksum algorithms, and writes their values in base64. ParseAlgorithm finds one; Concat
// and Composite make the checksum of an object from those of its parts.

// Algorithm is the name of a checksum algorithm, in upper case.
type Algorithm string

// CRC64NVME is the algorithm for an object that comes without a checksum.
const CRC64NVME Algorithm = "CRC64NVME"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var algorithms = map[Algorithm]struct {
	lower      string
	size       int // bytes
	new        func() hash.Hash
	polynomial uint64 // of a CRC, reflected; 0 for other algorithms
}{
	"CRC32":     {"crc32", 4, func() hash.Hash { return crc32.NewIEEE() }, crc32.IEEE},
	"CRC32C":    {"crc32c", 4, func() hash.Hash { return crc32.New(castagnoli) }, crc32.Castagnoli},
	CRC64NVME:   {"crc64nvme", 8, func() hash.Hash { return crc64nvme.New() }, 0x9a6c9329ac4bc9b5},
	"MD5":       {"md5", md5.Size, md5.New, 0},
	"SHA1":      {"sha1", sha1.Size, sha1.New, 0},
	"SHA256":    {"sha256", sha256.Size, sha256.New, 0},
	"SHA512":    {"sha512", sha512.Size, sha512.New, 0},
	"XXHASH64":  {"xxhash64", 8, func() hash.Hash { return xxhash.New() }, 0},
	"XXHASH3":   {"xxhash3", 8, func() hash.Hash { return xxh3.New() }, 0},
	"XXHASH128": {"xxhash128", 16, func() hash.Hash { return wide{xxh3.New()} }, 0},
}

// wide is XXH3 with 128 bits.
type wide struct{ *xxh3.Hasher }

func (wide) Size() int { return 16 }

func (w wide) Sum(b []byte) []byte {
	sum := w.Sum128().Bytes()
	return append(b, sum[:]...)
}

// ParseAlgorithm finds an algorithm by its name in any case.
func ParseAlgorithm(name string) (Algorithm, bool) {
	var upper [16]byte // longer than any name
	if len(name) > len(upper) {
		return "", false
	}
	for i, b := range []byte(name) {
		if upper[i] = b; 'a' <= b && b <= 'z' {
			upper[i] -= 'a' - 'A'
		}
	}
	a, ok := byName[string(upper[:len(name)])]
	return a, ok
}

// byName spares ParseAlgorithm an allocation for each entry of a listing.
var byName = func() map[string]Algorithm {
	names := make(map[string]Algorithm)
	for a := range algorithms {
		names[string(a)] = a
	}
	return names
}()

// Lower returns the name as headers have it.
func (a Algorithm) Lower() string { return algorithms[a].lower }

// New returns a hash. The algorithm must come from ParseAlgorithm.
func (a Algorithm) New() hash.Hash { return algorithms[a].new() }

// IsCRC tells whether Concat works.
func (a Algorithm) IsCRC() bool { return algorithms[a].polynomial != 0 }

// EncodeDigest returns the value of a hash.
func EncodeDigest(h hash.Hash) string { return base64.StdEncoding.EncodeToString(h.Sum(nil)) }

func (a Algorithm) decode(value string) ([]byte, bool) {
	raw, err := base64.StdEncoding.DecodeString(value)
	return raw, err == nil && len(raw) > 0 && len(raw) == algorithms[a].size
}

// Valid tells whether the algorithm can have made a value.
func (a Algorithm) Valid(value string) bool {
	_, ok := a.decode(value)
	return ok
}

// Composite returns the checksum of the checksums of parts, which ends in their number.
func (a Algorithm) Composite(values []string) (string, bool) {
	h := a.New()
	for _, value := range values {
		raw, ok := a.decode(value)
		if !ok {
			return "", false
		}
		h.Write(raw)
	}
	return EncodeDigest(h) + "-" + strconv.Itoa(len(values)), true
}

// Concat returns the CRC of two pieces in a row, from their CRCs and the length of the second.
//
// A CRC is a remainder of polynomials over GF(2). Appending n bytes multiplies the first remainder
// by x^(8n), and the inversions at both ends cancel.
func (a Algorithm) Concat(first, second string, length int64) (string, bool) {
	head, ok := a.decode(first)
	tail, fine := a.decode(second)
	if !ok || !fine || !a.IsCRC() {
		return "", false
	}
	polynomial, one := algorithms[a].polynomial, uint64(1)<<(8*len(head)-1) // reflected: the top bit is x^0
	multiply := func(p, q uint64) (product uint64) {                        // modulo the polynomial
		for bit := one; bit != 0; bit >>= 1 {
			if p&bit != 0 {
				product ^= q
			}
			q = q>>1 ^ (q&1)*polynomial
		}
		return product
	}
	var crc uint64
	for _, b := range head {
		crc = crc<<8 | uint64(b)
	}
	// Multiply by x^(8*length) through repeated squaring. one>>8 is x^8.
	for power := one >> 8; length > 0; length, power = length>>1, multiply(power, power) {
		if length&1 != 0 {
			crc = multiply(crc, power)
		}
	}
	for i := len(tail) - 1; i >= 0; i, crc = i-1, crc>>8 {
		tail[i] ^= byte(crc)
	}
	return base64.StdEncoding.EncodeToString(tail), true
}
