package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/internal/cli/daemon"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Exit codes.
const (
	exitDone     = 0
	exitFailed   = 1 // of a status: somebody has to look
	exitUsage    = 2
	exitNoAnswer = 3 // of a status: nobody could be asked
)

const defaultTimeout = 60 * time.Second

// Program is one of the commands, from arguments to exit code.
type Program func(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int

// Execute runs a program as the process. The first SIGINT or SIGTERM ends its
// context, so that it can stop in good order; the second ends the process. One
// that was ignored when the process began stays ignored.
func Execute(program Program) int {
	signalled, stop := endingContext(os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, end := context.WithCancelCause(context.Background())
	defer end(nil)
	context.AfterFunc(signalled, func() {
		stop() // first: whoever sees the program stopping can count on the second signal
		end(context.Cause(signalled))
	})
	relaxTimers()
	return closeOutput(os.Stdout, os.Stderr, program(ctx, os.Args[1:], standardInput(os.Stdin), os.Stdout, os.Stderr))
}

// endingContext returns a context that ends with the first of these signals that
// is not ignored.
func endingContext(signals ...os.Signal) (context.Context, context.CancelFunc) {
	signals = slices.DeleteFunc(signals, signal.Ignored)
	if len(signals) == 0 { // for NotifyContext that would mean all there are
		return context.WithCancel(context.Background())
	}
	return signal.NotifyContext(context.Background(), signals...)
}

// Main is the program dfs: everything.
func Main(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp("dfs", stdin, stdout, stderr)
	root := a.root("A distributed file system", `dfs keeps files on several machines, so that they survive any one of them.

The files are cut into chunks, which lie on DataNodes; NameNodes know which
chunks a file consists of, and agree on it among themselves.`)
	a.addClientVerbs(root)
	args = a.addMountVerbs(root, args)
	root.AddCommand(a.console.Commands(&a.verbose)...)
	root.AddCommand(a.console.Gateway(a.connectGateway), a.config(), a.doctor())
	return a.run(ctx, root, args)
}

// ClientMain is the program client: what dfs can do without the daemons.
func ClientMain(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp("client", stdin, stdout, stderr)
	root := a.root("The client of DFS-Go", "client moves files to and from a DFS-Go cluster, and looks after it.")
	a.addClientVerbs(root)
	return a.run(ctx, root, args)
}

// NameNodeMain is the program namenode.
func NameNodeMain(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp("namenode", stdin, stdout, stderr)
	defer a.console.CloseLogs()
	return a.exitCode(a.console.NameNode(ctx, args))
}

// DataNodeMain is the program datanode.
func DataNodeMain(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp("datanode", stdin, stdout, stderr)
	defer a.console.CloseLogs()
	return a.exitCode(a.console.DataNode(ctx, args))
}

// app is one run of a program: its streams and global flags.
type app struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	name           string
	printing       sync.Mutex      // held while a line goes to stderr: notices come from elsewhere
	console        *daemon.Console // of a daemon: the same stdout and stderr

	nameNodes  string
	namesGiven func() bool // by the flag
	cluster    string      // name in the config file
	secretFile string
	json       bool
	quiet      bool
	verbose    bool
	timeout    time.Duration
	started    bool // the command line was right and a verb has begun
}

func newApp(name string, stdin io.Reader, stdout, stderr io.Writer) *app {
	a := &app{stdin: stdin, stdout: stdout, stderr: stderr, name: name}
	a.console = &daemon.Console{Stdout: &a.stdout, Stderr: &a.stderr, Version: readVersion().String(), NewRoot: gatewayRoot}
	return a
}

func (a *app) addClientVerbs(root *cobra.Command) {
	add := func(title string, verbs ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, verb := range endingAtHangup(verbs...) {
			verb.GroupID = title
			root.AddCommand(verb)
		}
	}
	add("Move data", a.completeRemote(a.upload(), a.download(), a.sync(), a.append(), a.cat(), a.head(), a.tail())...)
	add("Look", a.completeRemote(a.ls(), a.tree(), a.find(), a.stat(), a.du(), a.df(), a.checksum(), a.watch())...)
	add("Change", a.completeRemote(a.mkdir(), a.touch(), a.truncate(), a.cp(), a.mv(), a.ln(), a.rm(), a.attr(), a.setfattr(), a.getfattr(), a.setrep())...)
	add("Protect", a.completeRemote(a.trash(), a.snapshot(), a.quota(), a.lock())...)
	add("Cluster", a.status(), a.top(), a.nodes(), a.fsck(), a.bench(), a.admin(), a.debug(), a.secret(), a.login(), a.logout(), a.whoami())
	root.AddCommand(a.version(), manCommand(root))
}

func (a *app) root(short, long string) *cobra.Command {
	root := &cobra.Command{
		Use:              a.name,
		Short:            short,
		Long:             long,
		SilenceErrors:    true,
		SilenceUsage:     true,
		PersistentPreRun: func(*cobra.Command, []string) { a.started = true },
		Example: `  dfs put -r photos /photos             store a directory
  dfs sync --delete photos dfs:/photos  later, only what has changed
  dfs snapshot create /photos monday    keep it as it is now
  dfs rm '/photos/*.tmp'                into the trash; quote patterns
  dfs trash restore /photos/a.tmp       and back
  dfs help put                          every command has examples`,
	}
	addVersionFlag(root)
	root.SetHelpCommand(helpCommand(root))
	flags := root.PersistentFlags()
	flags.StringVar(&a.nameNodes, "namenodes", arguments.EnvOr(arguments.NameNodesVariable, arguments.DefaultNameNodes), "base URLs of NameNodes, comma separated; $"+arguments.NameNodesVariable)
	a.namesGiven = func() bool { return flags.Changed("namenodes") }
	flags.StringVar(&a.cluster, "cluster", "", "`NAME` of a cluster that you have logged in to (default: the last one)")
	flags.StringVar(&a.secretFile, "secret-file", "", "act as the operator, with the secret in `FILE`; $"+arguments.SecretFileVariable)
	flags.BoolVar(&a.json, "json", false, "print JSON")
	flags.DurationVar(&a.timeout, "timeout", defaultTimeout, "of one metadata call with its retries, above zero; never cuts off a transfer")
	flags.BoolVarP(&a.quiet, "quiet", "q", false, "show no progress and no notices; errors are still told")
	flags.BoolVarP(&a.verbose, "verbose", "v", false, "say more: the trace ID, error codes, and what is tried again and why")
	return root
}

// helpCommand is that of cobra, except that it refuses what there is no help for.
func helpCommand(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "Help about any command",
		RunE: func(_ *cobra.Command, args []string) error {
			command, rest, err := root.Find(args)
			if err != nil || command == nil || len(rest) > 0 {
				return arguments.Errorf("there is no help for %q; `%s --help` lists the commands", strings.Join(args, " "), root.Name())
			}
			return command.Help()
		},
	}
}

