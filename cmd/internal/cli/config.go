package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/server"
	"github.com/dfs-go/dfs-go/server/roles"
)

func (a *app) config() *cobra.Command {
	var dir string
	check := &cobra.Command{
		Use:   "check FILE",
		Short: "Check whether a server or daemons would start with a config file",
		Long: `Check whether a server, or separate daemons, would start with a config file on this machine,
with this environment. It reads secret files, certificates and the identity of each directory,
so run it as the user of the daemons. It changes nothing and can run beside them.

A file is judged as a server's if it lies in a server's directory, if the server on
this machine has it as --config, or with --server.
It does not contact the cluster or find ports that are in use: 'dfs doctor' does.
The exit code is 2 if a daemon would not start.`,
		Example: "  dfs config check /var/lib/dfs/config.yaml\n  dfs config check --server /var/lib/dfs new.yaml\n  dfs config check /etc/dfs/namenode.yaml",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			daemons, err := a.describe(dir, args[0])
			if err != nil {
				return err
			}
			for _, d := range daemons {
				if err := d.Check(); err != nil {
					return err
				}
			}
			if err := roles.CheckOverlap(daemons...); err != nil {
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
	}
	check.Flags().StringVar(&dir, "server", "", "judge the file as that of the server in `DIRECTORY`, which need not exist yet")
	return subcommand.Family("config", "Work with config files", check)
}

// describe returns the daemons that a config file would start: the roles of the server in dir, or, if dir is "", of
// the server that the file belongs to. A file that belongs to no server describes separate daemons.
func (a *app) describe(dir, file string) ([]roles.Description, error) {
	if dir == "" {
		dir = server.DirOf(file)
	}
	if dir == "" {
		return a.console.Loader().Describe(file)
	}
	return server.Describe(a.console, dir, file)
}
