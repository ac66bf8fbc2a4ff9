package cli

import (
	"context"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/bench"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/buckets"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/files"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/operator"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/sites"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/server/daemon"
)

// Program is one of the commands, from arguments to exit code.
type Program func(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int

// Execute runs a program with the arguments and streams of the process, and returns its exit code. The first SIGINT
// or SIGTERM cancels the program's context, so that it can stop in good order; the second kills the process. A signal
// that was ignored when the process began stays ignored.
func Execute(program Program) int {
	hideSecretArguments() // from ps
	relaxTimers()         // sets Linux's timer slack
	signalled, stopCatching := signalContext(os.Interrupt, syscall.SIGTERM)
	defer stopCatching()
	// ownsProcess tells subcommands that they may catch further signals, which they must not inside a test.
	ctx := context.WithValue(context.Background(), ownsProcess{}, true)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Stop catching signals before ctx ends, so that a second signal works as soon as the program is seen to stop.
	context.AfterFunc(signalled, func() {
		stopCatching()
		cancel(context.Cause(signalled))
	})
	code := program(ctx, os.Args[1:], subcommand.StandardInput(os.Stdin), os.Stdout, os.Stderr)
	return subcommand.CloseOutput(os.Stdout, os.Stderr, code)
}

// signalContext returns a context that ends when one of these signals arrives. Ignored signals stay ignored.
func signalContext(signals ...os.Signal) (context.Context, context.CancelFunc) {
	signals = slices.DeleteFunc(signals, signal.Ignored)
	if len(signals) == 0 { // NotifyContext would take an empty list to mean all signals
		return context.WithCancel(context.Background())
	}
	return signal.NotifyContext(context.Background(), signals...)
}

// Main is the program dfs, which has all subcommands.
func Main(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp("dfs", stdin, stdout, stderr)
	root := a.root("A distributed file system", `dfs stores files on several machines, so that they survive the loss of any one.

Run 'dfs server' on each machine. Its DataNode stores the chunks of files. Three
servers also run a NameNode, which holds the metadata and replicates it with Raft.`)
	subcommand.AddGroup(root, "Serve", a.server())
	a.addClientSubcommands(root)
	args = a.addMountSubcommands(root, args)
	gateway := a.gateway()
	subcommand.OwnChecks(gateway)
	subcommand.AddUnlisted(root, subcommand.SeparateDaemons, a.nameNode(), a.dataNode(), gateway)
	root.AddCommand(a.config(), a.doctor(), subcommand.Unlisted(subcommand.SeparateDaemons, a.dev()))
	return a.run(ctx, root, args)
}

// ClientMain is the program client: what dfs can do without the daemons.
func ClientMain(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp("client", stdin, stdout, stderr)
	root := a.root("The client of DFS-Go", "client moves files to and from a DFS-Go cluster, and administers it.")
	a.addClientSubcommands(root)
	subcommand.RenameExamples(root)
	return a.run(ctx, root, args)
}

// NameNodeMain is the program namenode.
func NameNodeMain(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp("namenode", stdin, stdout, stderr)
	defer a.console.CloseLogs()
	return a.ExitCode(a.console.NameNode(ctx, args))
}

// DataNodeMain is the program datanode.
func DataNodeMain(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp("datanode", stdin, stdout, stderr)
	defer a.console.CloseLogs()
	return a.ExitCode(a.console.DataNode(ctx, args))
}

// app is one run of a program. It adds to subcommand.Run what is needed to run daemons.
type app struct {
	*subcommand.Run
	console *daemon.Console // runs daemons, with the stdout and stderr of Run
}

func newApp(name string, stdin io.Reader, stdout, stderr io.Writer) *app {
	a := &app{Run: &subcommand.Run{Name: name, Stdin: stdin, Stdout: stdout, Stderr: stderr}}
	a.console = &daemon.Console{Stdout: &a.Stdout, Stderr: &a.Stderr, Version: readVersion().String(), ClientFlags: gatewayClientFlags}
	return a
}

// addClientSubcommands adds the subcommands that only need a client, in the groups that the help shows. SIGHUP
// stops them cleanly (endingAtHangup). OwnChecks marks those that accept empty or repeated arguments and flags.
func (a *app) addClientSubcommands(root *cobra.Command) {
	add := func(title string, subcommands ...*cobra.Command) {
		subcommand.AddGroup(root, title, endingAtHangup(subcommands...)...)
	}
	add("Move data", append(subcommand.OwnChecks(files.Moving(a.Run)...), sites.Import(a.Run))...)
	add("Inspect", subcommand.OwnChecks(files.Looking(a.Run)...)...)
	add("Change", subcommand.OwnChecks(files.Changing(a.Run)...)...)
	add("Protect", append(subcommand.OwnChecks(files.Protecting(a.Run)...), sites.Offsite(a.Run))...)
	add("S3", buckets.Command(a.Run))
	add("Cluster", slices.Concat(operator.Checks(a.Run), []*cobra.Command{bench.Command(a.Run)}, operator.Tools(a.Run, a.console.Version))...)
	root.AddCommand(a.version(), manCommand(root))
}

// root returns the top command of a program, with the global flags and the help, but without subcommands.
func (a *app) root(short, long string) *cobra.Command {
	root := &cobra.Command{
		Use:           a.Name,
		Short:         short,
		Long:          long,
		SilenceErrors: true,
		SilenceUsage:  true,
		Example: `  dfs upload -r photos /photos          store a directory
  dfs sync --delete photos dfs:/photos  later, only what has changed
  dfs snapshot create /photos monday    keep it as it is now
  dfs rm '/photos/*.tmp'                into the trash; quote patterns
  dfs trash restore /photos/a.tmp       and back
  dfs help upload                       every command has examples`,
	}
	addVersionFlag(root)
	subcommand.SetHelp(root)
	a.AddFlags(root.PersistentFlags())
	return root
}

func (a *app) run(ctx context.Context, root *cobra.Command, args []string) int {
	defer a.console.CloseLogs()
	return a.Execute(ctx, root, files.Respell(root, args))
}
