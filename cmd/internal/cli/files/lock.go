package files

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
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
)

const lockPause = 250 * time.Millisecond // between two tries

func lockCommand(r *verb.Run) *cobra.Command {
	return verb.Family("lock", "Take turns with others, by advisory locks on paths", lockRunCommand(r), lockAcquireCommand(r), lockLsCommand(r),
		lockTokenCommand(r, "renew", "Begin the time of a lock anew", (*client.Client).Renew),
		lockTokenCommand(r, "release", "Give a lock up", (*client.Client).Release))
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
		if _, err := arguments.RemotePath(path); err != nil || options.TTL <= 0 {
			return client.Lease{}, cmp.Or(err, arguments.Errorf("--ttl must be above zero, like 30s"))
		}
		for until := time.Now().Add(*wait); ; <-time.After(lockPause) {
			if lease, err := c.Lock(ctx, path, options); !errors.Is(err, client.ErrLocked) || time.Now().After(until) {
				return lease, err
			}
		}
	}
}

func lockRunCommand(r *verb.Run) *cobra.Command {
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
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		lease, err := take(ctx, c, args[0])
		if err != nil {
			return err
		}
		return c.Hold(ctx, lease, func(ctx context.Context) error {
			child := exec.CommandContext(ctx, args[1], args[2:]...)
			r.Attach(child)
			child.WaitDelay = lease.TTL / 6
			child.Env = append(os.Environ(), fmt.Sprint("DFS_LOCK_TOKEN=", lease.Token))
			child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) }
			err := child.Run()
			if code := child.ProcessState.ExitCode(); code > 0 {
				return verb.ChildExit(code)
			}
			return err
		})
	})
	return command
}

func lockAcquireCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "acquire PATH",
		Short:   "Take a lock and print its token",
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

func lockTokenCommand(r *verb.Run, name, short string, do func(*client.Client, context.Context, uint64) error) *cobra.Command {
	return &cobra.Command{
		Use: name + " TOKEN", Short: short, Example: "  dfs lock " + name + ` "$token"`, Args: cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: r.With(func(ctx context.Context, c *client.Client, args []string) error {
			token, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return arguments.Errorf("TOKEN is the number that 'dfs lock acquire' has printed, not %q", args[0])
			}
			if err := do(c, ctx, token); err != nil || !r.JSON {
				return err
			}
			return r.PrintLine(map[string]uint64{"token": token})
		}),
	}
}

func lockLsCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "ls [PATH]",
		Short:   "List the locks that cover a path or lie below it",
		Example: `  dfs lock ls /jobs`,
		Args:    cobra.MaximumNArgs(1),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		locks, err := c.Locks(ctx, orRoot(args)[0])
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
