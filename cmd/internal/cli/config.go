package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
)

func (a *app) config() *cobra.Command {
	return verb.Family("config", "Look at the config files of daemons", &cobra.Command{
		Use:   "check FILE",
		Short: "Tell whether the daemons would start with a config file",
		Long: `Tell whether the daemons would start with a config file and this environment.
Secret files and certificates are read, so run it as the user of the daemons. No
port or directory is opened, nobody is called, and nothing is changed: it can run
beside the daemons. The exit code is 2 when the file will not do.`,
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
