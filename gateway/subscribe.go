package gateway

import (
	"context"
	"net"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/admission"
)

// maxSubscriptions bounds the responses that never end. Each keeps a request waiting at the leader.
const maxSubscriptions = 64

// Subscribe takes a slot for a response that never ends by itself, such as a stream of events. The returned context
// ends with the request, or as soon as the gateway begins to stop. Errors: dfs.OverLimit.
func (x *Exchange) Subscribe() (context.Context, error) {
	address := admission.Address(x.Address)
	if err := x.gateway.subscriptions.Take(address); err != nil {
		return nil, err
	}
	ctx, end := context.WithCancel(x.Context)
	stop := context.AfterFunc(x.serving, end)
	x.Defer(func() {
		stop()
		end()
		x.gateway.subscriptions.Give(address)
	})
	x.Header().Set("X-Accel-Buffering", "no") // or nginx holds the parts back
	return ctx, nil
}

// Push sends and flushes a part of a response that began with Subscribe. The time between parts does not count
// against the client's minimum speed. It is safe for concurrent use.
func (x *Exchange) Push(part []byte) error {
	x.WriteHeader(http.StatusOK)
	x.writing.Lock()
	defer x.writing.Unlock()
	if x.w == nil {
		return net.ErrClosed
	}
	x.response.Restart()
	n, err := x.response.Write(part)
	x.Out += int64(n)
	if err == nil {
		err = http.NewResponseController(x.w).Flush()
	}
	return clientWriteError(err)
}
