package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func adminConfig(run *subcommand.Run) *cobra.Command {
	return subcommand.Family("config", "Show and change the settings of the cluster", configList(run), configGet(run), configSet(run), configUnset(run))
}

func configList(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List the settings of the cluster",
		Long: `List the settings of the cluster, with the value that applies and its source: the
cluster, a config file, or the default. Other settings belong to each machine, and
stand in its config file.`,
		Example: "  dfs admin config ls",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			config, err := c.Config(ctx)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(config)
			}
			table := tabwriter.NewWriter(run.Stdout, 0, 0, 2, ' ', 0)
			fmt.Fprintln(table, "KEY\tVALUE\tSOURCE\tMEANING")
			for _, s := range config.Settings {
				fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", dfs.Printable(s.Key), dfs.Printable(inEffect(&s)), dfs.Printable(s.Source), dfs.Printable(s.Help))
			}
			if err := table.Flush(); err != nil {
				return err
			}
			for _, s := range config.Settings {
				noteDifference(run, &s, s.Value)
			}
			if len(config.Unheard) > 0 {
				run.Notice("the trash does not expire until these NameNodes have reported their settings, or are removed: " + strings.Join(config.Unheard, ", "))
			}
			return nil
		}),
	}
}

// inEffect describes the value of a setting that applies now. Several values may apply at once: each server may have
// its own, and during the grace period after a change, the earlier value still applies to data that was stored before.
func inEffect(s *health.Setting) string {
	value := s.Value
	if s.PerServer && s.Differs {
		// Without the cluster's value, Difference lists only those of the config files, like "eu on a and b".
		filesOnly := health.Setting{Local: s.Local}
		value = filesOnly.Difference() + "; else " + cmp.Or(s.Cluster, s.Default)
	}
	if s.Earlier != "" {
		return s.Earlier + " until " + display.Time(s.SparedUntil) + ", then " + value
	}
	return value
}

func configGet(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "get KEY",
		Short:   "Print the current value of a setting",
		Example: "  dfs admin config get trash-expiry",
		Args:    configArguments(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			config, err := c.Config(ctx)
			if err != nil {
				return err
			}
			s, err := settingIn(config, args[0])
			if err != nil {
				return err
			}
			noteDifference(run, s, s.Value)
			if s.Earlier != "" {
				run.Notice(s.Key + " is " + inEffect(s))
			}
			return run.Show(s, "%s", dfs.Printable(s.Value))
		}),
	}
}

func configSet(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "set KEY VALUE",
		Short: "Change a setting for the whole cluster",
		Long: `Change a setting for the whole cluster. It takes effect within seconds, without a
restart, and is part of backups and off-site copies.

The command says what the value means, and what it deletes or cuts off. If there is
such a loss, it asks first on a terminal. After a change to a value that keeps less, such
as a shorter trash-expiry, what is already stored is spared for ten minutes. Set the
earlier value within that time, and nothing of it is lost.

If the config file of a server has another value, the cluster uses the one that deletes
less, such as the longer trash-expiry, and 'dfs status' reports the difference. Remove
the key from that file, or give --override-files.`,
		Example: "  dfs admin config set trash-expiry 30d\n  dfs admin config set audit true\n  dfs admin config set trash-expiry 7d --override-files",
		Args:    configArguments(2),
	}
	override := command.Flags().Bool("override-files", false, "ignore the values that are in config files now; a later edit of a file counts again")
	yes := yesFlag(command)
	command.RunE = run.With(func(ctx context.Context, c *client.Client, args []string) error {
		change := settingChange{run: run, client: c, key: args[0], value: args[1], override: *override, yes: *yes}
		return change.apply(ctx)
	})
	return command
}

func configUnset(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "unset KEY",
		Short:   "Remove the cluster's value of a setting",
		Long:    "Remove the cluster's value of a setting. Then that of the config files applies, or else the default.\nIt explains, asks and spares as 'dfs admin config set' does.",
		Example: "  dfs admin config unset trash-expiry",
		Args:    configArguments(1),
	}
	yes := yesFlag(command)
	command.RunE = run.With(func(ctx context.Context, c *client.Client, args []string) error {
		change := settingChange{run: run, client: c, key: args[0], yes: *yes}
		return change.apply(ctx)
	})
	return command
}

func yesFlag(command *cobra.Command) *bool {
	return command.Flags().BoolP("yes", "y", false, "do not ask on a terminal")
}

// configArguments returns a check for exactly count arguments: a known KEY, and if count is 2, a valid VALUE for it.
func configArguments(count int) cobra.PositionalArgs {
	return cobra.MatchAll(cobra.ExactArgs(count), func(_ *cobra.Command, args []string) error {
		key, err := clusterconfig.Lookup(args[0])
		if err == nil && count == 2 {
			_, err = key.Parse(args[1])
		}
		if err != nil {
			return arguments.Errorf("%s", dfs.MessageOf(err))
		}
		return nil
	})
}

// settingIn picks one setting from the cluster's configuration.
func settingIn(config admin.ClusterConfig, key string) (*health.Setting, error) {
	i := slices.IndexFunc(config.Settings, func(s health.Setting) bool { return s.Key == key })
	if i < 0 {
		return nil, dfs.Errorf(dfs.NotFound, "the leader does not know the setting %s; upgrade it", key)
	}
	return &config.Settings[i], nil
}

// noteDifference prints a notice if the cluster and the config files disagree on a setting. The notice includes
// the command that would end the difference by making wanted the value everywhere.
func noteDifference(run *subcommand.Run, s *health.Setting, wanted string) {
	if !s.Differs {
		return
	}
	effect := s.Value + " applies, which deletes least"
	if s.PerServer {
		effect = "each uses its own"
	}
	run.Notice(fmt.Sprintf("%s is %s, so %s; to end that: %s", s.Key, s.Difference(), effect, s.CommandFor(wanted)))
}
