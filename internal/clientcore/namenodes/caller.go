package namenodes

import (
	"context"
	"net/url"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// freeingWait is how long an upload waits at least while space is freed for it. It does not depend on the
// timeout, which is short in gateways: the default grace period of garbage alone takes a minute.
const freeingWait = 3 * time.Minute

// tidyTimeout is how long Tidy tries.
const tidyTimeout = 5 * time.Second

// Caller makes the metadata calls of one client. It is safe for concurrent use.
type Caller struct {
	session *clientcore.Session
	log     hclog.Logger

	crew *batch.Crew

	// Each of these batches the concurrent requests of one kind.
	ids   leader.Batched[int, frame.Reserved]
	puts  leader.Batched[frame.File, protocol.PutReply]
	gets  leader.Batched[string, protocol.File]
	stats leader.Batched[string, protocol.Entry]
	trees leader.Batched[frame.Keys, protocol.Listing]
	lists leader.Batched[frame.Page, protocol.Listing]

	objectPuts  leader.Batched[frame.File, protocol.PutReply]
	objects     leader.Batched[frame.WantedObject, protocol.Object]
	objectPages leader.Batched[frame.ObjectQuery, protocol.ObjectPage]

	changes leader.Changes // sends all other requests, and batches the short ones
	level   knownLevel
}

// New returns a Caller that sends its batches on the goroutines of crew. It closes neither the session nor the crew.
func New(s *clientcore.Session, crew *batch.Crew, log hclog.Logger) *Caller {
	return &Caller{
		session: s,
		log:     log,
		crew:    crew,
		ids:     leader.NewBatched(s.NameNodes, crew, &frame.IDs),
		puts:    leader.NewBatched(s.NameNodes, crew, &frame.Put),
		gets:    leader.NewBatched(s.NameNodes, crew, &frame.Get),
		stats:   leader.NewBatched(s.NameNodes, crew, &frame.Stat),
		lists:   leader.NewBatched(s.NameNodes, crew, &frame.List),
		trees:   leader.NewBatched(s.NameNodes, crew, &frame.Tree),
		changes: leader.NewChanges(s.NameNodes, crew),

		objectPuts:  leader.NewBatched(s.NameNodes, crew, &frame.PutObject),
		objects:     leader.NewBatched(s.NameNodes, crew, &frame.Object),
		objectPages: leader.NewBatched(s.NameNodes, crew, &frame.Objects),
	}
}

// Call makes one metadata request. While the leader responds that it is still freeing space, a request that is safe
// to repeat is sent again, for up to freeingWait. Under a persistent context, that time counts as no outage.
func (c *Caller) Call(ctx context.Context, route protocol.Route, request leader.Request) error {
	began := time.Now()
	if waiting.Persistent(ctx) {
		request.OnFreeing = func() {
			if time.Since(began) < freeingWait {
				waiting.Excuse(ctx)
			}
		}
	}
	err := c.callWithTimeout(ctx, route, request)
	for leader.StillFreeing(err) && route.Is(protocol.Harmless) {
		if ctx.Err() != nil || time.Since(began) >= freeingWait {
			break
		}
		err = c.callWithTimeout(ctx, route, request)
	}
	return err
}

// callWithTimeout makes a request within the session's timeout, in a batch if possible.
func (c *Caller) callWithTimeout(ctx context.Context, route protocol.Route, request leader.Request) error {
	ctx, done := waiting.WithTimeout(ctx, c.session.Timeout)
	defer done()
	if create, ok := request.Body.(protocol.CreateRequest); ok && create.NumChunks > 1 {
		return c.session.NameNodes.Do(ctx, route, request) // the response may be too long for a batch
	}
	return c.changes.Do(ctx, route, request)
}

// Tidy sends a cleanup request, such as an abort or an unpin, even when ctx has ended. It only logs a failure,
// because what it cleans up also expires by itself.
func (c *Caller) Tidy(ctx context.Context, route protocol.Route, request leader.Request) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyTimeout)
	defer cancel()
	if err := c.changes.Do(ctx, route, request); err != nil {
		c.log.Debug("something could not be ended and is left to expire", "route", route.Pattern, "error", err)
	}
}

// PathQuery returns the query of a call about a path.
func PathQuery(path dfs.Path) url.Values {
	return url.Values{protocol.QueryPath: {path.String()}}
}

// withQuery sets a parameter in query, unless its value is empty, and returns the same query.
func withQuery(query url.Values, name, value string) url.Values {
	if value != "" {
		query.Set(name, value)
	}
	return query
}
