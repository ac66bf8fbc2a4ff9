package peer

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Ask sends body as JSON, and decodes the JSON response into result. Both may be nil. A rejection keeps its error
// code and message. Other errors: those of Exchange.Failure, dfs.Conflict when a daemon other than request.To has
// responded, and dfs.Unavailable when the response cannot be decoded.
func (c *Client) Ask(ctx context.Context, request Request, body, result any) error {
	x, err := c.Begin(ctx, request)
	if err != nil {
		return err
	}
	defer x.End()
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return dfs.Errorf(dfs.Internal, "the request cannot be encoded: %w", err)
		}
		x.SetJSON(text)
	}
	response, err := x.Send()
	if err != nil {
		return x.Failure(err)
	}
	defer response.Body.Close() // a response that was not read wholly costs the connection, nothing else
	if response.StatusCode/100 != 2 {
		return protocol.ReadError(response)
	}
	if result != nil && response.StatusCode != http.StatusOK { // only a 200 carries a result
		return protocol.ReadError(response)
	}
	responder := response.Header.Get(protocol.HeaderNodeID)
	if request.To.ID != "" && responder != string(request.To.ID) {
		return dfs.Errorf(dfs.Conflict, "%.80q responded instead", responder)
	}
	limit := request.Route.ResponseLimit.Bytes
	if request.MaxResponse > 0 {
		limit = request.MaxResponse
	}
	if result == nil {
		_, _ = io.CopyN(io.Discard, response.Body, limit) // drain the body, so that the connection can be reused
		return nil
	}
	const strict = false
	err = protocol.DecodeJSON(response.Body, limit, strict, result)
	switch {
	case err != nil && x.Stalled():
		return x.Failure(err)
	case err != nil:
		return dfs.Errorf(dfs.Unavailable, "it sent an invalid response: %w", err)
	}
	return nil
}
