package files

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func statCommand(r *subcommand.Run) *cobra.Command {
	var chunks bool
	command := &cobra.Command{
		Use:   "stat PATH...",
		Short: "Show the metadata of files and directories",
		Long:  "Show the metadata of a file, directory or symbolic link. --json includes the chunks of a file.",
		Example: `  dfs stat /backup/big.bin
  dfs stat --chunks /backup/big.bin`,
		Args: cobra.MinimumNArgs(1),
	}
	command.Flags().BoolVar(&chunks, "chunks", false, "list the chunks and the DataNodes that store them")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return subcommand.Each(ctx, r, args, func(arg string) error {
			return eachPath(ctx, r, c, []string{arg}, func(path dfs.Path) (err error) {
				if strings.HasSuffix(arg, "/") { // the directory that a link leads to
					if path, err = realPath(ctx, c, path); err != nil {
						return err
					}
				}
				return statOne(ctx, r, c, path, chunks)
			})
		})
	})
	return command
}

func statOne(ctx context.Context, r *subcommand.Run, c *client.Client, path dfs.Path, chunks bool) error {
	entry, err := c.Lstat(ctx, path.String())
	if err != nil {
		return err
	}
	isFile := entry.Type == client.TypeFile
	var file client.Layout
	if isFile && (chunks || r.JSON) {
		if file, err = c.Layout(ctx, path.String()); err != nil {
			return err
		}
	}
	switch {
	case r.JSON && isFile:
		return r.PrintJSON(file)
	case r.JSON:
		return r.PrintJSON(entry)
	}
	t := display.NewTable(r.Stdout)
	t.Row("path", path)
	t.Row("type", entry.Type)
	t.Row("changed", display.Time(entry.MTime))
	t.Row("inode", entry.Inode)
	if isFile {
		t.Row("size", fmt.Sprintf("%s (%d bytes)", health.Size(entry.Size), entry.Size))
		t.Row("replication", entry.Replication)
		t.Row("chunks", fmt.Sprintf("%d of %s at most", entry.Chunks, health.Size(entry.ChunkSize)))
	}
	if entry.Holes > 0 {
		t.Row("holes", fmt.Sprintf("%s (%d bytes)", health.Size(entry.Holes), entry.Holes))
	}
	if entry.Links > 1 {
		t.Row("links", entry.Links)
	}
	if entry.Version != 0 {
		t.Row("version", entry.Version)
	}
	for name, value := range entry.Attributes.All() {
		t.Row(name, value)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if chunks && isFile {
		return printChunks(r, file)
	}
	return nil
}

func printChunks(r *subcommand.Run, file client.Layout) error {
	t := display.NewTable(r.Stdout)
	head := []any{"CHUNK", "SIZE", "CRC32C", "DATANODES", "SHA256"}
	if !slices.ContainsFunc(file.Chunks, func(c client.Chunk) bool { return c.SHA256 != "" }) {
		head = head[:4] // without the column SHA256
	}
	t.Row(head...)
	for _, chunk := range file.Chunks {
		var nodes []string
		for _, target := range chunk.Locations {
			nodes = append(nodes, string(target.ID))
		}
		cells := []any{chunk.ID, chunk.Size, chunk.CRC32C, strings.Join(nodes, ","), chunk.SHA256}
		t.Row(cells[:len(head)]...)
	}
	return t.Flush()
}
