package s3

import (
	"bufio"
	"cmp"
	"io"
	"net/http/httputil"
	"regexp"
	"strconv"
	"strings"

	"github.com/versity/versitygw/s3err"
)

// maxTrailer is the bytes that may follow the last chunk.
const maxTrailer = 1 << 10

var (
	chunkHeader = regexp.MustCompile(`^([0-9a-fA-F]{1,12})(;[^\r\n]{0,100})?\r\n$`)
	// minio-go writes this line feed behind the checksum, and the library would take it for a part of it.
	strayLineFeed = regexp.MustCompile(`([^\r])\n(\r\nx-amz-trailer-signature:)`)
)

// framing passes a body in the encoding aws-chunked on to the library, as long as it is well
// formed. The library panics at a negative size, holds a trailer of any length in memory, and
// does not check the signature of a chunk that no other follows.
type framing struct {
	raw     *bufio.Reader
	pending []byte // what is between the chunks
	data    int64  // bytes of this chunk that are still to come
	begun   bool
	err     error // that follows pending
}

func newFraming(body io.Reader) *framing { return &framing{raw: bufio.NewReader(body)} }

func (f *framing) Read(p []byte) (n int, err error) {
	if len(f.pending) == 0 && f.data == 0 && f.err == nil {
		f.err = f.next()
	}
	if len(f.pending) > 0 || f.err != nil {
		n = copy(p, f.pending)
		if f.pending = f.pending[n:]; len(f.pending) > 0 {
			return n, nil
		}
		return n, f.err
	}
	n, err = f.raw.Read(p[:min(int64(len(p)), f.data)])
	if f.data -= int64(n); err != nil {
		f.err = s3err.GetAPIError(s3err.ErrIncompleteBody)
	}
	return n, f.err
}

// next reads what stands before the data of a chunk. After the last one it returns io.EOF.
func (f *framing) next() error {
	var before []byte
	if f.begun {
		if end, _ := f.raw.ReadSlice('\n'); string(end) != "\r\n" {
			return s3err.GetAPIError(s3err.ErrIncompleteBody)
		}
		before = []byte("\r\n")
	}
	line, _ := f.raw.ReadSlice('\n') // what is cut off does not match
	header := chunkHeader.FindSubmatch(line)
	if header == nil {
		return s3err.GetAPIError(s3err.ErrIncompleteBody)
	}
	f.begun, f.pending = true, append(before, line...)
	if f.data, _ = strconv.ParseInt(string(header[1]), 16, 64); f.data > 0 { // twelve digits fit
		return nil
	}
	trailer, err := io.ReadAll(io.LimitReader(f.raw, maxTrailer+1))
	if err != nil || len(trailer) > maxTrailer {
		f.pending = nil
		return cmp.Or(err, error(s3err.GetAPIError(s3err.ErrMalformedTrailer)))
	}
	f.pending = append(f.pending, strayLineFeed.ReplaceAll(trailer, []byte("$1$2"))...)
	return io.EOF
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
