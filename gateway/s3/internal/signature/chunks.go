package signature

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
)

const (
	maxTrailer      = 1 << 10 // bytes that may follow the last chunk
	signatureLength = 2 * sha256.Size
)

var errMalformedTrailer = s3err.New(http.StatusBadRequest, "MalformedTrailerError", "The request contained trailing data that was not well-formed or did not conform to our published schema.")

// ChunkReader decodes aws-chunked. It returns bytes before the signature of their chunk is verified, so the caller may
// trust them only after Read has returned io.EOF.
type ChunkReader struct {
	raw     *bufio.Reader
	kind    string       // x-amz-content-sha256
	signer  *chunkSigner // nil if signatures are not verified
	hash    hash.Hash    // of this chunk, for the signer
	trailer string       // the name of the trailing header that was announced, or ""
	Value   string       // the value of that trailing header, once Read has returned io.EOF

	left      int64  // unread bytes of this chunk
	signature string // of this chunk
	end       error  // what has ended the reading; io.EOF for success
}

// NewChunkReader decodes the body r. trailer is the name of the trailing header that the request announces, or "".
func NewChunkReader(r io.Reader, p Payload, trailer string) *ChunkReader {
	return &ChunkReader{raw: bufio.NewReader(r), kind: p.Hash, signer: p.signer, hash: sha256.New(), trailer: trailer}
}

func (r *ChunkReader) Read(p []byte) (n int, _ error) {
	if r.end == nil && r.left == 0 {
		r.end = r.beginChunk()
	}
	if r.end != nil {
		return 0, r.end
	}
	n, err := r.raw.Read(p[:min(int64(len(p)), r.left)])
	if r.signer != nil {
		r.hash.Write(p[:n])
	}
	r.left -= int64(n)
	if err != nil {
		r.end = cutShort(err)
	} else if r.left == 0 {
		r.end = r.endChunk()
	}
	return n, r.end
}

// cutShort returns the error for a body that ends too early or is malformed: IncompleteBody, or the error of the
// connection if there is one, since that says more.
func cutShort(err error) error {
	if err == nil || err == io.EOF || errors.Is(err, bufio.ErrBufferFull) {
		return s3err.ErrIncompleteBody
	}
	return err
}

// line reads a line, and returns it without its CRLF.
func (r *ChunkReader) line() (string, error) {
	line, err := r.raw.ReadSlice('\n')
	text, whole := strings.CutSuffix(string(line), "\r\n")
	if !whole {
		return "", cutShort(err)
	}
	return text, nil
}

// beginChunk reads the line with a chunk's size and signature. For the last chunk, which is empty, it also reads the
// trailer, and returns io.EOF.
func (r *ChunkReader) beginChunk() error {
	digits, err := r.line()
	if err != nil {
		return err
	}
	if r.kind != unsignedChunks {
		digits, r.signature, _ = strings.Cut(digits, ";chunk-signature=")
		if len(r.signature) != signatureLength {
			return s3err.ErrIncompleteBody
		}
	}
	size, err := strconv.ParseUint(digits, 16, 40) // hexadecimal, below 1 TiB
	switch {
	case err != nil:
		return s3err.ErrIncompleteBody
	case size == 0:
		return cmp.Or(r.readTrailer(), io.EOF)
	}
	r.left = int64(size)
	return nil
}

// endChunk reads the CRLF after a chunk's data, and verifies the chunk.
func (r *ChunkReader) endChunk() error {
	if rest, err := r.line(); err != nil || rest != "" {
		return cutShort(err)
	}
	return r.verifyChunk()
}

func (r *ChunkReader) verifyChunk() error {
	if r.signer == nil {
		return nil
	}
	defer r.hash.Reset()
	return r.signer.verifyChunk(r.hash.Sum(nil), r.signature)
}

// readTrailer reads all that follows the last chunk: the trailing header, if one was announced, and its signature.
// It sets r.Value, and verifies the last chunk and the trailer.
func (r *ChunkReader) readTrailer() error {
	lines, err := r.trailerLines()
	if err != nil {
		return err
	}
	var signature string
	if r.kind == signedChunksTrailer { // the last line is the signature
		if len(lines) == 0 {
			return s3err.ErrIncompleteBody
		}
		value, found := strings.CutPrefix(lines[len(lines)-1], "x-amz-trailer-signature:")
		signature = strings.TrimSpace(value)
		if !found || len(signature) != signatureLength {
			return s3err.ErrIncompleteBody
		}
		lines = lines[:len(lines)-1]
	}
	var canonical string // the trailing header as it is signed
	switch {
	case r.trailer == "" && len(lines) == 0: // no trailer was announced, and none has come
	case r.trailer == "", r.kind == signedChunks: // no trailer is allowed
		return errMalformedTrailer
	case len(lines) != 1:
		return errMalformedTrailer
	default:
		name, value, _ := strings.Cut(lines[0], ":")
		r.Value = strings.TrimSpace(value)
		if !strings.EqualFold(name, r.trailer) {
			return errMalformedTrailer
		}
		canonical = strings.ToLower(name) + ":" + r.Value + "\n"
	}
	if err := r.verifyChunk(); err != nil { // the last chunk, which is empty
		return err
	}
	if r.signer == nil || r.kind != signedChunksTrailer {
		return nil
	}
	return r.signer.verifyTrailer(canonical, signature)
}

// trailerLines reads the rest of the body, and returns the lines that are not empty. Clients differ there in their
// line ends and in the number of empty lines.
func (r *ChunkReader) trailerLines() ([]string, error) {
	rest, err := io.ReadAll(io.LimitReader(r.raw, maxTrailer+1))
	if err != nil {
		return nil, err
	}
	if len(rest) > maxTrailer {
		return nil, errMalformedTrailer
	}
	text := string(rest)
	endsInEmptyLine := text == "\r\n" || strings.HasSuffix(text, "\n\r\n")
	hasLoneCR := strings.Count(text, "\r") != strings.Count(text, "\r\n")
	if !endsInEmptyLine || hasLoneCR {
		return nil, s3err.ErrIncompleteBody
	}
	return strings.FieldsFunc(text, func(c rune) bool { return c == '\r' || c == '\n' }), nil
}
