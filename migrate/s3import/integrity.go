package s3import

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// expectation checks content against a digest that the source has announced: pass all bytes to write, then ask met.
type expectation struct {
	name string // of the digest, for an error message
	want []byte

	// A digest covers either the whole content or the digests of the parts. Both are computed if it could be either.
	whole hash.Hash // nil if the digest cannot be of the whole content
	parts *partHash // nil if the digest cannot be of the parts
}

// expectETag returns the expectation for an ETag, which has the form MD5 or, for a multipart object, MD5-COUNT.
// It returns nil if the ETag cannot be checked. partSizes is nil if the parts are not known.
func expectETag(etag string, partSizes []int64) *expectation {
	digits, _, multipart := strings.Cut(etag, "-")
	want, err := hex.DecodeString(digits)
	synthetic := strings.HasPrefix(digits, "0000000000000000") // DFS-Go's own, for a file that did not come through S3
	isMD5 := err == nil && len(want) == md5.Size && !synthetic
	lacksParts := multipart && partSizes == nil
	if !isMD5 || lacksParts {
		return nil
	}
	e := &expectation{name: "the MD5 of its ETag; if no ETag of this store is an MD5, give --opaque-etags", want: want}
	if multipart {
		e.parts = newPartHash(md5.New, partSizes)
	} else {
		e.whole = md5.New()
	}
	return e
}

// expectChecksum is expectETag for an S3 checksum. A composite checksum, which is of the parts' checksums, ends in
// -COUNT. Not every store adds that suffix, so a multipart object's checksum without it may be of either type.
func expectChecksum(sum s3meta.Checksum, multipart bool, partSizes []int64) *expectation {
	text, _, composite := strings.Cut(sum.Value, "-")
	want, err := base64.StdEncoding.DecodeString(text)
	mayBeOfParts := multipart || composite
	lacksParts := mayBeOfParts && partSizes == nil
	if err != nil || len(want) == 0 || lacksParts {
		return nil
	}
	e := &expectation{name: "its " + string(sum.Algorithm) + " checksum", want: want}
	if !composite {
		e.whole = sum.Algorithm.New()
	}
	if partSizes != nil {
		e.parts = newPartHash(sum.Algorithm.New, partSizes)
	}
	return e
}

func (e *expectation) write(p []byte) {
	if e.whole != nil {
		e.whole.Write(p)
	}
	if e.parts != nil {
		e.parts.write(p)
	}
}

func (e *expectation) met() bool {
	if e.whole != nil && slices.Equal(e.whole.Sum(nil), e.want) {
		return true
	}
	return e.parts != nil && slices.Equal(e.parts.all.Sum(nil), e.want)
}

// partHash computes the digest of the digests of an object's parts.
type partHash struct {
	all, current hash.Hash // of the parts' digests, and of the current part
	remaining    []int64   // bytes of the current part, and of those after it
}

func newPartHash(newHash func() hash.Hash, sizes []int64) *partHash {
	h := &partHash{all: newHash(), current: newHash(), remaining: slices.Clone(sizes)}
	h.write(nil) // finishes any empty parts at the start
	return h
}

func (h *partHash) write(p []byte) {
	for len(h.remaining) > 0 {
		n := min(int64(len(p)), h.remaining[0])
		h.current.Write(p[:n])
		p = p[n:]
		h.remaining[0] -= n
		if h.remaining[0] > 0 {
			return
		}
		h.all.Write(h.current.Sum(nil))
		h.current.Reset()
		h.remaining = h.remaining[1:]
	}
}
