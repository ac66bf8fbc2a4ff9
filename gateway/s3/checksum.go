package s3

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/hex"
	"hash"
	"io"
	"net/http/httputil"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"github.com/dfs-go/dfs-go/client"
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

func (c *content) Read(p []byte) (int, error) {
	n, err := c.sums.Read(p)
	c.md5.Write(p[:n])
	if c.left -= int64(n); c.left < 0 || err == io.EOF && c.left > 0 {
		return 0, s3err.GetAPIError(s3err.ErrIncompleteBody)
	}
	if err == io.EOF {
		if trailer, ok := c.source.(middlewares.ChecksumReader); ok {
			c.checksum.value = cmp.Or(c.checksum.value, trailer.Checksum())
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

// unverifiedChunks reads a body of signed chunks without the signatures. It is a
// middlewares.ChecksumReader.
type unverifiedChunks struct {
	raw            *bufio.Reader
	chunks         io.Reader
	trailer, value string
}

func newUnverifiedChunks(r io.Reader, trailer string) *unverifiedChunks {
	raw := bufio.NewReader(r)
	return &unverifiedChunks{raw: raw, chunks: httputil.NewChunkedReader(raw), trailer: strings.ToLower(trailer)}
}

func (u *unverifiedChunks) Read(p []byte) (int, error) {
	n, err := u.chunks.Read(p)
	if err != nil && err != io.EOF {
		return n, s3err.GetAPIError(s3err.ErrIncompleteBody)
	}
	if err == io.EOF && u.trailer != "" && u.value == "" {
		line, _ := u.raw.ReadSlice('\n') // without one it is refused
		name, value, _ := strings.Cut(string(line), ":")
		if u.value = strings.TrimSpace(value); !strings.EqualFold(name, u.trailer) || u.value == "" {
			return n, s3err.GetAPIError(s3err.ErrMalformedTrailer)
		}
	}
	return n, err
}

func (u *unverifiedChunks) Algorithm() string {
	return strings.TrimPrefix(u.trailer, "x-amz-checksum-")
}
func (u *unverifiedChunks) Checksum() string { return u.value }

// tailBytes is more than the line with the signature of a trailer has.
const tailBytes = 128

// plainTrailer takes from a body of size bytes the line feed that minio-go writes behind the
// checksum in a signed trailer. The library would take it for a part of the checksum.
func plainTrailer(body io.Reader, size int64) io.Reader {
	return io.MultiReader(io.LimitReader(body, size-tailBytes), &tail{body: body})
}

var strayLineFeed = regexp.MustCompile(`([^\r])\n(\r\nx-amz-trailer-signature:)`)

type tail struct {
	body   io.Reader
	mended *bytes.Reader
}

func (t *tail) Read(p []byte) (int, error) {
	if t.mended == nil {
		text, err := io.ReadAll(io.LimitReader(t.body, tailBytes))
		if err != nil {
			return 0, err
		}
		t.mended = bytes.NewReader(strayLineFeed.ReplaceAll(text, []byte("$1$2")))
	}
	n, err := t.mended.Read(p)
	if t.mended.Len() == 0 { // the library wants the end together with the last bytes
		err = io.EOF
	}
	return n, err
}
