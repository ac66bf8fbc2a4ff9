package files

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func checksumCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "checksum PATH...",
		Short: "Print the SHA-256 and the CRC-32C of files",
		Long: `Print the SHA-256, the CRC-32C and the path of files. For the SHA-256 all of a file is read.

Compare files by SHA-256, or with 'dfs check'. The CRC-32C only detects damage: files
with different content can have the same, and those that end in their own CRC do.`,
		Example: `  dfs checksum /backup/big.bin
  dfs checksum --crc32c '/backup/*'`,
		Args: cobra.MinimumNArgs(1),
	}
	quick := command.Flags().Bool("crc32c", false, "only the CRC-32C, which is known without reading")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachPath(ctx, r, c, args, func(path dfs.Path) error {
			if *quick {
				sum, err := c.CRC32C(ctx, path.String())
				if err != nil {
					return err
				}
				return r.Show(map[string]any{"path": path, "crc32c": dfs.Checksum(sum)}, "%08x  %s", sum, display.Quoted(path.String()))
			}
			strong, weak := sha256.New(), dfs.NewHash()
			if _, err := c.Download(ctx, path.String(), io.MultiWriter(strong, weak), client.DownloadOptions{}); err != nil {
				return err
			}
			sha, crc := hex.EncodeToString(strong.Sum(nil)), dfs.Checksum(weak.Sum32())
			return r.Show(map[string]any{"path": path, "sha256": sha, "crc32c": crc}, "%s  %s  %s", sha, crc, display.Quoted(path.String()))
		})
	})
	return command
}
