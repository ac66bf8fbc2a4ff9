package files

import (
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
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
)

const lockPause = 250 * time.Millisecond // between two tries

func lockCommand(r *subcommand.Run) *cobra.Command {
	return subcommand.Family("lock", "Coordinate clients with advisory locks on paths", lockRunCommand(r), lockAcquireCommand(r), lockLsCommand(r),
		lockTokenCommand(r, "renew", "Restart the TTL of a lock", (*client.Client).Renew),
		lockTokenCommand(r, "release", "Release a lock", (*client.Client).Release))
}

// lockFlags adds the flags that describe a lock. It returns a function that acquires such a lock on a path, and
// retries until --wait has passed.
func lockFlags(command *cobra.Command) func(context.Context, *client.Client, string) (client.Lease, error) {
	var options client.LockOptions
	f := command.Flags()
	f.BoolVar(&options.Shared, "shared", false, "take a shared lock instead of an exclusive one")
	f.BoolVarP(&options.Deep, "recursive", "r", false, "also lock everything below PATH")
	f.StringVar(&options.Owner, "owner", "", "`TEXT` that identifies the holder to others")
	f.DurationVar(&options.TTL, "ttl", 30*time.Second, "how long the lock lasts without renewal")
	wait := f.Duration("wait", 0, "how long to wait for a conflicting lock")
	return func(ctx context.Context, c *client.Client, arg string) (client.Lease, error) {
		path, err := arguments.RemotePath(arg)
		if err != nil {
			return client.Lease{}, err
		}
		if options.TTL <= 0 || *wait < 0 {
			return client.Lease{}, arguments.Errorf("--ttl must be positive and --wait must not be negative; write them like 30s")
		}
		deadline := time.Now().Add(*wait)
		for {
			lease, err := c.Lock(ctx, path.String(), options)
			if !errors.Is(err, client.ErrLocked) || time.Now().After(deadline) {
				return lease, err
			}
			<-time.After(lockPause)
		}
	}
}

func lockRunCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "run PATH [--] COMMAND [ARG...]",
		Short: "Run a command while holding a lock",
		Long: `Run a command while holding a lock, and exit with its exit code. All arguments after
COMMAND are its own. It finds the fencing token in $DFS_LOCK_TOKEN.

The command runs in a process group of its own. When it ends, or the lock cannot be renewed,
its programs get SIGTERM, and SIGKILL before the lock is free. On Linux, that includes those in
other groups, as under timeout, unless they have both lost their parent and cleared their
environment. Start a program that is to outlive the lock with setsid. Ctrl-Z has no effect.`,
		Example: `  dfs lock run --wait 10m /jobs/nightly -- ./backup.sh`,
		Args:    cobra.MinimumNArgs(2),
	}
	take := lockFlags(command)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		lease, err := take(ctx, c, args[0])
		if err != nil {
			return err
		}
		return c.Hold(ctx, lease, func(ctx context.Context) error {
			child := exec.CommandContext(ctx, args[1], args[2:]...)
			r.Attach(child)
			child.Env = append(os.Environ(), fmt.Sprint("DFS_LOCK_TOKEN=", lease.Token))
			// If renewals fail, Hold ends ctx a sixth of the TTL before the lock may be lost. That is the time
			// that the programs have between SIGTERM and SIGKILL.
			err := runInGroup(child, lease.TTL/6)
			if code := child.ProcessState.ExitCode(); code > 0 {
				return subcommand.ChildExit(code)
			}
			if child.ProcessState != nil && ctx.Err() == nil { // not stopped by dfs itself
				if status, ok := child.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
					return subcommand.ChildExit(128 + int(status.Signal())) // as flock(1) and the shell report it
				}
			}
			return err
		})
	})
	return command
}

func lockAcquireCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "acquire PATH",
		Short:   "Acquire a lock and print its token",
		Example: `  token=$(dfs lock acquire --ttl 1h /data)`,
		Args:    cobra.ExactArgs(1),
	}
	take := lockFlags(command)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		lease, err := take(ctx, c, args[0])
		if err != nil {
			return err
		}
		return r.Show(map[string]uint64{"token": lease.Token}, "%d", lease.Token)
	})
	return command
}

// lockTokenCommand returns 'lock renew' or 'lock release'. do is the method of the client to call with the token.
func lockTokenCommand(r *subcommand.Run, name, short string, do func(*client.Client, context.Context, uint64) error) *cobra.Command {
	return &cobra.Command{
		Use: name + " TOKEN", Short: short, Example: "  dfs lock " + name + ` "$token"`, Args: cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: r.With(func(ctx context.Context, c *client.Client, args []string) error {
			token, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return arguments.Errorf("TOKEN is the number that 'dfs lock acquire' printed, not %q", args[0])
			}
			if err := do(c, ctx, token); err != nil || !r.JSON {
				return err
			}
			return r.PrintLine(map[string]uint64{"token": token})
		}),
	}
}

func lockLsCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "ls [PATH]",
		Short:   "List the locks that cover a path or are below it",
		Example: `  dfs lock ls /jobs`,
		Args:    cobra.MaximumNArgs(1),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		path, err := arguments.RemotePath(orRoot(args)[0])
		if err != nil {
			return err
		}
		locks, err := c.Locks(ctx, path.String())
		if err != nil {
			return err
		}
		if r.JSON {
			return r.PrintJSON(map[string]any{"locks": locks})
		}
		t := display.NewTable(r.Stdout)
		for i, l := range locks {
			if i == 0 {
				t.Row("TOKEN", "SHARED", "RECURSIVE", "TTL", "KEY", "OWNER", "PATH")
			}
			t.Row(l.Token, l.Shared, l.Deep, time.Duration(l.Seconds)*time.Second, l.Key, l.Owner, display.Quoted(l.Path))
		}
		return t.Flush()
	})
	return command
}
