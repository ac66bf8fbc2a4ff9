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
	"XXHASH128": {"xxhash128", 16, func() hash.Hash { return xxh3Wide{xxh3.New()} }, 0},
}

// xxh3Wide is XXH3 with 128 bits.
type xxh3Wide struct{ *xxh3.Hasher }

func (xxh3Wide) Size() int { return 16 }

func (w xxh3Wide) Sum(b []byte) []byte {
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
		if 'a' <= b && b <= 'z' {
			b -= 'a' - 'A'
		}
		upper[i] = b
	}
	a, ok := byName[string(upper[:len(name)])]
	return a, ok
}

// byName maps each name to itself. ParseAlgorithm runs for each entry of a listing, and returns the string from this
// map so that it need not allocate one.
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

// IsCRC tells whether the algorithm is a CRC, which Concat requires.
func (a Algorithm) IsCRC() bool { return algorithms[a].polynomial != 0 }

// EncodeDigest returns the sum of a hash in base64.
func EncodeDigest(h hash.Hash) string { return base64.StdEncoding.EncodeToString(h.Sum(nil)) }

func (a Algorithm) decode(value string) ([]byte, bool) {
	raw, err := base64.StdEncoding.DecodeString(value)
	return raw, err == nil && len(raw) > 0 && len(raw) == algorithms[a].size
}

// Valid tells whether value is base64 for a digest of the algorithm's size.
func (a Algorithm) Valid(value string) bool {
	_, ok := a.decode(value)
	return ok
}

// Composite returns the checksum of the parts' checksums, followed by "-N" for N parts. It returns false if a value
// is not Valid.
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

// Concat returns the CRC of two pieces in a row, from their CRCs and the length of the second. It returns false if
// the algorithm is no CRC, or a value is not Valid.
//
// As in zlib's crc32_combine, the result is the first CRC, shifted over the bytes of the second piece, XOR the second
// CRC. The inversions with which a CRC begins and ends cancel out.
func (a Algorithm) Concat(first, second string, length int64) (string, bool) {
	head, headOK := a.decode(first)
	tail, tailOK := a.decode(second)
	if !headOK || !tailOK || !a.IsCRC() {
		return "", false
	}
	var crc uint64
	for _, b := range head { // big-endian, of 4 or 8 bytes
		crc = crc<<8 | uint64(b)
	}
	crc = a.shift(crc, length)
	for i := len(tail) - 1; i >= 0; i-- { // XOR crc into tail, which becomes the result
		tail[i] ^= byte(crc)
		crc >>= 8
	}
	return base64.StdEncoding.EncodeToString(tail), true
}

// shift returns what a CRC's remainder becomes when length zero bytes are appended: the remainder times x^(8*length),
// modulo the CRC's polynomial over GF(2). Polynomials are reflected: the top bit stands for x^0, and a shift to the
// right multiplies by x.
func (a Algorithm) shift(crc uint64, length int64) uint64 {
	polynomial := algorithms[a].polynomial
	topBit := uint64(1) << (8*algorithms[a].size - 1)
	multiply := func(p, q uint64) (product uint64) {
		for bit := topBit; bit != 0; bit >>= 1 {
			if p&bit != 0 {
				product ^= q
			}
			q = q>>1 ^ (q&1)*polynomial // q times x, modulo the polynomial
		}
		return product
	}
	power := topBit >> 8 // x^8, squared for each bit of length
	for ; length > 0; length >>= 1 {
		if length&1 != 0 {
			crc = multiply(crc, power)
		}
		power = multiply(power, power)
	}
	return crc
}
