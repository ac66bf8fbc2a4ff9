package operator

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func statusCommand(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show whether the data is safe, what is broken, and what to do",
		Long: `Show the state of the cluster, its cause, and what to do about it:

  HEALTHY    no action is needed
  REPAIRING  something is broken, and the cluster is repairing it
  AT RISK    an administrator has to act
  NO QUORUM  there is no leader, so nothing can be changed

HEALTHY does not mean that a machine may be stopped: the line "May stop" says that.
OPEN beside the state means that everyone on the network has full access. The command
needs the metrics grant, and works without a leader.

The exit code is 0 if the cluster is healthy, 1 if not, and 3 if no NameNode responds.`,
		Example: "  dfs status\n  dfs status --json | jq -r '.findings[].cause'",
		Args:    cobra.NoArgs,
		RunE: orWithSecret(run, operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			status, err := subcommand.SettledStatus(ctx, c)
			if err != nil {
				return err
			}
			if run.JSON {
				err = run.PrintJSON(status)
			} else {
				s := display.Screen{Colour: run.Colours()}
				s.Status(&status)
				_, err = io.WriteString(run.Stdout, s.String())
				err = cmp.Or(err, run.PrintLines(subcommand.AdminNote(ctx, c, status.Advice)))
			}
			if err == nil && status.State != health.Healthy {
				return subcommand.ErrReported
			}
			return err
		}, subcommand.Unannounced)),
	}
}

// orWithSecret wraps a RunE so that it is retried with the cluster's secret if the key from a server's env file is
// rejected, or no NameNode responds. The secret works where that key may not: the key may be disabled, and a NameNode
// that was started without a quorum knows only the keys of its last snapshot.
func orWithSecret(run *subcommand.Run, do func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(command *cobra.Command, args []string) error {
		err := do(command, args)
		refused := dfs.CodeOf(err) == dfs.Unauthenticated
		if !refused && !dfs.Unanswered(err) {
			return err
		}
		file := fallbackSecret(run)
		if file == "" {
			return err
		}
		if refused {
			run.Notice(fmt.Sprintf("asking with the secret in %s instead of $DFS_KEY: %s", file, dfs.MessageOf(err)))
		}
		run.SecretFile = file
		return do(command, args)
	}
}

// fallbackSecret returns the secret file that orWithSecret can retry with, or "". There is one only if the
// environment comes from the env file of a server, and no flag has chosen a credential.
func fallbackSecret(run *subcommand.Run) string {
	if run.SecretFile != "" || run.Cluster != "" {
		return ""
	}
	// The env file of a server sets the key named admin, and the server's ID.
	key, err := credential.ParseKey(arguments.EnvOr("DFS_KEY", ""))
	hasAdminKey := err == nil && key.ID == "admin"
	if !hasAdminKey || arguments.EnvOr(arguments.ServerIDVariable, "") == "" {
		return ""
	}
	file := arguments.EnvOr(arguments.SecretFileVariable, "")
	if _, err := credential.ReadSecrets(file); err != nil {
		return ""
	}
	return file
}

func topCommand(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "top",
		Short: "Watch the cluster live",
		Long: `Show the state from 'dfs status', the traffic, every daemon and the latest events,
refreshed until Ctrl-C. It keeps running through failovers and outages. If the output
is not a terminal, frames are appended; --json prints one status per line.`,
		Example: "  dfs top\n  dfs top --count 1",
		Args:    cobra.NoArgs,
	}
	interval := command.Flags().Duration("interval", 2*time.Second, "time between two frames")
	count := command.Flags().Int("count", 0, "exit after this many frames; 0 for never")
	frame := 1 // declared outside RunE, so that a retry by orWithSecret goes on counting
	command.RunE = orWithSecret(run, operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
		if *interval < pollInterval || *count < 0 {
			return arguments.Errorf("--interval must be at least %s, and --count cannot be negative", pollInterval)
		}
		// Redraw the screen, in place of appending frames.
		live := subcommand.IsTerminal(run.Stdout) && !run.JSON && *count == 0
		if live {
			fmt.Fprint(run.Stdout, display.EnterFullScreen)
			defer fmt.Fprint(run.Stdout, display.LeaveFullScreen)
		}
		var history health.History
		for ; ; frame++ {
			if err := showFrame(ctx, run, c, &history, live); err != nil {
				return err
			}
			if frame == *count || dfs.Sleep(ctx, *interval) != nil {
				return nil
			}
		}
	}, subcommand.Unannounced))
	return command
}

