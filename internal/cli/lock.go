package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/cli/arguments"
)

const lockPause = 250 * time.Millisecond // between two tries

func (a *app) lock() *cobra.Command {
	return family("lock", "Take turns with others, by advisory locks on paths", a.lockRun(), a.lockAcquire(), a.lockLs(),
		a.lockToken("renew", "Begin the time of a lock anew", (*client.Client).Renew),
		a.lockToken("release", "Give a lock up", (*client.Client).Release))
}

// lockFlags adds the flags of a lock, and returns what takes one by them.
func lockFlags(command *cobra.Command) func(context.Context, *client.Client, string) (client.Lease, error) {
	var options client.LockOptions
	f := command.Flags()
	f.BoolVar(&options.Shared, "shared", false, "together with other shared locks")
	f.BoolVarP(&options.Deep, "recursive", "r", false, "also all below PATH")
	f.StringVar(&options.Owner, "owner", "", "a `TEXT` that tells others who holds it")
	f.DurationVar(&options.TTL, "ttl", 30*time.Second, "how long it lasts without being renewed")
	wait := f.Duration("wait", 0, "how long to wait while somebody else holds it")
	return func(ctx context.Context, c *client.Client, path string) (client.Lease, error) {
		if _, err := remotePath(path); err != nil || options.TTL <= 0 {
			return client.Lease{}, cmp.Or(err, arguments.Errorf("--ttl must be above zero, like 30s"))
		}
		for until := time.Now().Add(*wait); ; <-time.After(lockPause) {
			if lease, err := c.Lock(ctx, path, options); !errors.Is(err, client.ErrLocked) || time.Now().After(until) {
				return lease, err
			}
		}
	}
}

// childExit ends a run with the exit code of a command that it has run.
type childExit int

func (e childExit) Error() string { return fmt.Sprintf("the command has ended with code %d", int(e)) }

func (a *app) lockRun() *cobra.Command {
	command := &cobra.Command{
		Use:   "run PATH -- COMMAND...",
		Short: "Run a command while holding a lock",
		Long: `Run a command while holding a lock, and end with its exit code. The command finds the token in
$DFS_LOCK_TOKEN. When the lock cannot be renewed it gets SIGTERM, and SIGKILL before the
lock ends. It has to end its own children.`,
		Example: `  dfs lock run --wait 10m /jobs/nightly -- ./backup.sh`,
		Args:    cobra.MinimumNArgs(2),
	}
	take := lockFlags(command)
	command.RunE = a.with(func(ctx context.Context, c *client.Client, args []string) error {
		lease, err := take(ctx, c, args[0])
		if err != nil {
			return err
		}
		return c.Hold(ctx, lease, func(ctx context.Context) error {
			child := exec.CommandContext(ctx, args[1], args[2:]...)
			child.Stdout, child.Stderr, child.WaitDelay = a.stdout.(*output).w, a.stderr, lease.TTL/6
			if _, closed := a.stdin.(closedInput); !closed {
				child.Stdin = a.stdin
			}
			child.Env = append(os.Environ(), fmt.Sprint("DFS_LOCK_TOKEN=", lease.Token))
			child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) }
			err := child.Run()
			if code := child.ProcessState.ExitCode(); code > 0 {
				return childExit(code)
			}
			return err
		})
	})
	return command
}

func (a *app) lockAcquire() *cobra.Command {
	command := &cobra.Command{
		Use:     "acquire PATH",
		Short:   "Take a lock and print its token",
		Example: `  token=$(dfs lock acquire --ttl 1h /data)`,
		Args:    cobra.ExactArgs(1),
	}
	take := lockFlags(command)
	command.RunE = a.with(func(ctx context.Context, c *client.Client, args []string) error {
		lease, err := take(ctx, c, args[0])
		if err != nil {
			return err
		}
		return a.show(map[string]uint64{"token": lease.Token}, "%d", lease.Token)
	})
	return command
}

func (a *app) lockToken(name, short string, do func(*client.Client, context.Context, uint64) error) *cobra.Command {
	return &cobra.Command{
		Use: name + " TOKEN", Short: short, Example: "  dfs lock " + name + ` "$token"`, Args: cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.with(func(ctx context.Context, c *client.Client, args []string) error {
			token, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return arguments.Errorf("TOKEN is the number that 'dfs lock acquire' has printed, not %q", args[0])
			}
			if err := do(c, ctx, token); err != nil || !a.json {
				return err
			}
			return a.printLine(map[string]uint64{"token": token})
		}),
	}
}

func (a *app) lockLs() *cobra.Command {
	command := &cobra.Command{
		Use:     "ls [PATH]",
		Short:   "List the locks that cover a path or lie below it",
		Example: `  dfs lock ls /jobs`,
		Args:    cobra.MaximumNArgs(1),
	}
	command.RunE = a.with(func(ctx context.Context, c *client.Client, args []string) error {
		locks, err := c.Locks(ctx, orRoot(args)[0])
		if err != nil {
			return err
		}
		if a.json {
			return a.printJSON(map[string]any{"locks": locks})
		}
		t := newTable(a.stdout)
		for i, l := range locks {
			if i == 0 {
				t.row("TOKEN", "SHARED", "RECURSIVE", "TTL", "KEY", "OWNER", "PATH")
			}
			t.row(l.Token, l.Shared, l.Deep, time.Duration(l.Seconds)*time.Second, l.Key, l.Owner, quoted(l.Path))
		}
		return t.Flush()
	})
	return command
}
