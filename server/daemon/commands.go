package daemon

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/server/roles"
)

// Daemons are the commands that run a NameNode or a DataNode alone.
func (c *Console) Daemons() []*cobra.Command { return []*cobra.Command{c.nameNode(), c.dataNode()} }

// Dev is the command that runs a whole cluster. Verbose is asked when it begins.
func (c *Console) Dev(verbose *bool) *cobra.Command { return c.dev(verbose) }

// Manual returns the help of the command namenode or datanode, whose flags cobra does not know;
// "" for any other.
func Manual(command string) string {
	var text strings.Builder
	loader, help := &roles.Loader{Stdout: &text}, roles.Source{Args: []string{"-help"}}
	switch command { // both return flag.ErrHelp
	case "namenode":
		_, _, _ = loader.LoadNameNode(help)
	case "datanode":
		_, _, _ = loader.LoadDataNode(help)
	}
	return text.String()
}

func (c *Console) nameNode() *cobra.Command {
	return &cobra.Command{
		Use:                "namenode [-flags]",
		Short:              "Run a NameNode",
		Example:            `  dfs namenode -addr=":8000" -meta-dir=./meta`,
		DisableFlagParsing: true,
		RunE:               func(command *cobra.Command, args []string) error { return c.NameNode(command.Context(), args) },
	}
}

func (c *Console) dataNode() *cobra.Command {
	return &cobra.Command{
		Use:                "datanode [-flags]",
		Short:              "Run a DataNode",
		Example:            `  dfs datanode -id=dn1 -addr=":9000" -namenode=http://localhost:8000 -data-dir=./data1`,
		DisableFlagParsing: true,
		RunE:               func(command *cobra.Command, args []string) error { return c.DataNode(command.Context(), args) },
	}
}
