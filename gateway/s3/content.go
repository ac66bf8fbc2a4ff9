package s3

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const (
	maxXML     = 1 << 20 // bytes of a document
	maxListXML = 4 << 20 // bytes of a list of parts or of keys
)

var (
	errWrongLength   = s3err.New(http.StatusBadRequest, "IncompleteBody", "You did not provide the number of bytes specified by the Content-Length HTTP header")
	errMissingLength = s3err.New(http.StatusLengthRequired, "MissingContentLength", "You must provide the Content-Length HTTP header.")
)

func tooLarge(size, limit int64) s3err.Error {
	return s3err.New(http.StatusBadRequest, "EntityTooLarge", "Your proposed upload exceeds the maximum allowed object size.").With("ProposedSize", size).With("MaxSizeAllowed", limit)
}

func tooSmall(size, limit int64) s3err.Error {
	return s3err.New(http.StatusBadRequest, "EntityTooSmall", "Your proposed upload is smaller than the minimum allowed size").With("ProposedSize", size).With("MinSizeAllowed", limit)
}

// rawBody is the body as it arrives, with the errors of S3.
type rawBody struct{ x *gateway.Exchange }

func (b rawBody) Read(p []byte) (int, error) {
	n, err := b.x.Read(p)
	return n, incomplete(err)
}

// incomplete turns the error of a body that was cut off into IncompleteBody. Other errors pass unchanged.
func incomplete(err error) error {
	if err != nil && err != io.EOF && dfs.CodeOf(err) == dfs.Invalid {
		return s3err.New(http.StatusBadRequest, "IncompleteBody", err.Error())
	}
	return err
}

// content reads the bytes of an object or a document. It ends with io.EOF only if the bytes have the announced
// length and match every digest and signature of the request.
type content struct {
	source      io.Reader
	chunks      *signature.ChunkReader // the source, if its trailer has the checksum
	size        int64                  // that the request has announced; -1 if unknown
	least, most int64                  // bounds of the size
	count       int64                  // read so far
	end         error                  // what has ended the reading; io.EOF for success

	md5, sha256, sum    hash.Hash       // the last two may be nil
	wantMD5, wantSHA256 string          // base64 and hex; "" if the request gives none
	checksum            s3meta.Checksum // the promised one; verify fills in the value if none was promised
}

// newContent returns a reader of r that computes the MD5, and a checksum if promised has an algorithm.
func newContent(r io.Reader, size int64, promised s3meta.Checksum) *content {
	c := &content{source: r, size: size, most: max(size, s3meta.MaxPut), md5: md5.New(), checksum: promised}
	if promised.Algorithm != "" {
		c.sum = promised.Algorithm.New()
	}
	return c
}

// verifiedContent is newContent, but the bytes must also match the request's Content-MD5 and its signed SHA-256.
func (c *request) verifiedContent(r io.Reader, size int64, promised s3meta.Checksum) (*content, error) {
	body := newContent(r, size, promised)
	if values := c.header["Content-Md5"]; values != nil {
		body.wantMD5 = strings.Join(values, ",")
		if !checksumMD5.Valid(body.wantMD5) {
			return nil, s3err.New(http.StatusBadRequest, "InvalidDigest", "The Content-Md5 you specified is not valid.").With("Content-MD5", body.wantMD5)
		}
	}
	if len(c.signed.Payload.Hash) == 2*sha256.Size { // a hash in hex, not a word like UNSIGNED-PAYLOAD
		body.sha256, body.wantSHA256 = sha256.New(), c.signed.Payload.Hash
	}
	return body, nil
}

// content returns the body of PutObject or UploadPart, decoded from aws-chunked. If the request promises no
// checksum, one is computed with the algorithm fallback, or with CRC64NVME if that is "".
func (c *request) content(promised s3meta.Checksum, fallback s3meta.Algorithm) (*content, error) {
	var source io.Reader = rawBody{c.Exchange}
	var trailing *signature.ChunkReader // set if the checksum comes in the trailer
	size := c.Request.ContentLength
	if c.signed.Payload.Chunked() {
		decoded, err := strconv.ParseUint(c.header.Get("X-Amz-Decoded-Content-Length"), 10, 63)
		if err != nil {
			return nil, errMissingLength
		}
		chunks := signature.NewChunkReader(source, c.signed.Payload, c.header.Get("X-Amz-Trailer"))
		source, size = chunks, int64(decoded)
		if c.header.Get("X-Amz-Trailer") != "" {
			trailing = chunks
		}
	} else if size == 0 && c.Request.Header["Content-Length"] == nil && !c.provesLength(promised) {
		return nil, errMissingLength
	}
	if size > s3meta.MaxPut {
		return nil, tooLarge(size, s3meta.MaxPut)
	}
	promised.Algorithm = cmp.Or(promised.Algorithm, fallback, s3meta.CRC64NVME)
	body, err := c.verifiedContent(source, size, promised)
	if err == nil {
		body.chunks = trailing
	}
	return body, err
}

