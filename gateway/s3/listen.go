package s3

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MinIO's clients listen for events, as 'mc mirror --watch' does: the response is a line of JSON for
// each, and never ends. The leader makes the records, and says who may hear them.

// pingInterval keeps proxies from closing a response that has no events.
const pingInterval = 10 * time.Second

// listen streams the events of a bucket, or of all buckets. It breaks the connection if the listener would miss an
// event, because after a proper end of the response, clients go on as if nothing had happened.
func (c *request) listen() error {
	options := admin.ListenOptions{
		Buckets: c.protocol.root.String(), Prefix: c.protocol.keyPrefix(c.query.Get("prefix")), Suffix: c.query.Get("suffix"), Events: c.query["events"],
	}
	if c.op.on == onBucket {
		if _, err := c.bucket.entry(); err != nil {
			return err
		}
		options.Bucket = c.bucket.name
	}
	ctx, err := c.Subscribe()
	if err != nil {
		return err
	}
	return c.relayEvents(ctx, options)
}

// relayEvents sends the events until the listener goes, or until ctx ends because the gateway stops. It sends a ping
// after pingInterval without a line.
func (c *request) relayEvents(ctx context.Context, options admin.ListenOptions) error {
	var lastLine time.Time
	for records, err := range admin.New(c.user.Client).Listen(ctx, options) {
		switch {
		case c.Context.Err() != nil: // the listener has gone
			return nil
		case ctx.Err() != nil:
			return dfs.Errorf(dfs.Unavailable, "this gateway stops; listen at another")
		case err != nil:
			return err
		}
		if len(records) == 0 && time.Since(lastLine) < pingInterval {
			continue
		}
		if lastLine.IsZero() {
			c.out.set("Content-Type", "application/json")
		}
		if err := c.Push(linesOf(records)); err != nil {
			return err
		}
		lastLine = time.Now()
	}
	return nil
}

// linesOf returns a line for each record, or a ping for none.
func linesOf(records []json.RawMessage) (lines []byte) {
	if len(records) == 0 {
		return []byte(`{"Records":null}` + "\n")
	}
	for _, record := range records {
		lines = append(lines, slices.Concat([]byte(`{"Records":[`), record, []byte("]}\n"))...)
	}
	return lines
}
