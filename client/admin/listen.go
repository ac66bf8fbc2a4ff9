package admin

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"net/url"
	"strings"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// ListenOptions say which events Listen yields.
type ListenOptions struct {
	Buckets        string   // the directory of the buckets; "" means /s3
	Bucket         string   // the name of one; "" means all
	Prefix, Suffix string   // of the keys
	Events         []string // like "s3:ObjectCreated:*"
}

// Listen yields batches of the events that a webhook would get, as JSON records in the format of MinIO's listeners.
// Each event comes once and in order, even across a change of leader. An empty batch comes as soon as listening has
// begun, and after each second without events. The caller needs the grant read, or the action
// s3:ListenBucketNotification.
//
// It ends with an error: that of ctx, or client.ErrTooLate if the caller would miss events.
func (c *Client) Listen(ctx context.Context, options ListenOptions) iter.Seq2[[]json.RawMessage, error] {
	return func(yield func([]json.RawMessage, error) bool) {
		query := url.Values{
			protocol.QueryPath: {options.Buckets}, protocol.QueryBucket: {options.Bucket}, protocol.QueryPrefix: {options.Prefix},
			protocol.QuerySuffix: {options.Suffix}, protocol.QueryEvents: {strings.Join(options.Events, ",")},
		}
		maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
		for {
			var page protocol.RecordPage
			if err := c.call(ctx, protocol.NextRecords, leader.Request{Query: query, Out: &page}); err != nil {
				yield(nil, err)
				return
			}
			if !yield(page.Records, nil) {
				return
			}
			query.Set(protocol.QuerySince, page.Position)
		}
	}
}
