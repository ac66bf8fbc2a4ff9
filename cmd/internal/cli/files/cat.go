package files

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func catCommand(r *subcommand.Run) *cobra.Command {
	var offset, length arguments.Size
	command := &cobra.Command{
		Use:   "cat PATH...",
		Short: "Print files, or a byte range of each",
		Long: `Print files to standard output, one after the other. Every byte is verified
before it is printed.

--offset and --length select a byte range of each file, and only the blocks that hold
it are fetched. A range may extend past the end of the file, but must not begin there.`,
		Example: `  dfs cat /logs/app.log | grep error
  dfs cat --offset 512 --length 16 /disk.img | xxd
  dfs cat --offset 4GiB /backup/big.bin > rest`,
		Args: cobra.MinimumNArgs(1),
	}
	f := command.Flags()
	f.Var(&offset, "offset", "first byte to print, like 512 or 4MiB")
	f.Var(&length, "length", "number of bytes to print (default: to the end)")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		count := int64(length)
		if !f.Changed("length") {
			count = client.ToTheEnd
		}
		return eachPath(ctx, r, c, args, func(path dfs.Path) error {
			_, err := c.ReadRange(ctx, path.String(), r.Stdout, int64(offset), count)
			return err
		})
	})
	return command
}
