package bucket

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// A request ends when fewer than paceBytes have moved within paceTime. A backup that keeps that
// pace may take as long as it needs.
const (
	paceBytes = 64 << 10
	paceTime  = 5 * time.Minute
)

var errStalled = fmt.Errorf("it has made no progress for %s", paceTime)

// pacedClient ends the requests that make no progress.
type pacedClient struct{ next s3.HTTPClient }

// Do is part of s3.HTTPClient.
func (c pacedClient) Do(request *http.Request) (*http.Response, error) {
	ctx, guard := peer.WatchStall(request.Context(), paceTime)
	request = request.WithContext(ctx)
	if request.Body != nil && request.Body != http.NoBody {
		request.Body = struct {
			io.Reader
			io.Closer
		}{guard.Paced(request.Body, paceBytes), request.Body}
	}
	response, err := c.next.Do(request)
	if err != nil {
		defer guard.Stop()
		return nil, explain(guard, err)
	}
	guard.Moved()
	response.Body = &pacedResponse{guard.Paced(response.Body, paceBytes), response.Body, guard}
	return response, nil
}

// explain keeps a stall from looking like a cancellation by the caller.
func explain(guard *peer.StallGuard, err error) error {
	if err != nil && guard.Stalled() {
		return errStalled
	}
	return err
}

// pacedResponse is the body of a response. It owns the guard.
type pacedResponse struct {
	paced io.Reader
	body  io.Closer
	guard *peer.StallGuard
}

func (r *pacedResponse) Read(p []byte) (int, error) {
	n, err := r.paced.Read(p)
	return n, explain(r.guard, err)
}

func (r *pacedResponse) Close() error {
	defer r.guard.Stop()
	return r.body.Close()
}
