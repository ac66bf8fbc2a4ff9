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

// endingAtHangup has client subcommands end in good order when their terminal does. That
// is often told twice, so it stays caught until they are over. Where it is ignored
// it stays ignored, as nohup wants it.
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

// ownsProcess marks the context of Execute. A run inside another program leaves the signals to that.
type ownsProcess struct{}

func untilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Value(ownsProcess{}) == nil {
		return context.WithCancel(ctx)
	}
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// secondSignal returns a channel that is closed by the second SIGINT or SIGTERM, which then does not end the process.
// The third does. The caller calls stop when it no longer watches the channel.
func secondSignal(ctx context.Context) (_ <-chan struct{}, stop func()) {
	signals := slices.DeleteFunc([]os.Signal{os.Interrupt, syscall.SIGTERM}, signal.Ignored)
	if ctx.Value(ownsProcess{}) == nil || len(signals) == 0 {
		return nil, func() {}
	}
	received, second, stopped := make(chan os.Signal, 2), make(chan struct{}), make(chan struct{})
	signal.Notify(received, signals...)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer signal.Stop(received)
		for range 2 {
			select {
			case <-received:
			case <-stopped:
				return
			}
		}
		close(second)
	})
	return second, func() {
		close(stopped)
		watching.Wait()
	}
}
