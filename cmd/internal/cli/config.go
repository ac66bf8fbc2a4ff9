package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon"
)

func (a *app) config() *cobra.Command {
	return verb.Family("config", "Work with the config files of daemons", &cobra.Command{
		Use:   "check FILE",
		Short: "Check whether the daemons would start with a config file",
		Long: `Check whether the daemons of a config file would start on this machine, with this
environment. It reads secret files, certificates and the identity of each directory,
so run it as the user of the daemons. It changes nothing and can run beside them.

It reads the file as separate daemons do, not as 'dfs server' does.
It does not contact the cluster or find ports that are in use: 'dfs doctor' does.
The exit code is 2 if a daemon would not start.`,
		Example: "  dfs config check /etc/dfs/namenode.yaml",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			daemons, err := a.console.Describe(args[0])
			if err != nil {
				return err
			}
			for _, d := range daemons {
				if err := d.Check(); err != nil {
					return err
				}
			}
			if err := daemon.CheckOverlap(daemons...); err != nil {
				return arguments.Errorf("%s: %s", args[0], err)
			}
			if a.JSON {
				return a.PrintJSON(map[string]any{"daemons": daemons})
			}
			for _, d := range daemons {
				line := strings.TrimSpace(string(d.Role)+" "+d.ID) + ": good; listens on " + strings.Join(d.Listen, ", ")
				if d.Dirs != nil {
					line += "; keeps its state in " + strings.Join(d.Dirs, ", ")
				}
				if err := a.Say("%s", line); err != nil {
					return err
				}
			}
			return nil
		},
	})
}
