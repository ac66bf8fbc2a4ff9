package s3

import (
	"net/http"
	"strings"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const checksumPrefix = "x-amz-checksum-"

// checksumMD5 is the algorithm whose checksum Amazon's JavaScript SDK sends as Content-MD5.
const checksumMD5 s3meta.Algorithm = "MD5"

func badChecksum(s s3meta.Checksum) s3err.Error {
	return s3err.New(http.StatusBadRequest, "BadDigest", "The "+string(s.Algorithm)+" you specified did not match the calculated checksum.")
}

// tellChecksum puts the checksum of a whole object into the response.
func (out *response) tellChecksum(s s3meta.Checksum) {
	out.set(s.Header(), s.Value)
	out.set("x-amz-checksum-type", s.Type())
}

var errTwoChecksums = s3err.InvalidRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")

// algorithmIn returns the checksum algorithm that a header names, or "" if the header is missing.
func algorithmIn(h http.Header, header string) (s3meta.Algorithm, error) {
	name := h.Get(header)
	algorithm, ok := s3meta.ParseAlgorithm(name)
	if name != "" && !ok {
		return "", s3err.InvalidRequest("Checksum algorithm provided is unsupported. Please try again with any of the valid types: [CRC32, CRC32C, CRC64NVME, MD5, SHA1, SHA256, SHA512, XXHASH128, XXHASH3, XXHASH64]")
	}
	return algorithm, nil
}

// checksumKind returns x-amz-checksum-type: s3meta.Composite, s3meta.FullObject, or "" if the header is missing.
func checksumKind(h http.Header) (string, error) {
	kind := strings.ToUpper(h.Get("X-Amz-Checksum-Type"))
	if kind != "" && kind != s3meta.Composite && kind != s3meta.FullObject {
		return "", s3err.InvalidHeader("x-amz-checksum-type")
	}
	return kind, nil
}

// checksumInHeader returns the checksum in a request's x-amz-checksum-ALGORITHM header, without validating its
// value. It returns the zero Checksum if there is no such header.
func checksumInHeader(h http.Header) (given s3meta.Checksum, _ error) {
	for name, values := range h {
		rest, ok := strings.CutPrefix(name, "X-Amz-Checksum-")
		if !ok || rest == "Type" || rest == "Algorithm" || rest == "Mode" {
			continue
		}
		algorithm, ok := s3meta.ParseAlgorithm(rest)
		switch {
		case !ok:
			return given, s3err.InvalidRequest("The algorithm type you specified in x-amz-checksum- header is invalid.")
		case given.Algorithm != "" || len(values) > 1:
			return given, errTwoChecksums
		}
		given = s3meta.Checksum{Algorithm: algorithm, Value: values[0]}
	}
	return given, nil
}

// promisedChecksum returns the checksum that the headers promise for the body, or the zero Checksum. If the checksum
// is announced for the trailer, the result has an algorithm but no value yet.
func (c *request) promisedChecksum() (s3meta.Checksum, error) {
	sdkAlgorithm, err := algorithmIn(c.header, "X-Amz-Sdk-Checksum-Algorithm")
	if err != nil {
		return s3meta.Checksum{}, err
	}
	given, err := checksumInHeader(c.header)
	if err != nil {
		return given, err
	}
	switch trailer := c.header.Get("X-Amz-Trailer"); {
	case trailer != "" && given.Algorithm != "":
		return given, errTwoChecksums
	case strings.EqualFold(trailer, "Content-MD5") && c.signed.Payload.Chunked():
		given.Algorithm = checksumMD5
	case trailer != "": // it must name a known checksum, of a chunked body
		name, prefixed := strings.CutPrefix(strings.ToLower(trailer), checksumPrefix)
		given.Algorithm, _ = s3meta.ParseAlgorithm(name)
		known := prefixed && given.Algorithm != ""
		if !known || !c.signed.Payload.Chunked() {
			return given, s3err.InvalidRequest("The value specified in the x-amz-trailer header is not supported")
		}
	case given.Algorithm != "" && !given.Algorithm.Valid(given.Value):
		return given, badChecksum(given)
	case given.Algorithm == "" && sdkAlgorithm == checksumMD5 && c.header.Get("Content-Md5") != "":
		given = s3meta.Checksum{Algorithm: checksumMD5, Value: c.header.Get("Content-Md5")}
	}
	switch {
	case sdkAlgorithm == "" || sdkAlgorithm == given.Algorithm: // the SDK's header, if any, agrees
		return given, nil
	case given.Algorithm == "":
		return given, s3err.InvalidRequest("x-amz-sdk-checksum-algorithm specified, but no corresponding x-amz-checksum-* or x-amz-trailer headers were found.")
	}
	return given, s3err.InvalidHeader("x-amz-sdk-checksum-algorithm")
}
