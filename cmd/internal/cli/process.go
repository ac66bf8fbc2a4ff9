package cli

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
)

// endingAtHangup makes SIGHUP cancel the context of client subcommands, so that they stop cleanly when their
// terminal closes. SIGHUP often arrives twice, so it stays caught until the subcommand returns. If it was
// ignored at the start, as under nohup, it stays ignored.
//
// It changes the given commands and all below them, and returns its arguments.
func endingAtHangup(subcommands ...*cobra.Command) []*cobra.Command {
	for _, subcommand := range subcommands {
		endingAtHangup(subcommand.Commands()...)
		run := subcommand.RunE
		if run == nil {
			continue
		}
		subcommand.RunE = func(command *cobra.Command, args []string) error {
			ctx, stop := untilHangup(command.Context())
			defer stop()
			command.SetContext(ctx)
			return run(command, args)
		}
	}
	return subcommands
}

// ownsProcess is a context key that Execute sets. Without it, the program runs inside another program, such as a
// test, and must not catch signals.
type ownsProcess struct{}

// untilHangup returns a context that SIGHUP cancels, if the program may catch that signal.
func untilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Value(ownsProcess{}) == nil {
		return context.WithCancel(ctx)
	}
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// laterSignals returns channels that are closed by the second and the third SIGINT or SIGTERM. None of these signals
// ends the process until the caller calls stop.
func laterSignals(ctx context.Context) (atSecond, atThird <-chan struct{}, stop func()) {
	signals := slices.DeleteFunc([]os.Signal{os.Interrupt, syscall.SIGTERM}, signal.Ignored)
	if ctx.Value(ownsProcess{}) == nil || len(signals) == 0 {
		return nil, nil, func() {}
	}
	first, second, third := make(chan struct{}), make(chan struct{}), make(chan struct{})
	received := make(chan os.Signal, 3)
	stopped := make(chan struct{})
	signal.Notify(received, signals...)
	var watching sync.WaitGroup
	watching.Go(func() {
		for _, next := range []chan struct{}{first, second, third} {
			select {
			case <-received:
				close(next)
			case <-stopped:
				return
			}
		}
	})
	return second, third, func() {
		close(stopped)
		watching.Wait()
		signal.Stop(received)
	}
}
