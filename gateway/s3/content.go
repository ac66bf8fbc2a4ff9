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
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/internal/s3meta/digest"
)

const maxPut = 5 << 30 // bytes of one request, as at Amazon

var (
	errIncompleteBody = problem(http.StatusBadRequest, "IncompleteBody", "The request body terminated unexpectedly")
	errWrongLength    = problem(http.StatusBadRequest, "IncompleteBody", "You did not provide the number of bytes specified by the Content-Length HTTP header")
	errMissingLength  = problem(http.StatusLengthRequired, "MissingContentLength", "You must provide the Content-Length HTTP header.")
)

func tooLarge(size, limit int64) apiError {
	return problem(http.StatusBadRequest, "EntityTooLarge", "Your proposed upload exceeds the maximum allowed object size.").with("ProposedSize", size).with("MaxSizeAllowed", limit)
}

func tooSmall(size, limit int64) apiError {
	return problem(http.StatusBadRequest, "EntityTooSmall", "Your proposed upload is smaller than the minimum allowed size").with("ProposedSize", size).with("MinSizeAllowed", limit)
}

// rawBody is the body as it arrives, with the errors of S3.
type rawBody struct{ x *gateway.Exchange }

func (b rawBody) Read(p []byte) (int, error) {
	n, err := b.x.Read(p)
	return n, incomplete(err)
}

// incomplete names the error of a body that was cut off.
func incomplete(err error) error {
	if err != nil && err != io.EOF && dfs.CodeOf(err) == dfs.Invalid {
		return problem(http.StatusBadRequest, "IncompleteBody", err.Error())
	}
	return err
}

// content reads the bytes of an object or a document. It ends with io.EOF only when they are as
// many as was said, and have every digest and signature that the request gives.
type content struct {
	source      io.Reader
	chunks      *chunkReader // the source, if its trailer has the checksum
	size        int64        // that was said; -1 if none was
	least, most int64
	count       int64 // read so far
	end         error

	md5, sha256, sum    hash.Hash // the last two may be nil
	wantMD5, wantSHA256 string
	checksum            s3meta.Checksum // has its value after the end
}

// newContent computes the MD5, and a checksum if one is promised.
func newContent(r io.Reader, size int64, promised s3meta.Checksum) *content {
	c := &content{source: r, size: size, most: max(size, maxPut), md5: md5.New(), checksum: promised}
	if promised.Algorithm != "" {
		c.sum = promised.Algorithm.New()
	}
	return c
}

// verified returns content that must also have the digests in the headers.
func (c *call) verified(r io.Reader, size int64, promised s3meta.Checksum) (*content, error) {
	body := newContent(r, size, promised)
	if values := c.header["Content-Md5"]; values != nil {
		if body.wantMD5 = strings.Join(values, ","); !digest.Algorithm("MD5").Valid(body.wantMD5) {
			return nil, problem(http.StatusBadRequest, "InvalidDigest", "The Content-Md5 you specified is not valid.").with("Content-MD5", body.wantMD5)
		}
	}
	if len(c.payload.hash) == 2*sha256.Size {
		body.sha256, body.wantSHA256 = sha256.New(), c.payload.hash
	}
	return body, nil
}

// content returns the body of PutObject or UploadPart, without the encoding aws-chunked. It gets a
// checksum by the fallback, or else by CRC64NVME, if none is promised.
func (c *call) content(promised s3meta.Checksum, fallback digest.Algorithm) (*content, error) {
	var source io.Reader = rawBody{c.Exchange}
	var trailing *chunkReader
	size := c.Request.ContentLength
	if c.payload.chunked() {
		decoded, err := strconv.ParseUint(c.header.Get("X-Amz-Decoded-Content-Length"), 10, 63)
		if err != nil {
			return nil, errMissingLength
		}
		chunks := newChunkReader(source, c.payload, c.header.Get("X-Amz-Trailer"))
		if source, size = chunks, int64(decoded); chunks.trailer != "" {
			trailing = chunks
		}
	} else if size == 0 && c.Request.Header["Content-Length"] == nil {
		return nil, errMissingLength
	}
	if size > maxPut {
		return nil, tooLarge(size, maxPut)
	}
	promised.Algorithm = cmp.Or(promised.Algorithm, fallback, digest.CRC64NVME)
	body, err := c.verified(source, size, promised)
	if err == nil {
		body.chunks = trailing
	}
	return body, err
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
	switch c.count += int64(n); {
	case err != nil && err != io.EOF:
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

func (c *content) verify() error {
	switch {
	case c.count < c.size:
		return errWrongLength
	case c.count < c.least:
		return tooSmall(c.count, c.least)
	}
	if c.sha256 != nil {
		if got := hex.EncodeToString(c.sha256.Sum(nil)); !strings.EqualFold(got, c.wantSHA256) {
			return problem(http.StatusBadRequest, "XAmzContentSHA256Mismatch", "The provided 'x-amz-content-sha256' header does not match what was computed.").
				with("ClientComputedContentSHA256", c.wantSHA256).with("S3ComputedContentSHA256", got)
		}
	}
	if c.wantMD5 != "" {
		if want, _ := base64.StdEncoding.DecodeString(c.wantMD5); !bytes.Equal(want, c.md5.Sum(nil)) { // it was found valid
			return problem(http.StatusBadRequest, "BadDigest", "The Content-MD5 you specified did not match what we received.").
				with("CalculatedDigest", digest.Encode(c.md5)).with("ExpectedDigest", hex.EncodeToString(want))
		}
	}
	if c.sum == nil {
		return nil
	}
	if c.chunks != nil {
		if c.checksum.Value = c.chunks.value; !c.checksum.Algorithm.Valid(c.checksum.Value) {
			return invalidRequest("Value for " + c.checksum.Header() + " trailing header is invalid.")
		}
	}
	got := digest.Encode(c.sum)
	if c.checksum.Value = cmp.Or(c.checksum.Value, got); c.checksum.Value != got {
		return badChecksum(c.checksum)
	}
	return nil
}

// etag and describe are asked after the end.
func (c *content) etag() string { return `"` + hex.EncodeToString(c.md5.Sum(nil)) + `"` }

func (c *content) describe(m s3meta.Metadata) (client.Attributes, error) {
	m[dfs.AttrETag] = strings.Trim(c.etag(), `"`)
	m.SetChecksum(c.checksum)
	return client.NewAttributes(m.Stored())
}