func (a *app) run(ctx context.Context, root *cobra.Command, args []string) int {
	defer a.console.CloseLogs()
	printed := &output{w: a.stdout}
	a.stdout = printed
	root.SetArgs(findSpelling(root, args))
	root.SetIn(a.stdin)
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	command, err := root.ExecuteContextC(ctx)
	if err != nil && !a.started {
		err = arguments.Errorf("%s; see `%s --help`", arguments.PlainError(err), command.CommandPath())
	}
	return a.exitCode(printed.outcome(err))
}

// exitCode prints the error, if any, as the one line that a run ends with.
func (a *app) exitCode(err error) int {
	var usage *arguments.Error
	var child childExit
	switch {
	case err == nil:
		return exitDone
	case errors.As(err, &usage):
		a.complain(err)
		return exitUsage
	case errors.As(err, new(*noAnswerError)):
		a.complain(err)
		return exitNoAnswer
	case errors.As(err, &child):
		return int(child)
	case errors.Is(err, errReported):
		return exitFailed
	case errors.Is(err, errMisused):
		return exitUsage
	}
	a.complain(err)
	return exitFailed
}

// complain prints one error on one line.
func (a *app) complain(err error) {
	code := ""
	if a.verbose && dfs.CodeOf(err) != "" {
		code = fmt.Sprintf(" (%s)", oneLine(string(dfs.CodeOf(err))))
	}
	a.printError(plainTime(sentence(err.Error())) + code)
}

