package s3

import (
	"net/http"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/digest"
)

// The kinds of checksum.
const (
	composite  = "COMPOSITE" // of the checksums of the parts
	fullObject = "FULL_OBJECT"
)

const checksumPrefix = "x-amz-checksum-"

// checksum is what S3 keeps of an object beside the ETag.
type checksum struct {
	algorithm digest.Algorithm
	value     string // base64; a composite one ends in -N
}

func checksumOf(e client.Entry) checksum {
	for name, value := range e.Attributes.All() {
		if rest, ok := strings.CutPrefix(name, attrChecksum); ok {
			if algorithm, ok := digest.Parse(rest); ok {
				return checksum{algorithm, value}
			}
		}
	}
	return checksum{}
}

func (s checksum) attribute() string { return attrChecksum + s.algorithm.Lower() }
func (s checksum) header() string    { return checksumPrefix + s.algorithm.Lower() }
func (s checksum) addTo(m metadata)  { m[s.attribute()] = s.value }

func (s checksum) kind() string {
	switch {
	case s.value == "":
		return ""
	case strings.Contains(s.value, "-"):
		return composite
	}
	return fullObject
}

func (s checksum) mismatch() apiError {
	return problem(http.StatusBadRequest, "BadDigest", "The "+string(s.algorithm)+" you specified did not match the calculated checksum.")
}

func (w *xmlWriter) checksum(s checksum) { w.optional("Checksum"+string(s.algorithm), s.value) }

// tellChecksum puts that of a whole object into the response.
func (c *call) tellChecksum(s checksum) {
	c.set(s.header(), s.value)
	c.set("x-amz-checksum-type", s.kind())
}

var errTwoChecksums = invalidRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")

// algorithmIn reads a header that names an algorithm, or is missing.
func (c *call) algorithmIn(header string) (digest.Algorithm, error) {
	name := c.header.Get(header)
	algorithm, ok := digest.Parse(name)
	if name != "" && !ok {
		return "", invalidRequest("Checksum algorithm provided is unsupported. Please try again with any of the valid types: [CRC32, CRC32C, CRC64NVME, MD5, SHA1, SHA256, SHA512, XXHASH128, XXHASH3, XXHASH64]")
	}
	return algorithm, nil
}

// checksumKind reads x-amz-checksum-type.
func (c *call) checksumKind() (string, error) {
	kind := strings.ToUpper(c.header.Get("X-Amz-Checksum-Type"))
	if kind != "" && kind != composite && kind != fullObject {
		return "", invalidHeader("x-amz-checksum-type")
	}
	return kind, nil
}

// checksumInHeader returns the one that a request gives, without a look at its value.
func (c *call) checksumInHeader() (given checksum, _ error) {
	for name, values := range c.header {
		rest, ok := strings.CutPrefix(name, "X-Amz-Checksum-")
		if !ok || rest == "Type" || rest == "Algorithm" || rest == "Mode" {
			continue
		}
		algorithm, ok := digest.Parse(rest)
		switch {
		case !ok:
			return given, invalidRequest("The algorithm type you specified in x-amz-checksum- header is invalid.")
		case given.algorithm != "" || len(values) > 1:
			return given, errTwoChecksums
		}
		given = checksum{algorithm, values[0]}
	}
	return given, nil
}

// promised returns the checksum of the body that a header gives. One that is announced for the
// trailer has no value yet.
func (c *call) promised() (checksum, error) {
	named, err := c.algorithmIn("X-Amz-Sdk-Checksum-Algorithm")
	if err != nil {
		return checksum{}, err
	}
	given, err := c.checksumInHeader()
	switch trailer := c.header.Get("X-Amz-Trailer"); {
	case err != nil:
		return given, err
	case trailer != "" && given.algorithm != "":
		return given, errTwoChecksums
	case trailer != "":
		name, prefixed := strings.CutPrefix(strings.ToLower(trailer), checksumPrefix)
		if given.algorithm, _ = digest.Parse(name); !prefixed || given.algorithm == "" || !c.payload.chunked() {
			return given, invalidRequest("The value specified in the x-amz-trailer header is not supported")
		}
	case given.algorithm != "" && !given.algorithm.Valid(given.value):
		return given, invalidHeader(given.header())
	}
	switch {
	case named == "" || named == given.algorithm:
		return given, nil
	case given.algorithm == "":
		return given, invalidRequest("x-amz-sdk-checksum-algorithm specified, but no corresponding x-amz-checksum-* or x-amz-trailer headers were found.")
	}
	return given, invalidHeader("x-amz-sdk-checksum-algorithm")
}
