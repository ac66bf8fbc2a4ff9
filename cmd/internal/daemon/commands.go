package daemon

import (
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// Commands are those of dfs that run daemons. Verbose is asked when one begins.
func (c *Console) Commands(verbose *bool) []*cobra.Command {
	return []*cobra.Command{c.server(), c.nameNode(), c.dataNode(), c.dev(verbose)}
}

// Manual returns the help of the command namenode or datanode, whose flags cobra does not know;
// "" for any other.
func Manual(command string) string {
	var text strings.Builder
	output := io.Writer(&text)
	c, help := &Console{Stdout: &output}, source{args: []string{"-help"}}
	switch command { // both return flag.ErrHelp
	case "namenode":
		_, _, _ = c.loadNameNode(help)
	case "datanode":
		_, _, _ = c.loadDataNode(help)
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
