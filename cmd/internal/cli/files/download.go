package files

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// downloadFlags are the flags of 'dfs download'.
type downloadFlags struct {
	treeFlags
	partial bool // keep what has arrived of an interrupted file
}

func downloadCommand(r *subcommand.Run) *cobra.Command {
	var chunks int // --parallel; 0 for the default
	flags := downloadFlags{Existing: transfer.Overwrite, Checksum: true}
	command := &cobra.Command{
		Use:     "download SRC... [DST]",
		Aliases: []string{"get"},
		Short:   "Fetch files",
		Long: `Fetch files. DST is a local file or directory; without it the file goes into
the working directory under its own name. DST "-" is standard output.

Every byte is verified before it is written. DST is replaced when all of it has
arrived, and left alone when something fails. It keeps its permissions, and its
owner where that is possible. A new file or directory gets the stored mode, less the
umask. A named pipe or a device is written to directly.
A killed download resumes if the file is unchanged; with --partial or -r, so does one
that Ctrl-C has stopped.

` + treeHelp,
		Example: `  dfs download /backup/big.bin restored.bin
  dfs download '/logs/*.log' .
  dfs download -r --preserve /photos restored
  dfs download /backup/dir.tar - | tar x`,
		Args: cobra.MinimumNArgs(1),
	}
	f := command.Flags()
	f.IntVar(&chunks, "parallel", 0, "most chunks fetched at once (default 4)")
	f.BoolVar(&flags.partial, "partial", false, "keep what has arrived of a file when the download is interrupted")
	flags.add(command)
	flags.addKept(command) // --no-owner, --no-xattrs, --hard-links
	command.ValidArgsFunction = completeMixed(r, func(n int, _ string) bool { return n == 0 })
	command.RunE = func(command *cobra.Command, args []string) error {
		atOnce, err := parallel(command, chunks)
		if err != nil {
			return err
		}
		return r.With(func(ctx context.Context, c *client.Client, args []string) error {
			last := max(1, len(args)-1) // the last argument is DST, unless it is the only one
			return downloadAll(ctx, r, c, args[:last], args[last:], &flags)
		}, atOnce)(command, args)
	}
	return command
}

// downloadAll downloads the sources in args. rest holds DST, or is empty for the working directory.
func downloadAll(ctx context.Context, r *subcommand.Run, c *client.Client, args, rest []string, flags *downloadFlags) error {
	dst := append(rest, ".")[0]
	if dst == "" {
		return arguments.Errorf("DST is empty: name a file or directory, or leave it out")
	}
	if err := checkLocal(dst, prefixLike); err != nil { // refuses a DST like dfs:/x
		return err
	}
	// Without -r or a flag that selects files, a download replaces its target without comparing. Its dry run goes
	// through the transfer of trees, which would skip an equal file unless IgnoreTimes is set.
	flags.IgnoreTimes = flags.IgnoreTimes || !flags.recursive && !flags.conditional()
	sources, err := expandAll(ctx, r, c, args)
	if err != nil {
		return err
	}
	if info, err := os.Stat(dst); len(sources) > 1 && (err != nil || !info.IsDir()) {
		return arguments.Errorf("%s is not a directory, and several sources need one", dst)
	}
	b := &bulk{r: r, c: c, dry: flags.DryRun, transfers: true, downloads: true, noProgress: flags.noProgress}
	// look tells together which sources may be downloaded concurrently. An empty Entry makes a source run alone.
	look := func(ctx context.Context, source string) (client.Entry, error) {
		file, err := b.source(ctx, source)
		if old, statErr := os.Lstat(localTarget(posix.Unescape(file.Name), rest)); statErr == nil && !old.Mode().IsRegular() {
			return client.Entry{}, err // the local target is no regular file: run alone
		}
		return file, err
	}
	return together(ctx, b, sources, look, func(r *subcommand.Run, source string) error {
		path, name, err := remoteSource(source)
		if err != nil {
			return err
		}
		local := localTarget(posix.Unescape(name), rest)
		if flags.recursive || flags.compares() { // -r, a dry run or a filter needs the transfer of trees
			if err := checkTarget(ctx, c, path, local, &flags.treeFlags); err != nil {
				return err
			}
			return placeTree(r, operands{source, dst, filepath.Clean(dst), filepath.Clean(local)}, flags.treeFlags, func(to string, flags *treeFlags) error {
				return moveTree(ctx, r, c, transfer.DownloadTree, path.String(), to, flags)
			})
		}
		// A file that a pattern has matched must not be written through a symbolic link in the directory DST.
		if info, err := os.Lstat(local); local != dst && !slices.Contains(args, source) && err == nil && info.Mode().Type() == fs.ModeSymlink {
			return dfs.Errorf(dfs.Exists, "%s is a symbolic link, and a pattern writes through none; remove it, or name the file", local)
		}
		file, err := fetch(ctx, r, c, path, local, flags)
		if err == nil && r.JSON && local != "-" {
			err = r.PrintJSON(file)
		}
		return err
	})
}

