package subcommand

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A cluster may have no leader when its status is wanted. The requests in this file wait as long as an election
// takes, then accept the response of any NameNode, and give up long before --timeout.

const (
	// StatusTimeout is how long a status command waits for a leader, or for any NameNode to respond. It is longer
	// than an election, but short enough to report an outage promptly.
	StatusTimeout = 4 * time.Second
	lookInterval  = 500 * time.Millisecond // between two polls
)

// Unannounced is an option of Run.With that turns off the client's notices, such as that it will retry until
// --timeout. That notice would mislead: a status command gives up sooner, and a change of access waits for the
// daemons.
func Unannounced(config *client.Config) { config.Notice = nil }

// AskStatus calls get for a response from the leader, or with stale from any NameNode. If there is no leader for
// StatusTimeout, it falls back to any NameNode, prints a notice, and sets old.
func AskStatus[T any](ctx context.Context, r *Run, c *admin.Client, stale bool, get func(context.Context, admin.Freshness) (T, error)) (response T, old bool, err error) {
	if !stale {
		watch := watchGroup(ctx, c, true)
		response, err = get(watch.ctx, admin.Current)
		watch.stop()
		if err == nil || !dfs.Unanswered(err) {
			return response, false, err
		}
		if !watch.responded { // no NameNode is there, so a stale response cannot be had either
			return response, false, NoResponse(err)
		}
	}
	watch := watchGroup(ctx, c, false)
	defer watch.stop()
	response, failure := get(watch.ctx, admin.Stale)
	switch {
	case failure != nil && dfs.Unanswered(failure):
		return response, false, NoResponse(failure)
	case failure == nil && !stale:
		r.Notice(fmt.Sprintf("there is no leader, so this comes from a follower and may be stale: %s", dfs.MessageOf(err)))
		return response, true, nil
	}
	return response, false, failure
}

// WhileLed calls get, and cancels its context when there has been no leader for StatusTimeout.
func WhileLed[T any](ctx context.Context, c *admin.Client, get func(context.Context) (T, error)) (T, error) {
	watch := watchGroup(ctx, c, true)
	defer watch.stop()
	return get(watch.ctx)
}

// groupWatch polls the Raft group during a request, to cancel the request when no NameNode can serve it.
type groupWatch struct {
	ctx       context.Context // ends when there is nobody to wait for
	cancel    context.CancelCauseFunc
	ended     chan struct{}
	responded bool // a NameNode responded to the last poll; read it only after stop
}

// watchGroup polls until stop is called. It cancels the watch's context when no NameNode has responded for
// StatusTimeout or, if leader is set, when there has been no leader for that long.
func watchGroup(ctx context.Context, c *admin.Client, leader bool) *groupWatch {
	w := &groupWatch{ended: make(chan struct{}), responded: true}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	go func() {
		defer close(w.ended)
		defer func() { w.cancel(w.cause()) }()
		for last := time.Now(); time.Since(last) < StatusTimeout; {
			select {
			case <-w.ctx.Done():
				return
			case <-time.After(lookInterval):
			}
			group, _, err := c.Members(w.ctx)
			if w.ctx.Err() != nil {
				return
			}
			w.responded = err == nil
			if w.responded && (group.Leads() || !leader) {
				last = time.Now()
			}
		}
	}()
	return w
}

// cause is why there is nobody to wait for.
func (w *groupWatch) cause() error {
	if w.responded {
		return dfs.Errorf(dfs.Unavailable, "there is no leader")
	}
	return dfs.Errorf(dfs.Unavailable, "no NameNode responds")
}

func (w *groupWatch) stop() {
	w.cancel(nil)
	<-w.ended
}

// SettledStatus returns the cluster's status once a leader has counted the chunks. It waits up to StatusTimeout
// for an election and for that count, and then returns whatever status it has.
func SettledStatus(ctx context.Context, c *admin.Client) (health.Status, error) {
	for begun := time.Now(); ; {
		status, err := c.Status(ctx)
		// Counted, or a failure that waiting does not help.
		if err == nil && status.Chunks.Surveyed || err != nil && !dfs.Unanswered(err) {
			return status, err
		}
		if time.Since(begun) > StatusTimeout || dfs.Sleep(ctx, lookInterval) != nil {
			if err != nil {
				return status, NoResponse(err)
			}
			return status, nil
		}
	}
}

// AdminNote returns a line to print under advice that names commands for administrators, or none
// when the caller may run them, or the cluster does not say.
func AdminNote(ctx context.Context, c *admin.Client, advice []string) []string {
	if !slices.ContainsFunc(advice, regexp.MustCompile(`dfs (admin|fsck|namenode|du|trash)\b`).MatchString) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, StatusTimeout)
	defer cancel()
	who, err := c.Whoami(ctx, admin.Stale)
	if err != nil || who.Key == nil || slices.Contains(who.Key.Grants, "admin") {
		return nil
	}
	return []string{fmt.Sprintf("This advice is for an administrator: key %s does not have the admin grant. Pass it on to whoever runs the cluster.", who.Key.ID)}
}
