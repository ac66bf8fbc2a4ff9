package cli

import (
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func manCommand(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:     "man DIR",
		Short:   "Write a manual page for each command into a local directory",
		Example: "  dfs man ~/.local/share/man/man1 && man dfs-sync",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o777); err != nil {
				return err
			}
			for _, command := range root.Commands() {
				if manual := daemonManual(command.Name()); manual != "" {
					command.Long = "```\n" + manual + "```"
				}
			}
			root.DisableAutoGenTag = true
			return doc.GenManTree(root, &doc.GenManHeader{Source: "DFS-Go " + dfs.Version, Manual: "DFS-Go"}, args[0])
		},
	}
}