// checkTarget runs before a tree download. It refuses the arguments that the download of a single file would
// refuse.
func checkTarget(ctx context.Context, c *client.Client, path dfs.Path, local string, flags *treeFlags) error {
	if local == "-" {
		return arguments.Errorf("standard output takes one file as it is; name a directory or a file as DST")
	}
	stat := c.Stat
	if flags.recursive {
		stat = c.Lstat
	}
	entry, err := stat(ctx, path.String())
	switch {
	case err != nil:
		return err
	case entry.IsDir() && !flags.recursive:
		return needsRecursion(path.String())
	case entry.Type != client.TypeFile: // only a file needs an existing local directory
		return nil
	}
	dir := local[:strings.LastIndexByte(local, '/')+1] + "."
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return dfs.Errorf(dfs.NotFound, "%s: there is no directory %s", local, filepath.Clean(dir))
	}
	return nil
}

// localTarget returns where the file called name goes: a local path, or "-" for standard output. rest holds DST,
// or is empty. A file that is itself called "-" becomes "./-", so that it is not taken for standard output.
func localTarget(name string, rest []string) string {
	directory := "."
	if len(rest) > 0 {
		if number, open := client.Descriptor(rest[0]); open && number == syscall.Stdout {
			return "-" // another name of standard output, like /dev/stdout
		}
		if info, err := os.Stat(rest[0]); rest[0] == "-" || err != nil || !info.IsDir() {
			return rest[0]
		}
		directory = rest[0]
	}
	local := filepath.Join(directory, name)
	if local == "-" {
		return "./-"
	}
	return local
}

// fetch downloads one file to local, or to standard output for "-". It shows no progress bar if the content goes
// to the terminal.
func fetch(ctx context.Context, r *subcommand.Run, c *client.Client, path dfs.Path, local string, flags *downloadFlags) (file client.Layout, err error) {
	if path.IsRoot() {
		return file, dfs.Errorf(dfs.IsDirectory, "/ is a directory; name a file")
	}
	var bar *progress
	defer func() { bar.end(err) }()
	var saving thrift // collects garbage early during a long transfer
	defer saving.end()
	options := client.DownloadOptions{Progress: func(n int64) { bar.add(n); saving.add(n) }}
	options.Resumed, options.KeepPartial, options.Preserve = options.Progress, flags.partial, flags.Preserve
	options.NoOwner, options.NoXattrs = flags.NoOwner, flags.NoXattrs
	if !flags.noProgress && (local != "-" || !subcommand.IsTerminal(r.Stdout)) {
		options.Start = func(size int64) { bar = newProgress(ctx, r, path.Name(), size) }
	}
	if local == "-" {
		return c.Download(ctx, path.String(), r.Stdout, options)
	}
	return c.DownloadFile(ctx, path.String(), local, options)
}
