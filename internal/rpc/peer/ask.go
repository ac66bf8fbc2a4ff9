package peer

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Ask sends req as JSON, and decodes the JSON response into resp. Both may be nil. A rejection keeps its error code
// and message. Other errors: those of Exchange.Failure, dfs.Conflict when a daemon other than request.To has
// responded, and dfs.Unavailable when the response cannot be decoded.
func (c *Client) Ask(ctx context.Context, request Request, req, resp any) error {
	x, err := c.Begin(ctx, request)
	if err != nil {
		return err
	}
	defer x.End()
	if req != nil {
		text, err := json.Marshal(req)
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
	if response.StatusCode/100 != 2 || resp != nil && response.StatusCode != http.StatusOK {
		return protocol.ReadError(response)
	}
	if who := response.Header.Get(protocol.HeaderNodeID); request.To.ID != "" && who != string(request.To.ID) {
		return dfs.Errorf(dfs.Conflict, "%.80q responded instead", who)
	}
	limit := request.Route.ResponseLimit.Bytes
	if request.MaxResponse > 0 {
		limit = request.MaxResponse
	}
	if resp == nil {
		_, _ = io.CopyN(io.Discard, response.Body, limit) // read to the end, the connection can be used again
		return nil
	}
	err = protocol.DecodeJSON(response.Body, limit, false, resp)
	switch {
	case err != nil && x.Stalled():
		return x.Failure(err)
	case err != nil:
		return dfs.Errorf(dfs.Unavailable, "it sent an invalid response: %w", err)
	}
	return nil
}
