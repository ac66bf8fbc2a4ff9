package mounter

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/options"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
)

const (
	stageRoute   = "/stage"
	resumeRoute  = "/resume"
	unstageRoute = "/unstage"
	maxMessage   = 64 << 10 // bytes
)

// Request names a volume and where it is staged. Resuming and unstaging need no more.
type Request struct {
	Volume  string        `json:"volume"`
	Staging string        `json:"staging"`        // the local path of the mount
	Root    string        `json:"root,omitempty"` // the directory of the cluster
	Mount   options.Mount `json:"mount,omitzero"`

	// InheritOwner is for a pod with an fsGroup: files that other clients upload later belong to that group, too.
	InheritOwner bool `json:"inherit_owner,omitempty"`
}

// response is a gRPC status.
type response struct {
	Code    uint32 `json:"code"`
	Message string `json:"message,omitempty"`
}

// Client calls a mounter. Its errors are gRPC statuses.
type Client struct {
	socket string
	http   http.Client
}

// NewClient returns a client of the mounter at socket. It connects anew for each call, so the mounter may restart.
func NewClient(socket string) *Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &Client{socket: socket, http: http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// Stage returns when the volume is mounted.
func (c *Client) Stage(ctx context.Context, r Request) error {
	return c.call(ctx, stageRoute, r)
}

// Resume mounts a staged volume again if it was fenced or released.
func (c *Client) Resume(ctx context.Context, volume, staging string) error {
	return c.call(ctx, resumeRoute, Request{Volume: volume, Staging: staging})
}

// Unstage returns when all writes are committed and the mount is gone.
func (c *Client) Unstage(ctx context.Context, volume, staging string) error {
	return c.call(ctx, unstageRoute, Request{Volume: volume, Staging: staging})
}

func (c *Client) call(ctx context.Context, route string, r Request) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://mounter"+route, bytes.NewReader(body))
	if err != nil {
		return err
	}
	reply, err := c.http.Do(request)
	if err != nil {
		return status.Errorf(codes.Unavailable, "the mounter at %s does not respond; see whether its pod runs on this node: %v", c.socket, err)
	}
	defer reply.Body.Close() // it was only read
	if reply.StatusCode == http.StatusNotFound {
		return status.Errorf(codes.Unimplemented, "the mounter at %s does not know %s; upgrade it", c.socket, route)
	}
	if reply.StatusCode != http.StatusOK {
		return status.Errorf(codes.Internal, "the mounter at %s responds to %s with %s", c.socket, route, reply.Status)
	}
	var result response
	if err := json.NewDecoder(io.LimitReader(reply.Body, maxMessage)).Decode(&result); err != nil {
		return status.Errorf(codes.Unavailable, "the response of the mounter at %s cannot be read: %v", c.socket, err)
	}
	return status.Error(codes.Code(result.Code), result.Message) // nil for codes.OK
}

// handler serves a route. The context of do ends when the caller hangs up.
func handler(do func(context.Context, Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, request *http.Request) {
		r, err := readRequest(http.MaxBytesReader(w, request.Body, maxMessage))
		if err == nil {
			err = do(request.Context(), r)
		}
		s := plugin.Status(err)
		result := response{Code: uint32(s.Code()), Message: s.Message()}
		_ = json.NewEncoder(w).Encode(result) // a caller that gets no response repeats its request
	}
}

func readRequest(body io.Reader) (r Request, err error) {
	text, err := io.ReadAll(body)
	if err != nil {
		return r, plugin.Invalid("the mounter cannot read the request: %v", err)
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&r); err != nil {
		return r, plugin.Invalid("the mounter does not understand the request (%v); upgrade it", err)
	}
	return r, nil
}
