package leader

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file words the error of a call that has not succeeded. A task is that call, and its failures hold the last
// verdict of each address; see try.go.

// givenUp returns the error of a call that ends without a final verdict: its context has ended, or the single try of
// DoAt has failed.
func (t *task) givenUp(ctx context.Context) error {
	err := t.withReason(t.unanswered(ctx))
	if t.freeing {
		return stillFreeing{err}
	}
	return err
}

// stillFreeing marks an error for StillFreeing.
type stillFreeing struct{ error }

func (e stillFreeing) Unwrap() error { return e.error }

// StillFreeing tells whether a call has run out of time while the leader was freeing space for it.
func StillFreeing(err error) bool { return errors.As(err, new(stillFreeing)) }

// withReason attaches a dfs reason to the error of a failed call: Throttled if any NameNode was over its limit, or
// NoNameNode if no address has one.
func (t *task) withReason(err error) error {
	switch {
	case slices.ContainsFunc(t.failures, func(f failure) bool { return dfs.CodeOf(f.err) == dfs.OverLimit }):
		return dfs.Because(dfs.Throttled, err)
	case t.foundNoNameNode():
		return dfs.Because(dfs.NoNameNode, err)
	}
	return err
}

// foundNoNameNode tells whether each address that was tried refuses connections, or has another program.
func (t *task) foundNoNameNode() bool {
	for _, f := range t.failures {
		if !f.noNameNode {
			return false
		}
	}
	return len(t.failures) > 0
}

// unanswered words the error of givenUp.
func (t *task) unanswered(ctx context.Context) error {
	tried := t.reasons()
	if tried == "" {
		tried = "no NameNode was contacted"
	}
	interrupted := slices.ContainsFunc(t.failures, func(f failure) bool { return f.interrupted })
	scanInterrupted := interrupted && t.route.Is(protocol.Scans)
	if scanInterrupted && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		tried += "; this request goes through the whole namespace, and may need a longer --timeout"
	}
	switch cause := ctx.Err(); {
	case t.maybe: // a try may have been carried out
		return &dfs.Error{
			Code:    dfs.UnknownOutcome,
			Message: "it may have happened, but no NameNode confirmed it; look before you try again (" + tried + ")",
			Cause:   errors.New(tried), // for callers that word the error themselves
		}
	case cause == nil: // DoAt, whose single try has failed while ctx goes on
		return dfs.Errorf(dfs.Unavailable, "the NameNode did not respond (%s)", tried)
	case errors.Is(cause, context.Canceled):
		why := "the request was canceled"
		if given := context.Cause(ctx); given != cause {
			why = given.Error()
		}
		return dfs.Errorf(dfs.Unavailable, "%s (%s): %w", why, tried, cause)
	case len(t.failures) == 0:
		return dfs.Errorf(dfs.Timeout, "the request timed out before a NameNode could be contacted: %w", cause)
	}
	return &dfs.Error{
		Code:    dfs.Unavailable,
		Message: "no NameNode responded in time; is the cluster up, and a majority of its NameNodes? (" + tried + ")",
		Cause:   ctx.Err(),
	}
}

// reasons lists the last failure of each address, for an error message.
func (t *task) reasons() string {
	var reasons []string
	for _, f := range t.failures {
		reasons = append(reasons, f.reason())
	}
	return strings.Join(reasons, "; ")
}

// allForeign tells whether a program other than a NameNode has responded at every known address, so that waiting
// cannot help. It is false after a 5xx response, which may come from a proxy whose NameNode will be back.
func (t *task) allForeign(known []string) bool {
	if t.maybe { // a try may have been carried out, so the call must wait for its result
		return false
	}
	for _, f := range t.failures {
		if !f.foreign || f.mayHaveApplied { // a 5xx response sets mayHaveApplied
			return false
		}
	}
	return len(t.failures) >= len(known)
}
