package subcommand

import (
	"context"
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Exit codes.
const (
	exitDone       = 0
	exitFailed     = 1 // for a status command: something needs attention
	exitUsage      = 2
	exitNoResponse = 3 // for a status command: no NameNode responded
	ExitHeld       = 4 // of an exclusive mount: somebody else holds its root
)

// ErrReported fails a run whose errors have been printed already.
var ErrReported = errors.New("some of it failed")

// errMisused is like ErrReported, but one of the printed errors was a usage error, so the exit code is exitUsage.
var errMisused = errors.New("some of it makes no sense")

// NoResponse marks an error as meaning that no NameNode responded, which has an exit code of its own.
func NoResponse(cause error) error { return &noResponseError{cause} }

type noResponseError struct{ cause error }

func (e *noResponseError) Error() string { return e.cause.Error() }

func (e *noResponseError) Unwrap() error { return e.cause }

// Held marks an error as meaning that somebody else holds a lock, which has the exit code ExitHeld.
func Held(cause error) error { return &heldError{cause} }

type heldError struct{ cause error }

func (e *heldError) Error() string { return e.cause.Error() }

func (e *heldError) Unwrap() error { return e.cause }

// ChildExit ends a run with the exit code of a command that it has run.
type ChildExit int

func (e ChildExit) Error() string { return fmt.Sprintf("the command exited with code %d", int(e)) }

// ExitCode returns the exit code for a run that ended with err. It also prints err on one line, unless err is a
// ChildExit or has been printed already.
func (r *Run) ExitCode(err error) int {
	var usage *arguments.Error
	var child ChildExit
	switch {
	case err == nil:
		return exitDone
	case errors.As(err, &usage):
		r.Complain(err)
		return exitUsage
	case errors.As(err, new(*noResponseError)):
		r.Complain(err)
		return exitNoResponse
	case errors.As(err, new(*heldError)):
		r.Complain(err)
		return ExitHeld
	case errors.As(err, &child):
		return int(child)
	case errors.Is(err, ErrReported): // printed already, as is errMisused
		return exitFailed
	case errors.Is(err, errMisused):
		return exitUsage
	}
	r.Complain(err)
	return exitFailed
}

// Each calls f for every argument. It prints each failure and goes on, and then returns an error that ExitCode does
// not print again. With a single argument it just returns the error of f.
func Each[T any](ctx context.Context, r *Run, args []T, f func(T) error) error {
	if len(args) == 1 {
		return f(args[0])
	}
	failed, misused := false, false
	for _, arg := range args {
		if ctx.Err() != nil {
			return dfs.Errorf(dfs.Unavailable, "interrupted before %v", arg)
		}
		err := f(arg)
		if err == nil {
			continue
		}
		if stdout, ok := r.Stdout.(*output); ok && stdout.err != nil {
			return err // standard output is broken, so further results would be lost
		}
		alreadyPrinted := errors.Is(err, ErrReported) || errors.Is(err, errMisused)
		if !alreadyPrinted {
			r.Complain(err)
		}
		failed = true
		if _, isUsageError := errors.AsType[*arguments.Error](err); isUsageError {
			misused = true
		}
	}
	switch {
	case misused:
		return errMisused
	case failed:
		return ErrReported
	}
	return nil
}