// plainTime replaces what Go says of a context that has ended, and what nobody
// else understands.
func plainTime(text string) string {
	return strings.NewReplacer("context deadline exceeded", "the time was up", "context canceled", "it was interrupted").Replace(text)
}

// notice tells, on one line, something that is no failure.
func (a *app) notice(message string) {
	if !a.quiet {
		a.printError(sentence(message))
	}
}

func (a *app) printError(line string) {
	a.printing.Lock()
	defer a.printing.Unlock()
	fmt.Fprintf(a.stderr, "%s: %s\n", a.name, line)
}

// remotePath reads a path from the command line.
func remotePath(text string) (dfs.Path, error) {
	path, err := dfs.ParsePath(text)
	if err != nil {
		return path, arguments.Errorf("%s", err)
	}
	return path, nil
}

// errReported fails a run whose errors have been printed already.
var errReported = errors.New("some of it failed")

// errMisused is errReported where one of the errors was the caller's mistake.
var errMisused = errors.New("some of it makes no sense")

// oneLine keeps a message or a name, which may be from other machines, from playing
// with the terminal and the eye.
func oneLine(text string) string { return dfs.Printable(text) }

// sentence is oneLine for several errors, one on each line.
func sentence(text string) string {
	return oneLine(strings.ReplaceAll(strings.TrimSpace(text), "\n", "; "))
}

// client makes the client of this run. Change may adapt its configuration.
func (a *app) client(change ...func(*client.Config)) (*client.Client, error) {
	if a.timeout <= 0 {
		return nil, arguments.Errorf("--timeout must be above zero, like 60s")
	}
	nameNodes, proof, err := a.destination()
	if err != nil {
		return nil, arguments.Errorf("%s", err)
	}
	config := client.Config{NameNodes: nameNodes, Credential: proof, Timeout: a.timeout, Notice: a.notice}
	if a.verbose {
		config.Logger = hclog.New(&hclog.LoggerOptions{Name: a.name, Level: hclog.Debug, Output: a.stderr})
	}
	for _, f := range change {
		f(&config)
	}
	c, err := client.New(config)
	if err != nil {
		return nil, arguments.Errorf("%s: %s", a.nameNodesFrom(), err)
	}
	return c, nil
}

// nameNodesFrom is where the addresses of the NameNodes were given.
func (a *app) nameNodesFrom() string {
	if _, there := os.LookupEnv(arguments.NameNodesVariable); there && !a.namesGiven() {
		return "$" + arguments.NameNodesVariable
	}
	return "--namenodes"
}

// with runs a verb with a client of its own, whose configuration change may adapt.
func (a *app) with(f func(ctx context.Context, c *client.Client, args []string) error, change ...func(*client.Config)) func(*cobra.Command, []string) error {
	return func(command *cobra.Command, args []string) error {
		c, err := a.client(change...)
		if err != nil {
			return err
		}
		defer c.Close()
		ctx := command.Context()
		if a.verbose {
			var trace string
			ctx, trace = client.WithTrace(ctx)
			a.printError("trace ID " + trace)
		}
		return f(ctx, c, args)
	}
}

// operate is with for what an operator does.
func (a *app) operate(f func(ctx context.Context, c *admin.Client, args []string) error, change ...func(*client.Config)) func(*cobra.Command, []string) error {
	return a.with(func(ctx context.Context, c *client.Client, args []string) error { return f(ctx, admin.New(c), args) }, change...)
}

// each runs f for every argument, reports what fails, and goes on.
func each[T any](ctx context.Context, a *app, args []T, f func(T) error) error {
	if len(args) == 1 {
		return f(args[0])
	}
	failed, misused := false, false
	for _, arg := range args {
		if ctx.Err() != nil {
			return dfs.Errorf(dfs.Unavailable, "interrupted before %v", arg)
		}
		if err := f(arg); err != nil {
			if printed, ok := a.stdout.(*output); ok && printed.err != nil {
				return err // nothing more can be printed
			}
			if !errors.Is(err, errReported) && !errors.Is(err, errMisused) {
				a.complain(err)
			}
			var usage *arguments.Error
			misused = misused || errors.As(err, &usage)
			failed = true
		}
	}
	switch {
	case misused:
		return errMisused
	case failed:
		return errReported
	}
	return nil
}
