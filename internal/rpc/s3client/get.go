package s3client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// ErrChanged says that an object was replaced between two parts of a download.
var ErrChanged = errors.New("the object was replaced while it was read")

// Get is GetObject with a Body that resumes a broken transfer, and gives up only after several attempts in a row have
// brought no byte. The Body returns io.EOF only after all bytes; its other errors are ErrChanged and those of a
// request. request.Range, if set, must have the form bytes=FIRST-LAST and lie within the object.
func Get(ctx context.Context, c *s3.Client, request *s3.GetObjectInput) (*s3.GetObjectOutput, error) {
	body := &download{ctx: ctx, client: c, request: *request}
	if request.Range != nil {
		if _, err := fmt.Sscanf(*request.Range, "bytes=%d-%d", &body.next, &body.end); err != nil {
			return nil, fmt.Errorf("the range %q cannot be resumed: %w", *request.Range, err)
		}
		body.end++ // the header's last byte is inclusive, and end is not
	}
	response, err := body.open()
	if err != nil {
		return nil, err
	}
	if request.Range == nil {
		body.end = unknownEnd
		if response.ContentLength != nil {
			body.end = *response.ContentLength
		}
	}
	body.etag = aws.ToString(response.ETag)
	response.Body = body
	return response, nil
}

// unknownEnd is download.end for a response without Content-Length.
const unknownEnd = math.MaxInt64

// download is the Body that Get returns. It reads one version of an object from the offset next up to the offset end.
type download struct {
	ctx       context.Context
	client    *s3.Client
	request   s3.GetObjectInput
	etag      string // of the first response
	next, end int64
	stream    io.ReadCloser // the body of the latest response
}

// open sends the request and sets d.stream. It fails if the object has changed, or the response does not begin at
// d.next.
func (d *download) open() (*s3.GetObjectOutput, error) {
	response, err := d.client.GetObject(d.ctx, &d.request)
	if err != nil {
		return nil, err
	}
	sent := cmp.Or(aws.ToString(response.ContentRange), "bytes 0-") // without Content-Range it is the whole object
	switch {
	case d.etag != "" && aws.ToString(response.ETag) != d.etag:
		err = ErrChanged
	case !strings.HasPrefix(sent, fmt.Sprintf("bytes %d-", d.next)):
		err = fmt.Errorf("the store sent the range %.60q for %q", sent, aws.ToString(d.request.Range))
	default:
		d.stream = response.Body
		return response, nil
	}
	_ = response.Body.Close() // only read from
	return nil, err
}

func (d *download) Read(p []byte) (int, error) {
	for failures := 0; d.next < d.end; failures++ {
		n, err := d.stream.Read(p[:min(int64(len(p)), d.end-d.next)])
		d.next += int64(n)
		switch {
		case err == io.EOF && d.end == unknownEnd:
			d.end = d.next // now the length is known
			return n, nil
		case n > 0 || err == nil:
			return n, nil // if an error came with the bytes, the stream repeats it in the next Read
		}
		if err := d.resume(failures, err); err != nil {
			return 0, err
		}
	}
	return 0, io.EOF
}

// resume replaces the broken stream by a request for the remaining bytes. failures counts the resumptions in a row
// that brought no byte: with none, resume does not back off, and with failureAttempts it gives up.
func (d *download) resume(failures int, cause error) error {
	_ = d.stream.Close() // only read from
	if failures > 0 {
		delay, err := d.client.Options().Retryer.RetryDelay(failures, cause)
		if err != nil || failures >= failureAttempts {
			// cause is not wrapped, so that callers cannot mistake this error for io.EOF.
			return fmt.Errorf("the response keeps breaking off at byte %d: %s", d.next, cause)
		}
		select {
		case <-time.After(delay):
		case <-d.ctx.Done():
			return context.Cause(d.ctx)
		}
	}
	span := fmt.Sprintf("bytes=%d-", d.next)
	if d.end != unknownEnd {
		span += strconv.FormatInt(d.end-1, 10)
	}
	d.request.Range = &span
	_, err := d.open()
	return err
}

func (d *download) Close() error { return d.stream.Close() }
