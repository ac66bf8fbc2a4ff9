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

// A cluster may have no leader when its status is wanted. These requests sit out an election, then
// take the word of any NameNode, and give up long before --timeout.

const (
	// StatusTimeout is how long a status waits for a NameNode that leads, or for any
	// that answers: longer than an election. What is said then is soon said.
	StatusTimeout = 4 * time.Second
	lookInterval  = 500 * time.Millisecond // between two looks
)

// Unannounced keeps a client from saying that it will wait for --timeout: a
// status gives up sooner, and a change of access waits for the daemons.
func Unannounced(config *client.Config) { config.Notice = nil }

// AskStatus gets a response from the leader. When that is not wanted, or nobody leads
// for a while, any NameNode is asked, and old tells so.
func AskStatus[T any](ctx context.Context, r *Run, c *admin.Client, stale bool, get func(context.Context, admin.Freshness) (T, error)) (response T, old bool, err error) {
	if !stale {
		watch := watchGroup(ctx, c, true)
		response, err = get(watch.ctx, admin.Current)
		watch.stop()
		if err == nil || !dfs.Unanswered(err) {
			return response, false, err
		}
		if !watch.responded {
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

// WhileLed calls get, and ends its context when nobody has led for a while.
func WhileLed[T any](ctx context.Context, c *admin.Client, get func(context.Context) (T, error)) (T, error) {
	watch := watchGroup(ctx, c, true)
	defer watch.stop()
	return get(watch.ctx)
}

// groupWatch looks at the group while something is asked of it.
type groupWatch struct {
	ctx       context.Context // ends when there is nobody to wait for
	cancel    context.CancelCauseFunc
	ended     chan struct{}
	responded bool // at the last look; to be read after stop
}

// watchGroup watches until stop for a NameNode that leads, or for any.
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

// SettledStatus sits out an election, and the moment that a new leader needs to look around.
func SettledStatus(ctx context.Context, c *admin.Client) (health.Status, error) {
	for begun := time.Now(); ; {
		status, err := c.Status(ctx)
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
