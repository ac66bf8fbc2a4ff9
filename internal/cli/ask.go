package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// leaderless is how long a status waits for a NameNode that leads, or for any
	// that answers: longer than an election. What is said then is soon said.
	leaderless   = 4 * time.Second
	leaderlessAt = 500 * time.Millisecond // between two looks

	exitHelp  = "The exit code is 0 when all is well, 1 when somebody has to look, and 3 when\nnobody answers, so that a cron job can tell."
	staleHelp = "When no NameNode leads for some seconds, any other is asked, whose answer may be\nold; that is said, and the exit code is 1. --stale asks any from the start."
)

// noAnswerError is that nobody could be asked.
type noAnswerError struct{ cause error }

func (e *noAnswerError) Error() string { return e.cause.Error() }

func (e *noAnswerError) Unwrap() error { return e.cause }

// silent tells whether an error means that nobody could answer.
func silent(err error) bool {
	switch dfs.CodeOf(err) {
	case dfs.Unavailable, dfs.Timeout, dfs.NotLeader:
		return true
	}
	return false
}

func staleFlag(command *cobra.Command, stale *bool) {
	command.Flags().BoolVar(stale, "stale", false, "ask any NameNode, whose answer may be old, instead of the leader")
}

// unannounced keeps a client from saying that it will wait for --timeout: a
// status gives up sooner, and a change of access waits for the daemons.
func unannounced(config *client.Config) { config.Notice = nil }

// ask gets an answer from the leader. When that is not wanted, or nobody leads
// for a while, any NameNode is asked, and old tells so.
func ask[T any](ctx context.Context, a *app, c *admin.Client, stale bool, get func(context.Context, admin.Freshness) (T, error)) (answer T, old bool, err error) {
	if !stale {
		watch := watchGroup(ctx, c, true)
		answer, err = get(watch.ctx, admin.Current)
		watch.stop()
		if err == nil || !silent(err) {
			return answer, false, err
		}
		if !watch.answered {
			return answer, false, &noAnswerError{err}
		}
	}
	watch := watchGroup(ctx, c, false)
	defer watch.stop()
	answer, failure := get(watch.ctx, admin.Stale)
	switch {
	case failure != nil && silent(failure):
		return answer, false, &noAnswerError{failure}
	case failure == nil && !stale:
		a.notice(fmt.Sprintf("nobody leads, so this is what one of the other NameNodes knows, and may be old: %s", dfs.MessageOf(err)))
		return answer, true, nil
	}
	return answer, false, failure
}

// groupWatch looks at the group while something is asked of it.
type groupWatch struct {
	ctx      context.Context // ends when there is nobody to wait for
	cancel   context.CancelCauseFunc
	ended    chan struct{}
	answered bool // at the last look; to be read after stop
}

// watchGroup watches until stop for a NameNode that leads, or for any.
func watchGroup(ctx context.Context, c *admin.Client, leader bool) *groupWatch {
	w := &groupWatch{ended: make(chan struct{}), answered: true}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	go func() {
		defer close(w.ended)
		defer func() { w.cancel(w.cause()) }()
		for last := time.Now(); time.Since(last) < leaderless; {
			select {
			case <-w.ctx.Done():
				return
			case <-time.After(leaderlessAt):
			}
			group, _, err := c.Members(w.ctx)
			if w.ctx.Err() != nil {
				return
			}
			w.answered = err == nil
			if w.answered && (group.Leads() || !leader) {
				last = time.Now()
			}
		}
	}()
	return w
}

// cause is why there is nobody to wait for.
func (w *groupWatch) cause() error {
	if w.answered {
		return dfs.Errorf(dfs.Unavailable, "no NameNode leads")
	}
	return dfs.Errorf(dfs.Unavailable, "no NameNode answers")
}

func (w *groupWatch) stop() {
	w.cancel(nil)
	<-w.ended
}

// printLines prints sentences under a table.
func (a *app) printLines(lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(a.stdout, oneLine(line)); err != nil {
			return err
		}
	}
	return nil
}
