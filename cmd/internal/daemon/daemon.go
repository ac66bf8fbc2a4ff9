package daemon

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/settings"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// stopTimeout is how long a daemon may take to stop in good order.
	stopTimeout = 30 * time.Second
	// faultTimeout is how long one may take that cannot go on: what it waits for
	// may be what is broken, and the others wait for its place to be free.
	faultTimeout = 3 * time.Second
	// closeMargin is what stopping may take beyond stopTimeout, after which
	// transfers are cut off, before the process ends all the same.
	closeMargin = 5 * time.Second
	// flushTimeout is how long the end of the process waits for whoever reads
	// the log.
	flushTimeout = time.Second
)

// The help of the flags that all daemons have.
const (
	logFormatUsage = "`format` of the log: text, or json for one object per line"
	configUsage    = "YAML `file` with settings"
)

func checkLogFormat(flag, format string) error {
	if format != "text" && format != "json" {
		return arguments.Errorf("%s cannot be %.40q: choose text or json", flag, format)
	}
	return nil
}

// daemon is what a NameNode, a DataNode and a gateway have in common.
type daemon interface {
	Open(ctx context.Context) error
	Wait() error // nil after Close, or the fault that ended it
	Close(ctx context.Context) error
}

// ballast is how many bytes of memory are reserved, but never touched, so that
// the garbage collector runs when there is some garbage, not each time a small
// heap has doubled.
const ballast = 32 << 20

// serve runs a daemon until ctx ends or it cannot go on. From the moment that
// ctx ends it takes a bounded time, whatever hangs.
func serve(ctx context.Context, d daemon, logger hclog.Logger) error {
	reserved := make([]byte, ballast)
	defer runtime.KeepAlive(reserved)
	if err := open(ctx, d, stopTimeout); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- d.Wait() }() // Close ends it
	select {
	case <-ctx.Done():
	case fault := <-ended:
		if fault != nil {
			logger.Error("this process cannot continue and exits", "error", fault)
			abandon(d, faultTimeout)
			return fault
		}
	}
	logger.Info("stopping gracefully; a second signal exits immediately", "because", context.Cause(ctx))
	if err := shut(ctx, d, ended); err != nil {
		return err
	}
	logger.Info("stopped")
	return nil
}

// open opens a daemon. A disk that hangs can hold up that for ever, so when ctx
// has ended it waits no longer than patience.
func open(ctx context.Context, d daemon, patience time.Duration) error {
	opened := make(chan error, 1)
	go func() { opened <- d.Open(ctx) }() // ends with the process, if not before
	select {
	case err := <-opened:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-opened:
		return err
	case <-time.After(patience):
		return fmt.Errorf("the daemon was stopped during startup, which did not finish within %s; a disk may be unresponsive", patience)
	}
}

// shut closes a daemon in good order, or gives that up: when it takes too long,
// or when the daemon finds meanwhile that it cannot go on. ended says that.
func shut(ctx context.Context, d daemon, ended <-chan error) error {
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	closed := make(chan error, 1)
	go func() { closed <- d.Close(closing) }() // ends with the process, if not before
	patience := time.NewTimer(stopTimeout + closeMargin)
	defer patience.Stop()
	for {
		select {
		case err := <-closed:
			if err != nil {
				return fmt.Errorf("the daemon did not stop gracefully: %w", err)
			}
			return nil
		case fault := <-ended:
			if fault != nil {
				patience.Reset(faultTimeout)
			}
		case <-patience.C:
			return fmt.Errorf("the daemon did not stop gracefully within %s; a disk may be unresponsive", stopTimeout+closeMargin)
		}
	}
}

// abandon closes what can be closed of a daemon with a fault. It does not wait
// for the rest: a write to a disk that hangs never ends.
func abandon(d daemon, patience time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	closed := make(chan struct{})
	go func() { // ends with the process, if not before
		defer close(closed)
		_ = d.Close(ctx) // the fault is what counts
	}()
	select {
	case <-closed:
	case <-time.After(2 * patience): // it does not keep to its time
	}
}

// heedSignals takes the signals that must not end a daemon, until the function
// that it returns is called: SIGHUP and SIGPIPE. SIGHUP calls reload. Without one
// it stays ignored where it is, as nohup wants it.
func heedSignals(logger hclog.Logger, reload func() error) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGPIPE)
	if reload != nil || !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	done := make(chan struct{})
	var heeding sync.WaitGroup
	heeding.Go(func() {
		for {
			select {
			case s := <-signals:
				if s == syscall.SIGHUP {
					hangUp(logger, reload)
				}
			case <-done:
				return
			}
		}
	})
	return func() {
		signal.Stop(signals)
		close(done)
		heeding.Wait()
	}
}

