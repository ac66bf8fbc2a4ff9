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
		setParallelism, err := parallel(command, chunks)
		if err != nil {
			return err
		}
		return r.With(func(ctx context.Context, c *client.Client, args []string) error {
			sourceCount := max(1, len(args)-1) // the last argument is DST, unless it is the only one
			return downloadAll(ctx, r, c, args[:sourceCount], args[sourceCount:], &flags)
		}, setParallelism)(command, args)
	}
	return command
}

// downloadAll downloads the sources in args. optionalDst holds DST, or is empty for the working directory.
func downloadAll(ctx context.Context, r *subcommand.Run, c *client.Client, args, optionalDst []string, flags *downloadFlags) error {
	dst := "."
	if len(optionalDst) > 0 {
		dst = optionalDst[0]
	}
	if dst == "" {
		return arguments.Errorf("DST is empty: name a file or directory, or leave it out")
	}
	if err := checkLocal(dst, prefixLike); err != nil { // refuses a DST like dfs:/x
		return err
	}
	// A plain download replaces even an equal file, and its dry run must say so. But a dry run is a tree transfer,
	// which skips equal files unless IgnoreTimes is set.
	if !flags.recursive && !flags.conditional() {
		flags.IgnoreTimes = true
	}
	sources, err := expandAll(ctx, r, c, args)
	if err != nil {
		return err
	}
	if len(sources) > 1 && !isLocalDirectory(dst) {
		return arguments.Errorf("%s is not a directory, and several sources need one", dst)
	}
	b := &bulk{r: r, c: c, dry: flags.DryRun, transfers: true, downloads: true, noProgress: flags.noProgress}
	// Sources are downloaded concurrently, unless something other than a regular file is at their local target.
	look := func(ctx context.Context, source string) (client.Entry, error) {
		file, err := b.source(ctx, source)
		local := localTarget(posix.Unescape(file.Name), optionalDst)
		if old, statErr := os.Lstat(local); statErr == nil && !old.Mode().IsRegular() {
			return runAlone, err
		}
		return file, err
	}
	return together(ctx, b, sources, look, func(r *subcommand.Run, source string) error {
		path, name, err := remoteSource(source)
		if err != nil {
			return err
		}
		local := localTarget(posix.Unescape(name), optionalDst)
		if flags.recursive || flags.needsTreeTransfer() {
			if err := checkTarget(ctx, c, path, local, &flags.treeFlags); err != nil {
				return err
			}
			o := operands{source: source, dst: dst, dstPath: filepath.Clean(dst), target: filepath.Clean(local)}
			return placeTree(r, o, flags.treeFlags, func(to string, flags *treeFlags) error {
				return transferTree(ctx, r, c, transfer.DownloadTree, path.String(), to, flags)
			})
		}
		// Write through a local symbolic link only if the user has typed its name, as DST or as SRC.
		nameWasTyped := local == dst || slices.Contains(args, source)
		if !nameWasTyped && isLocalSymlink(local) {
			return dfs.Errorf(dfs.Exists, "%s is a symbolic link, and a pattern writes through none; remove it, or name the file", local)
		}
		file, err := fetch(ctx, r, c, path, local, flags)
		if err == nil && r.JSON && local != "-" {
			err = r.PrintJSON(file)
		}
		return err
	})
}

func isLocalDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

func isLocalSymlink(name string) bool {
	info, err := os.Lstat(name)
	return err == nil && info.Mode().Type() == fs.ModeSymlink
}

// checkTarget validates the arguments of a tree download. It refuses standard output as the target, a directory
// without -r, and a file whose local directory does not exist.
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
	dir := local[:strings.LastIndexByte(local, '/')+1] + "." // "a/b" gives "a/.", and "b" gives "."
	if !isLocalDirectory(dir) {
		return dfs.Errorf(dfs.NotFound, "%s: there is no directory %s", local, filepath.Clean(dir))
	}
	return nil
}

// localTarget returns where the file called name goes: a local path, or "-" for standard output. optionalDst holds
// DST, or is empty. A file that is itself called "-" becomes "./-", so that it is not taken for standard output.
func localTarget(name string, optionalDst []string) string {
	directory := "."
	if len(optionalDst) > 0 {
		dst := optionalDst[0]
		if fd, ok := client.Descriptor(dst); ok && fd == syscall.Stdout {
			return "-" // another name of standard output, like /dev/stdout
		}
		if dst == "-" || !isLocalDirectory(dst) {
			return dst
		}
		directory = dst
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
	var gc gcTuner
	defer gc.end()
	countBytes := func(n int64) { bar.add(n); gc.add(n) }
	options := client.DownloadOptions{
		Progress: countBytes, Resumed: countBytes, KeepPartial: flags.partial,
		Preserve: flags.Preserve, NoOwner: flags.NoOwner, NoXattrs: flags.NoXattrs,
	}
	toTerminal := local == "-" && subcommand.IsTerminal(r.Stdout)
	if !flags.noProgress && !toTerminal {
		options.Start = func(size int64) { bar = newProgress(ctx, r, path.Name(), size) }
	}
	if local == "-" {
		return c.Download(ctx, path.String(), r.Stdout, options)
	}
	return c.DownloadFile(ctx, path.String(), local, options)
}
