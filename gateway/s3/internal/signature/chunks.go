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

// ChunkReader decodes aws-chunked. It passes bytes on before the signature of their chunk is
// verified, so they count only once it has returned io.EOF.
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
	if r.left -= int64(n); err != nil {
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

func (r *ChunkReader) line() (string, error) {
	line, err := r.raw.ReadSlice('\n')
	text, whole := strings.CutSuffix(string(line), "\r\n")
	if !whole {
		return "", cutShort(err)
	}
	return text, nil
}

// beginChunk reads what stands before the data. After the last chunk it returns io.EOF.
func (r *ChunkReader) beginChunk() error {
	digits, err := r.line()
	if err != nil {
		return err
	}
	if r.kind != unsignedChunks {
		if digits, r.signature, _ = strings.Cut(digits, ";chunk-signature="); len(r.signature) != signatureLength {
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

// readTrailer reads all that follows the last chunk. Clients differ in their line ends and empty lines there.
func (r *ChunkReader) readTrailer() error {
	rest, err := io.ReadAll(io.LimitReader(r.raw, maxTrailer+1))
	switch text := string(rest); {
	case err != nil:
		return err
	case len(text) > maxTrailer:
		return errMalformedTrailer
	// It must end in an empty line, and have no carriage return without a line feed.
	case text != "\r\n" && !strings.HasSuffix(text, "\n\r\n"), strings.Count(text, "\r") != strings.Count(text, "\r\n"):
		return s3err.ErrIncompleteBody
	}
	lines := strings.FieldsFunc(string(rest), func(r rune) bool { return r == '\r' || r == '\n' })
	var signature string
	if r.kind == signedChunksTrailer {
		if len(lines) == 0 {
			return s3err.ErrIncompleteBody
		}
		last, named := strings.CutPrefix(lines[len(lines)-1], "x-amz-trailer-signature:")
		if signature, lines = strings.TrimSpace(last), lines[:len(lines)-1]; !named || len(signature) != signatureLength {
			return s3err.ErrIncompleteBody
		}
	}
	var signed string
	switch {
	case len(lines) == 0 && r.trailer == "": // no trailer was announced, and none has come
	case len(lines) != 1 || r.trailer == "" || r.kind == signedChunks:
		return errMalformedTrailer
	default:
		name, value, _ := strings.Cut(lines[0], ":")
		if r.Value = strings.TrimSpace(value); !strings.EqualFold(name, r.trailer) {
			return errMalformedTrailer
		}
		signed = strings.ToLower(name) + ":" + r.Value + "\n"
	}
	if err := r.verifyChunk(); err != nil || r.signer == nil || r.kind != signedChunksTrailer {
		return err
	}
	return r.signer.verifyTrailer(signed, signature)
}