func hangUp(logger hclog.Logger, reload func() error) {
	if reload == nil {
		logger.Warn("SIGHUP changes nothing: no file is reopened and no setting is reloaded; SIGTERM stops this process")
	} else if err := reload(); err != nil {
		logger.Error("the secret file could not be reloaded; the previous secrets stay in use", "error", err)
	} else {
		logger.Info("the secret file was reloaded")
	}
}

// keepPrivate keeps the secrets of a daemon, if it has any, out of core files, and other
// users out of the files that its libraries make.
func keepPrivate(hasSecrets bool) error {
	if !hasSecrets {
		return nil
	}
	syscall.Umask(0o077)
	if err := syscall.Setrlimit(syscall.RLIMIT_CORE, new(syscall.Rlimit)); err != nil {
		return fmt.Errorf("core files, which would hold the secret, cannot be turned off: %w", err)
	}
	return nil
}

// daemonFlags are the flags that both daemons have, in the classic form with
// one dash.
type daemonFlags struct {
	*flag.FlagSet
	logLevel  string
	logFormat string
	version   bool
	synopsis  string
	from      source
	settings  *settings.Flags
}

// newDaemonFlags begins the flags of a daemon. Lists are those that take several values.
func newDaemonFlags(role settings.Role, from source, synopsis string, lists ...string) *daemonFlags {
	f := &daemonFlags{FlagSet: flag.NewFlagSet(string(role), flag.ContinueOnError), from: from}
	f.settings = &settings.Flags{Role: role, Set: pflag.NewFlagSet(string(role), pflag.ContinueOnError), Lists: lists, File: from.file}
	f.synopsis = synopsis + "\n\n" + settings.Help(role, "log-level", "debug")
	f.StringVar(&f.logLevel, "log-level", "info", "trace, debug, info, warn or error")
	f.StringVar(&f.logFormat, "log-format", "text", logFormatUsage)
	f.String(settings.ConfigFlag, "", configUsage)
	f.BoolVar(&f.version, "version", false, "print the version and exit")
	return f
}

// access adds the flags that say whom a daemon answers and dials. What is what its secret
// file holds.
func (f *daemonFlags) access(what string, secretFile *string, insecure, linkLocal *bool) {
	f.StringVar(secretFile, "secret-file", f.from.inherited(arguments.SecretFileVariable, ""), "`file` with "+what+"; without it, only this machine is served; the default is $"+arguments.SecretFileVariable)
	f.BoolVar(insecure, "insecure", false, "give everyone on the network full access; with -secret-file, until 'dfs admin secure require'")
	f.BoolVar(linkLocal, "allow-link-local", false, "also connect to link-local addresses, where clouds serve credentials; backups to S3 need it to use the role of the machine")
}

// parse reads the flags, their variables and the config file. It returns flag.ErrHelp after it has
// printed the help or the version. Zero means "off" for those of zeroIsOff.
func (f *daemonFlags) parse(stdout io.Writer, version string, zeroIsOff ...string) error {
	var help strings.Builder
	f.SetOutput(&help)
	f.PrintDefaults()       // now, while the flag package knows the types of the values
	f.SetOutput(io.Discard) // what is wrong is told below
	f.Usage = func() {}
	f.VisitAll(f.adapt)
	err := f.Parse(f.from.args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintf(stdout, "%s\n\nFlags:\n%s", strings.TrimSpace(f.synopsis), &help)
		return err
	case err != nil:
		return arguments.Errorf("%s; -help lists the flags", arguments.PlainError(err))
	case f.version:
		if _, err := fmt.Fprintln(stdout, version); err != nil {
			return err
		}
		return flag.ErrHelp
	case f.NArg() > 0:
		return arguments.Errorf("%q is not a flag; -help lists the flags", f.Arg(0))
	}
	if err := f.fill(); err != nil {
		return err
	}
	if err := f.from.refuseOwned(f.settings); err != nil {
		return err
	}
	if f.from.inherited(arguments.SecretFileVariable, "unset") == "" && !f.settings.Set.Changed("secret-file") {
		return arguments.Empty("$" + arguments.SecretFileVariable) // the daemon would run without a secret
	}
	if dfs.CheckLogLevel(f.logLevel) != nil {
		return f.settings.Locate(arguments.Errorf("-log-level cannot be %q: choose trace, debug, info, warn or error", f.logLevel))
	}
	return f.settings.Locate(firstOf(checkLogFormat("-log-format", f.logFormat), f.checkGiven(zeroIsOff...)))
}

// fill sets what the command line has left open.
func (f *daemonFlags) fill() error {
	f.VisitAll(func(one *flag.Flag) {
		if one.Name != "version" {
			f.settings.Set.AddFlag(pflag.PFlagFromGoFlag(one))
		}
	})
	f.Visit(func(given *flag.Flag) {
		if setting := f.settings.Set.Lookup(given.Name); setting != nil {
			setting.Changed = true
		}
	})
	return f.settings.Fill()
}