// showFrame shows one frame of 'dfs top'. If no NameNode responds, the frame says so. history holds the events and the
// traffic for the frame: showFrame refreshes it, or leaves it as it is if that request fails.
func showFrame(ctx context.Context, run *subcommand.Run, c *admin.Client, history *health.History, live bool) error {
	status, err := c.Status(ctx)
	var text string
	switch {
	case ctx.Err() != nil: // Ctrl-C
		return nil
	case err != nil && !dfs.Unanswered(err):
		return err
	case err != nil && fallbackSecret(run) != "": // orWithSecret will retry with the secret
		return err
	case err != nil && run.JSON:
		run.Notice(err.Error())
		return nil
	case err != nil:
		text = fmt.Sprintf("NO RESPONSE at %s: %s\n", display.Time(time.Now()), display.Sentence(err.Error()))
	case run.JSON:
		return run.PrintLine(status)
	default: // a frame for people
		historyCtx, cancel := context.WithTimeout(ctx, subcommand.StatusTimeout)
		defer cancel()
		if fresh, err := c.History(historyCtx, time.Time{}); err == nil {
			*history = fresh
		}
		s := display.Screen{Colour: run.Colours()}
		s.Top(&status, history)
		text = s.String()
	}
	if live {
		_, err = io.WriteString(run.Stdout, display.Frame(text, terminalRows()))
	} else {
		_, err = fmt.Fprintln(run.Stdout, text)
	}
	return err
}

// terminalRows returns the height of the terminal, or 0 if it is unknown.
func terminalRows() int {
	size, err := unix.IoctlGetWinsize(int(os.Stdout.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Row)
}

func adminEvents(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "events",
		Short: "List the events of the cluster and the changes that operators made",
		Long: `List the last 1,000 events of the cluster, oldest first: elections, findings of
'dfs status' that began or ended, new DataNodes, and each change to nodes, keys or secrets:
"ordered" if a person made it, "automatic" if the cluster did. The command needs the metrics
grant, and works without a leader.
For changes of files use 'dfs watch'; the audit log shows who made them.`,
		Example: "  dfs admin events --since 1h\n  dfs admin events --follow --json",
		Args:    cobra.NoArgs,
	}
	since := command.Flags().Duration("since", 0, "only events up to this age, like 1h or 7d; 0 for all")
	follow := command.Flags().BoolP("follow", "f", false, "keep printing new events until Ctrl-C")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
		var from time.Time
		if *since < 0 {
			return arguments.Errorf("--since cannot be negative; use 1h for the last hour")
		} else if *since > 0 {
			from = time.Now().Add(-*since)
		}
		// An event may reach a NameNode after later ones, so all are fetched each time.
		var printed []health.Event // the events of the last response
		for {
			history, err := c.History(ctx, from)
			switch {
			case *follow && ctx.Err() != nil:
				return nil
			case *follow && dfs.Unanswered(err): // keep following through an outage
				run.Notice(err.Error())
				history.Events = printed // nothing new, and nothing to print again after the outage
			case err != nil:
				return err
			}
			for _, e := range history.Events {
				if slices.Contains(printed, e) {
					continue
				}
				if err := run.Show(e, "%s  %-9s %s", display.Time(e.Time), display.Line(e.Kind), display.Line(e.Message)); err != nil {
					return err
				}
			}
			printed = history.Events
			if !*follow || dfs.Sleep(ctx, 2*time.Second) != nil {
				return nil
			}
		}
	})
	return command
}
