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
	pollInterval  = 500 * time.Millisecond
)

// Unannounced is an option of Run.With that turns off the client's notices, such as the one that it will retry until
// --timeout. It is for commands that do not keep to that time: a status command gives up sooner, and a command that
// changes access rights goes on to wait for the daemons.
func Unannounced(config *client.Config) { config.Notice = nil }

// AskStatus calls get for a response from the leader, or, if stale is set, from any NameNode. If the leader is wanted
// but there is none for StatusTimeout, it asks any NameNode instead, prints a notice, and reports fellBack.
func AskStatus[T any](ctx context.Context, r *Run, c *admin.Client, stale bool, get func(context.Context, admin.Freshness) (T, error)) (response T, fellBack bool, err error) {
	var leaderErr error
	if !stale {
		watch := watchGroup(ctx, c, needLeader)
		response, leaderErr = get(watch.ctx, admin.Current)
		watch.stop()
		if leaderErr == nil || !dfs.Unanswered(leaderErr) {
			return response, false, leaderErr
		}
		if !watch.responded { // no NameNode is there, so a stale response cannot be had either
			return response, false, NoResponse(leaderErr)
		}
	}
	watch := watchGroup(ctx, c, needAnyNameNode)
	defer watch.stop()
	response, err = get(watch.ctx, admin.Stale)
	switch {
	case err != nil && dfs.Unanswered(err):
		return response, false, NoResponse(err)
	case err == nil && !stale:
		r.Notice(fmt.Sprintf("there is no leader, so this comes from a follower and may be stale: %s", dfs.MessageOf(leaderErr)))
		return response, true, nil
	}
	return response, false, err
}

// WhileLed calls get, and cancels its context when there has been no leader for StatusTimeout.
func WhileLed[T any](ctx context.Context, c *admin.Client, get func(context.Context) (T, error)) (T, error) {
	watch := watchGroup(ctx, c, needLeader)
	defer watch.stop()
	return get(watch.ctx)
}

// groupWatch polls the Raft group during a request, to cancel the request when no NameNode can serve it.
type groupWatch struct {
	ctx       context.Context // for the request
	cancel    context.CancelCauseFunc
	ended     chan struct{} // closed when the polling has ended
	responded bool          // a NameNode responded to the last poll; read it only after stop
}

// requirement says which NameNode can serve a request.
type requirement int

const (
	needAnyNameNode requirement = iota
	needLeader
)

// watchGroup polls until stop is called. It cancels the watch's context when no NameNode that can serve the request
// has been seen for StatusTimeout.
func watchGroup(ctx context.Context, c *admin.Client, need requirement) *groupWatch {
	w := &groupWatch{ended: make(chan struct{}), responded: true}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	go func() {
		defer close(w.ended)
		defer func() { w.cancel(w.cause()) }()
		lastSeen := time.Now()
		for time.Since(lastSeen) < StatusTimeout {
			select {
			case <-w.ctx.Done():
				return
			case <-time.After(pollInterval):
			}
			group, _, err := c.Members(w.ctx)
			if w.ctx.Err() != nil {
				return
			}
			w.responded = err == nil
			if !w.responded {
				continue
			}
			if group.Leads() || need == needAnyNameNode {
				lastSeen = time.Now()
			}
		}
	}()
	return w
}

// cause returns the error with which the watch cancels the request.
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
		if err == nil && status.Chunks.Surveyed {
			return status, nil
		}
		if err != nil && !dfs.Unanswered(err) { // waiting would not help
			return status, err
		}
		timedOut := time.Since(begun) > StatusTimeout
		if timedOut || dfs.Sleep(ctx, pollInterval) != nil {
			if err != nil {
				return status, NoResponse(err)
			}
			return status, nil
		}
	}
}

// AdminNote returns a line to print under advice, if the advice names commands for administrators and the caller's
// key lacks the admin grant. It returns nil otherwise, and also if the grants cannot be read.
func AdminNote(ctx context.Context, c *admin.Client, advice []string) []string {
	adminCommand := regexp.MustCompile(`dfs (admin|fsck|namenode|du|trash)\b`)
	if !slices.ContainsFunc(advice, adminCommand.MatchString) {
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
