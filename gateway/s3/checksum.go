package s3

import (
	"net/http"
	"strings"

	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/internal/s3meta/digest"
)

const checksumPrefix = "x-amz-checksum-"

func badChecksum(s s3meta.Checksum) apiError {
	return problem(http.StatusBadRequest, "BadDigest", "The "+string(s.Algorithm)+" you specified did not match the calculated checksum.")
}

func (w *xmlWriter) checksum(s s3meta.Checksum) { w.optional("Checksum"+string(s.Algorithm), s.Value) }

// tellChecksum puts that of a whole object into the response.
func (c *call) tellChecksum(s s3meta.Checksum) {
	c.set(s.Header(), s.Value)
	c.set("x-amz-checksum-type", s.Type())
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
	if kind != "" && kind != s3meta.Composite && kind != s3meta.FullObject {
		return "", invalidHeader("x-amz-checksum-type")
	}
	return kind, nil
}

// checksumInHeader returns the one that a request gives, without a look at its value.
func (c *call) checksumInHeader() (given s3meta.Checksum, _ error) {
	for name, values := range c.header {
		rest, ok := strings.CutPrefix(name, "X-Amz-Checksum-")
		if !ok || rest == "Type" || rest == "Algorithm" || rest == "Mode" {
			continue
		}
		algorithm, ok := digest.Parse(rest)
		switch {
		case !ok:
			return given, invalidRequest("The algorithm type you specified in x-amz-checksum- header is invalid.")
		case given.Algorithm != "" || len(values) > 1:
			return given, errTwoChecksums
		}
		given = s3meta.Checksum{Algorithm: algorithm, Value: values[0]}
	}
	return given, nil
}

// promised returns the checksum of the body that a header gives. One that is announced for the
// trailer has no value yet.
func (c *call) promised() (s3meta.Checksum, error) {
	named, err := c.algorithmIn("X-Amz-Sdk-Checksum-Algorithm")
	if err != nil {
		return s3meta.Checksum{}, err
	}
	given, err := c.checksumInHeader()
	switch trailer := c.header.Get("X-Amz-Trailer"); {
	case err != nil:
		return given, err
	case trailer != "" && given.Algorithm != "":
		return given, errTwoChecksums
	case trailer != "":
		name, prefixed := strings.CutPrefix(strings.ToLower(trailer), checksumPrefix)
		if given.Algorithm, _ = digest.Parse(name); !prefixed || given.Algorithm == "" || !c.payload.chunked() {
			return given, invalidRequest("The value specified in the x-amz-trailer header is not supported")
		}
	case given.Algorithm != "" && !given.Algorithm.Valid(given.Value):
		return given, invalidHeader(given.Header())
	}
	switch {
	case named == "" || named == given.Algorithm:
		return given, nil
	case given.Algorithm == "":
		return given, invalidRequest("x-amz-sdk-checksum-algorithm specified, but no corresponding x-amz-checksum-* or x-amz-trailer headers were found.")
	}
	return given, invalidHeader("x-amz-sdk-checksum-algorithm")
}
