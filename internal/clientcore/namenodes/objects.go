package namenodes

import (
	"context"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// levelAge is how long a feature level that is too low is cached. One that is high enough is cached for ever,
// because levels never fall.
const levelAge = time.Second

// knownLevel is the feature level of the cluster, as it was last seen.
type knownLevel struct {
	last atomic.Pointer[levelSighting]
}

type levelSighting struct {
	level uint64
	at    time.Time
}

// Reached tells whether the cluster's feature level is at least level. It asks only if the cache cannot tell.
func (c *Caller) Reached(ctx context.Context, level uint64) (bool, error) {
	if last := c.level.last.Load(); last != nil {
		if last.level >= level {
			return true, nil
		}
		if time.Since(last.at) < levelAge {
			return false, nil
		}
	}
	current, err := c.askLevel(ctx)
	return current >= level, err
}

func (c *Caller) askLevel(ctx context.Context) (uint64, error) {
	var reply protocol.LevelReply
	if err := c.Call(ctx, protocol.GetLevel, leader.Request{Out: &reply}); err != nil {
		return 0, err
	}
	c.level.last.Store(&levelSighting{reply.Level, time.Now()})
	return reply.Level, nil
}

// Object returns a version of an object.
func (c *Caller) Object(ctx context.Context, wanted frame.WantedObject) (protocol.Object, error) {
	return ask(ctx, c, c.objects, wanted, func() leader.Request {
		query := url.Values{protocol.QueryPath: {wanted.Path}, protocol.QueryKey: {wanted.Key}, protocol.QueryContent: {strconv.FormatBool(wanted.Content)}}
		return leader.Request{Query: withQuery(query, protocol.QueryVersion, wanted.VersionID.String())}
	})
}

// Objects returns a page of a bucket.
func (c *Caller) Objects(ctx context.Context, q frame.ObjectQuery) (protocol.ObjectPage, error) {
	return ask(ctx, c, c.objectPages, q, func() leader.Request {
		query := url.Values{protocol.QueryPath: {q.Path}, protocol.QueryLimit: {strconv.Itoa(q.Limit)}, protocol.QueryVersions: {strconv.FormatBool(q.Versions)}}
		query = withQuery(query, protocol.QueryPrefix, q.Prefix)
		query = withQuery(query, protocol.QueryDelimiter, q.Delimiter)
		query = withQuery(query, protocol.QueryKey, q.AfterKey)
		return leader.Request{Query: withQuery(query, protocol.QueryVersion, q.AfterVersion.String())}
	})
}

// Versions returns a page of the versions of the keys with a prefix, newest first. It continues after
// the previous page, which is zero at first.
func (c *Caller) Versions(ctx context.Context, bucket, prefix string, previous protocol.ObjectPage) (protocol.ObjectPage, error) {
	const limit = 64 // a small page, since a reader usually looks for a recent version
	return c.Objects(ctx, frame.ObjectQuery{Path: bucket, Prefix: prefix, Versions: true, Limit: limit, AfterKey: previous.NextKey, AfterVersion: previous.NextVersion})
}

// BucketOf returns the directory of the versioned bucket that holds a path, or "".
func (c *Caller) BucketOf(ctx context.Context, path dfs.Path) (string, error) {
	var bucket protocol.Bucket
	err := c.Call(ctx, protocol.GetBucket, leader.Request{Query: PathQuery(path), Out: &bucket})
	return bucket.Path, err
}
