package s3

import (
	"cmp"
	"crypto/md5"
	"encoding/hex"
	"hash"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// defaultAlgorithm is Amazon's, for an object that comes without a checksum.
const defaultAlgorithm = types.ChecksumAlgorithmCrc64nvme

var algorithms = defaultAlgorithm.Values()

// checksum is what S3 keeps of an object beside the ETag.
type checksum struct {
	algorithm types.ChecksumAlgorithm
	value     string // base64; that of the checksums of N parts ends in -N
}

func checksumOf(e client.Entry) checksum {
	for name, value := range e.Attributes.All() {
		if rest, ok := strings.CutPrefix(name, attrChecksum); ok {
			if algorithm := types.ChecksumAlgorithm(strings.ToUpper(rest)); slices.Contains(algorithms, algorithm) {
				return checksum{algorithm, value}
			}
		}
	}
	return checksum{}
}

func (s checksum) hashType() utils.HashType {
	return utils.HashType(strings.ToLower(string(s.algorithm)))
}

func (s checksum) addTo(m metadata) { m[attrChecksum+string(s.hashType())] = s.value }

func (s checksum) kind() types.ChecksumType {
	switch {
	case s.value == "":
		return ""
	case strings.Contains(s.value, "-"):
		return types.ChecksumTypeComposite
	}
	return types.ChecksumTypeFullObject
}

// fieldOf finds ChecksumCRC32 or one of its nine siblings, which a dozen of the library's structs have.
func fieldOf(message any, algorithm types.ChecksumAlgorithm) **string {
	if field := reflect.ValueOf(message).Elem().FieldByName("Checksum" + string(algorithm)); algorithm != "" && field.IsValid() {
		return field.Addr().Interface().(**string)
	}
	return new(*string)
}

func (s checksum) tell(message any) { *fieldOf(message, s.algorithm) = some(s.value) }

// checksumsIn returns those that a request gives.
func checksumsIn(message any) (given []checksum) {
	for _, algorithm := range algorithms {
		if value := aws.ToString(*fieldOf(message, algorithm)); value != "" {
			given = append(given, checksum{algorithm, value})
		}
	}
	return given
}

// promised returns the checksum that a request gives in a header, or announces for the trailer.
func (c *call) promised(message any, algorithm types.ChecksumAlgorithm) checksum {
	trailer := strings.TrimPrefix(strings.ToUpper(c.Request.Header.Get("X-Amz-Trailer")), "X-AMZ-CHECKSUM-")
	return cmp.Or(append(checksumsIn(message), checksum{algorithm: cmp.Or(types.ChecksumAlgorithm(trailer), algorithm)})...)
}

// content reads the bytes of an object. It ends with io.EOF only when they are as many as was
// said, and have their checksum: the library takes a body that is cut off for a whole one.
type content struct {
	source   io.Reader
	sums     *utils.HashReader // of source
	left     int64
	md5      hash.Hash
	checksum checksum
}

func newContent(r io.Reader, size int64, promised checksum) (*content, error) {
	promised.algorithm = cmp.Or(promised.algorithm, defaultAlgorithm)
	sums, err := utils.NewHashReader(r, "", promised.hashType())
	if err != nil {
		return nil, s3err.GetAPIError(s3err.ErrInvalidChecksumAlgorithm)
	}
	return &content{source: r, sums: sums, left: size, md5: md5.New(), checksum: promised}, nil
}

func (c *content) Read(p []byte) (n int, err error) {
	defer func() { // the library's readers run on a goroutine of the upload, which no server guards
		if reason := recover(); reason != nil {
			n, err = 0, dfs.Errorf(dfs.Invalid, "the body cannot be read (%v); send it again", reason)
		}
	}()
	n, err = c.sums.Read(p)
	c.md5.Write(p[:n])
	if c.left -= int64(n); c.left < 0 || err == io.EOF && c.left > 0 {
		return 0, s3err.GetAPIError(s3err.ErrContentLengthMismatch)
	}
	if err == io.EOF {
		if trailer, ok := c.source.(middlewares.ChecksumReader); ok {
			if c.checksum.value = cmp.Or(c.checksum.value, trailer.Checksum()); trailer.Algorithm() != "" && trailer.Checksum() == "" {
				return 0, s3err.GetAPIError(s3err.ErrMalformedTrailer)
			}
		}
		if c.checksum.value = cmp.Or(c.checksum.value, c.sums.Sum()); c.checksum.value != c.sums.Sum() {
			return 0, s3err.GetChecksumBadDigestErr(c.checksum.algorithm)
		}
	}
	return n, err
}

// etag and describe are asked after the end.
func (c *content) etag() string { return `"` + hex.EncodeToString(c.md5.Sum(nil)) + `"` }

func (c *content) describe(m metadata) (client.Attributes, error) {
	m[attrETag] = strings.Trim(c.etag(), `"`)
	c.checksum.addTo(m)
	return m.pack()
}
