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

// Get is GetObject whose Body resumes a transfer that breaks off, for as long as attempts bring
// bytes. The Body ends with io.EOF only after all bytes; its other errors are ErrChanged and those
// of a request. A Range has the form bytes=FIRST-LAST, and lies within the object.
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
		body.end = aws.ToInt64(cmp.Or(response.ContentLength, new(int64(unknownEnd))))
	}
	body.etag = aws.ToString(response.ETag)
	response.Body = body
	return response, nil
}

// unknownEnd is download.end for a response without Content-Length.
const unknownEnd = math.MaxInt64

// download reads the bytes of one version from next up to end.
type download struct {
	ctx       context.Context
	client    *s3.Client
	request   s3.GetObjectInput
	etag      string // of the first response
	next, end int64
	stream    io.ReadCloser
}

// open sends the request, and makes sure that the response begins at next.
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
		if err == io.EOF && d.end == unknownEnd {
			d.end = d.next
		} else if n == 0 && err != nil {
			if err := d.resume(failures, err); err != nil {
				return 0, err
			}
			continue
		}
		return n, nil // a failure comes again with the next call
	}
	return 0, io.EOF
}

// resume asks for the rest. It waits only after attempts that brought nothing.
func (d *download) resume(failures int, cause error) error {
	_ = d.stream.Close() // only read from
	if failures > 0 {
		delay, err := d.client.Options().Retryer.RetryDelay(failures, cause)
		if err != nil || failures >= failureAttempts {
			return fmt.Errorf("the response keeps breaking off at byte %d: %s", d.next, cause) // not wrapped: it must not pass for an EOF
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
