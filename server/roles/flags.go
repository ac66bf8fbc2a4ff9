package roles

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/encryption"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// The help of the flags that all daemons have.
const (
	LogFormatUsage = "`format` of the log: text, or json for one object per line"
	ConfigUsage    = "YAML `file` with settings"
)

// CheckLogFormat refuses an unknown format. The error names the flag.
func CheckLogFormat(flag, format string) error {
	if format != "text" && format != "json" {
		return arguments.Errorf("%s cannot be %.40q: choose text or json", flag, format)
	}
	return nil
}

// daemonFlags is the flag set of a NameNode or a DataNode. The standard flag package parses the command line, so
// that flags may have a single dash. Package settings works on pflag, so fill mirrors the flags into settings.Set.
type daemonFlags struct {
	*flag.FlagSet
	logLevel  string
	logFormat string
	version   bool
	synopsis  string // the help above the list of flags
	from      Source
	settings  *settings.Flags // the same flags, for package settings to fill
}

// newDaemonFlags returns a flag set with the flags that both daemons have. The argument lists names the flags, to be
// added by the caller, that take comma-separated values.
func newDaemonFlags(role settings.Role, from Source, synopsis string, lists ...string) *daemonFlags {
	f := &daemonFlags{FlagSet: flag.NewFlagSet(string(role), flag.ContinueOnError), from: from}
	f.settings = &settings.Flags{Role: role, Set: pflag.NewFlagSet(string(role), pflag.ContinueOnError), Lists: lists, File: from.File}
	f.synopsis = synopsis + "\n\n" + settings.Help(role, "log-level", "debug")
	f.StringVar(&f.logLevel, "log-level", "info", "trace, debug, info, warn or error")
	f.StringVar(&f.logFormat, "log-format", "text", LogFormatUsage)
	f.String(settings.ConfigFlag, "", ConfigUsage)
	f.BoolVar(&f.version, "version", false, "print the version and exit")
	return f
}

// addAccessFlags adds -secret-file, -insecure and -allow-link-local. For the help, content says what the secret
// file holds.
func (f *daemonFlags) addAccessFlags(content string, secretFile *string, insecure, linkLocal *bool) {
	f.StringVar(secretFile, "secret-file", f.from.inherited(arguments.SecretFileVariable, *secretFile), "`file` with "+content+"; without it, only this machine is served; the default is $"+arguments.SecretFileVariable)
	f.BoolVar(insecure, "insecure", false, "give everyone on the network full access; with -secret-file, until 'dfs admin secure require'")
	f.BoolVar(linkLocal, "allow-link-local", false, "also connect to link-local addresses, where clouds serve credentials; backups to S3 need it to use the role of the machine")
}

// addMasterKeyFlag adds -master-key. For the help, protected says what the key encrypts. Call the returned function
// after parse to get the keyring.
func (f *daemonFlags) addMasterKeyFlag(protected string) func() (*encryption.Keyring, error) {
	file := f.String("master-key", "", "`file` with the key that unlocks or encrypts "+protected+"; SIGHUP reloads it; the default is $"+arguments.MasterKeyVariable)
	return func() (*encryption.Keyring, error) {
		if *file != "" || f.from.Host != "" { // a host, such as 'dfs server', ignores the variable
			return encryption.NewKeyring(*file), nil
		}
		inherited, err := arguments.MasterKeyFile()
		return encryption.NewKeyring(inherited), err
	}
}

// parse reads the flags, their variables and the config file. It returns flag.ErrHelp after it has
// printed the help or the version. A value of zero is refused, except for the flags in zeroIsOff.
func (f *daemonFlags) parse(stdout io.Writer, version string, zeroIsOff ...string) error {
	help := f.help()        // before adapt wraps the values, which hides their types from the flag package
	f.SetOutput(io.Discard) // errors and the help are reported below, and not by the flag package
	f.Usage = func() {}
	f.VisitAll(f.adapt)
	err := f.Parse(f.from.Args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintf(stdout, "%s\n\nFlags:\n%s", strings.TrimSpace(f.synopsis), help)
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
	// The fallback is not empty, so "" means that the variable is set to the empty string.
	emptyVariable := f.from.inherited(arguments.SecretFileVariable, "unset") == ""
	if emptyVariable && !f.settings.Set.Changed("secret-file") {
		return arguments.Empty("$" + arguments.SecretFileVariable) // the daemon would run without a secret
	}
	if dfs.CheckLogLevel(f.logLevel) != nil {
		return f.settings.Locate(arguments.Errorf("-log-level cannot be %q: choose trace, debug, info, warn or error", f.logLevel))
	}
	err = cmp.Or(CheckLogFormat("-log-format", f.logFormat), f.checkGiven(zeroIsOff...))
	return f.settings.Locate(err)
}

// help lists the flags.
func (f *daemonFlags) help() string {
	var printed strings.Builder
	f.SetOutput(&printed)
	f.PrintDefaults()
	help := printed.String()
	// The flag package prints "value" for a type that it does not know. Put in the true type of each cluster setting.
	for _, key := range clusterconfig.Keys {
		help = strings.Replace(help, " -"+key.Name+" value\n", " -"+key.Name+" "+key.Flag().Type()+"\n", 1)
	}
	return help
}

// fill sets the flags that are not on the command line from their variables and the config file.
func (f *daemonFlags) fill() error {
	// Mirror the flags into settings.Set, where they share their values, and mark those of the command line.
	f.VisitAll(func(defined *flag.Flag) {
		if defined.Name != "version" {
			f.settings.Set.AddFlag(pflag.PFlagFromGoFlag(defined))
		}
	})
	f.Visit(func(given *flag.Flag) {
		if setting := f.settings.Set.Lookup(given.Name); setting != nil {
			setting.Changed = true
		}
	})
	return f.settings.Fill()
}