// provesLength tells whether a request with neither a body nor Content-Length surely means an empty object: it has
// a digest to verify, or its key ends in a slash. Some proxies drop a length of 0, but a proxy that has dropped a
// body must not empty an object.
func (c *request) provesLength(promised s3meta.Checksum) bool {
	hasDigest := len(c.signed.Payload.Hash) == 2*sha256.Size || c.header["Content-Md5"] != nil || promised.Value != ""
	return hasDigest || strings.HasSuffix(c.key, "/")
}

func (c *content) Read(p []byte) (int, error) {
	if c.end != nil {
		return 0, c.end
	}
	n, err := c.source.Read(p)
	for _, h := range [...]hash.Hash{c.md5, c.sha256, c.sum} {
		if h != nil {
			h.Write(p[:n])
		}
	}
	c.count += int64(n)
	switch {
	case err != nil && err != io.EOF: // a read error stands
	case c.size >= 0 && c.count > c.size:
		err = errWrongLength
	case c.count > c.most:
		err = tooLarge(c.count, c.most)
	case err == io.EOF:
		err = cmp.Or(c.verify(), err)
	}
	c.end = err
	return n, err
}

// verify checks the length and the digests of content that was read to its end.
func (c *content) verify() error {
	switch {
	case c.count < c.size:
		return errWrongLength
	case c.count < c.least:
		return tooSmall(c.count, c.least)
	}
	if c.sha256 != nil {
		if got := hex.EncodeToString(c.sha256.Sum(nil)); !strings.EqualFold(got, c.wantSHA256) {
			return s3err.New(http.StatusBadRequest, "XAmzContentSHA256Mismatch", "The provided 'x-amz-content-sha256' header does not match what was computed.").
				With("ClientComputedContentSHA256", c.wantSHA256).With("S3ComputedContentSHA256", got)
		}
	}
	if c.wantMD5 != "" {
		want, _ := base64.StdEncoding.DecodeString(c.wantMD5) // verifiedContent has validated it
		if !bytes.Equal(want, c.md5.Sum(nil)) {
			return s3err.New(http.StatusBadRequest, "BadDigest", "The Content-MD5 you specified did not match what we received.").
				With("CalculatedDigest", s3meta.EncodeDigest(c.md5)).With("ExpectedDigest", hex.EncodeToString(want))
		}
	}
	if c.sum == nil {
		return nil
	}
	if c.chunks != nil {
		c.checksum.Value = c.chunks.Value
		if !c.checksum.Algorithm.Valid(c.checksum.Value) {
			return s3err.InvalidRequest("Value for " + c.checksum.Header() + " trailing header is invalid.")
		}
	}
	got := s3meta.EncodeDigest(c.sum)
	c.checksum.Value = cmp.Or(c.checksum.Value, got) // if no value was promised, keep the computed one
	if c.checksum.Value != got {
		return badChecksum(c.checksum)
	}
	return nil
}

// etag returns the ETag in quotes. Call it, and describe, only after the content was read to its end.
func (c *content) etag() string { return `"` + hex.EncodeToString(c.md5.Sum(nil)) + `"` }

// describe adds the ETag and the checksum to m, and returns m as attributes.
func (c *content) describe(m s3meta.Metadata) (client.Attributes, error) {
	m[dfs.AttrETag] = strings.Trim(c.etag(), `"`)
	m.SetChecksum(c.checksum)
	return client.NewAttributes(m.Stored())
}

// document returns the whole body, of at most limit bytes. It verifies the digests that the request gives.
func (c *request) document(limit int) ([]byte, error) {
	tooLong := s3err.New(http.StatusBadRequest, "MaxMessageLengthExceeded", "Your request was too big.").With("MaxMessageLengthBytes", limit)
	if c.Request.ContentLength > int64(limit) {
		return nil, tooLong
	}
	var promised s3meta.Checksum
	if c.op.name != "CompleteMultipartUpload" { // whose checksum header describes the object, not the body
		var err error
		if promised, err = c.promisedChecksum(); err != nil {
			return nil, err
		}
	}
	body, err := c.verifiedContent(rawBody{c.Exchange}, c.Request.ContentLength, promised)
	if err != nil {
		return nil, err
	}
	hasDigest := promised.Algorithm != "" || body.wantMD5 != ""
	text, err := io.ReadAll(io.LimitReader(body, int64(limit)+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > limit:
		return nil, tooLong
	case c.op.flags&needsDigest != 0 && len(text) > 0 && !hasDigest:
		return nil, s3err.InvalidRequest("Missing required header for this request: Content-MD5 OR x-amz-checksum-*")
	}
	return text, nil
}

// readXML decodes the body, which must not be empty.
func (c *request) readXML(limit int, into any) error {
	text, err := c.document(limit)
	if err != nil {
		return err
	}
	if len(text) == 0 {
		_, bucketErr := c.bucket.entry() // NoSuchBucket takes precedence
		if c.op.sub == "legal-hold" {
			return cmp.Or[error](bucketErr, s3err.ErrMalformedXML)
		}
		return cmp.Or[error](bucketErr, s3err.New(http.StatusBadRequest, "MissingRequestBodyError", "Request Body is empty"))
	}
	return s3xml.Decode(text, into)
}
