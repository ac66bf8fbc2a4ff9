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

// errMisused is ErrReported where one of the errors was the caller's mistake.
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

// ExitCode prints the error, if any, as the one line that a run ends with.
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

// Each runs f for every argument, reports what fails, and goes on.
func Each[T any](ctx context.Context, r *Run, args []T, f func(T) error) error {
	if len(args) == 1 { // ExitCode prints its error
		return f(args[0])
	}
	failed, misused := false, false
	for _, arg := range args {
		if ctx.Err() != nil {
			return dfs.Errorf(dfs.Unavailable, "interrupted before %v", arg)
		}
		if err := f(arg); err != nil {
			if printed, ok := r.Stdout.(*output); ok && printed.err != nil {
				return err // nothing more can be printed
			}
			if !errors.Is(err, ErrReported) && !errors.Is(err, errMisused) {
				r.Complain(err)
			}
			var usage *arguments.Error
			misused = misused || errors.As(err, &usage)
			failed = true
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
