package server

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

const nextStartHelp = `Store flags of 'dfs server' for its next start, where a service manager starts it:
to create or join a cluster, or to change what the server remembers, like its address.

The flags are checked now, and replace any that were stored before. They override those
of the command line. The server removes them once it works with them, so a start that
fails can be repeated. Without flags, this command prints those that are stored.

With --if-not-exists, a playbook can repeat the command: nothing is stored for a server
that has its cluster and works with these flags already.

Run it as root or as the server's user. --master-key is not stored: it unlocks the
directory, or encrypts an empty one.`

var (
	// entryFlags exclude each other: they say how a new server gets its cluster.
	entryFlags = []string{"init", "join", "join-file", "peers"}
	// storedPaths are the stored flags that name files or directories.
	storedPaths = []string{"join-file", "config", "secret-file", "tls-cert", "tls-key", "data-dir", "drop-data-dir"}
)

func nextStartCommand(c *daemon.Console) *cobra.Command {
	flags := new(serverFlags)
	command := &cobra.Command{
		Use:   "next-start",
		Short: "Store flags for the next start of this server",
		Long:  nextStartHelp,
		Example: `  dfs server next-start --init && systemctl enable --now dfs
  dfs server next-start --advertise 10.0.1.3 && systemctl restart dfs
  dfs server next-start --cancel`,
		Args: cobra.NoArgs,
	}
	flags.define(command.Flags())
	cancel := command.Flags().Bool("cancel", false, "remove the stored flags")
	ifNotExists := command.Flags().Bool("if-not-exists", false, "store nothing if the server has its cluster, and works with these flags already")
	command.MarkFlagsMutuallyExclusive(entryFlags...)
	command.RunE = func(command *cobra.Command, _ []string) error {
		set := command.Flags()
		if err := flags.check(set); err != nil {
			return err
		}
		if err := flags.refuseMinIOData(); err != nil {
			return err
		}
		wanted := withoutFlags(flags.arguments, "dir", "master-key", "quiet")
		if *cancel && len(wanted) > 0 {
			return arguments.Errorf("--cancel takes no flags to store")
		}
		dir := serverdir.Inspect(roles.Resolve(flags.dir))
		keyring, err := unlockServerDir(dir.Path, flags.masterKey)
		if err != nil {
			return err
		}
		dir.Keyring = keyring
		before, unreadable := dir.NextStart()
		if *cancel {
			err = dir.ClearNextStart()
		} else if len(wanted) > 0 {
			err = storeNextStart(dir, flags, wanted, *ifNotExists)
		}
		if err != nil || flags.quiet {
			return err
		}
		stored, err := dir.NextStart()
		if err != nil {
			return err
		}
		if set.Lookup("json").Value.String() != "true" {
			return printNextStart(*c.Stdout, dir, stored)
		}
		result := map[string]any{"flags": withoutToken(stored)}
		if *cancel || len(wanted) > 0 {
			result["changed"] = unreadable != nil || !slices.Equal(stored, before)
		}
		return json.NewEncoder(*c.Stdout).Encode(result)
	}
	return command
}

func storeNextStart(dir *serverdir.Dir, flags *serverFlags, wanted []string, ifNotExists bool) error {
	for _, argument := range wanted {
		name, value := splitFlag(argument)
		if slices.Contains(storedPaths, name) && value != forget && !filepath.IsAbs(strings.TrimSpace(value)) {
			return arguments.Errorf("--%s: write %.200q as a full path, because the server starts in another directory", name, value)
		}
	}
	if ifNotExists {
		if applied, err := isApplied(dir, flags, wanted); applied || err != nil {
			return err
		}
	}
	if err := checkAgainstRecord(dir, flags); err != nil {
		return err
	}
	if err := checkAgainstMachine(flags); err != nil {
		return err
	}
	return dir.SetNextStart(wanted)
}

// checkAgainstRecord refuses flags that do not fit what the directory is.
func checkAgainstRecord(dir *serverdir.Dir, flags *serverFlags) error {
	record, err := dir.Load()
	switch {
	case record == nil && flags.enters(): // the start explains a damaged record
		return nil
	case err != nil:
		return err
	case record == nil:
		return arguments.Errorf("%s is not the directory of a server; check --dir, or add --init, --join, --join-file or --peers for a first start", dir.Path)
	case record.Welcomed && (flags.init || flags.join+flags.joinFile != ""):
		return arguments.Errorf("%s belongs to the server %s, which has a cluster already; leave out --init, --join and --join-file", dir.Path, record.DataNodeID)
	}
	return flags.checkID(dir, record)
}

// checkAgainstMachine refuses an address or a file that is not there. A start waits for --join-file.
func checkAgainstMachine(flags *serverFlags) error {
	if entry.IsForeignIP(flags.Bind) {
		return arguments.Errorf("--bind: %s is not an address of this machine", flags.Bind)
	}
	if flags.TLSCert != "" {
		if _, err := tls.LoadX509KeyPair(flags.TLSCert, flags.TLSKey); err != nil {
			return arguments.Errorf("--tls-cert and --tls-key cannot be used: %s", err)
		}
	}
	if flags.SecretFile != "" {
		if _, err := os.Stat(flags.SecretFile); err != nil {
			return arguments.Errorf("--secret-file: %s", err)
		}
	}
	if flags.Config != "" {
		if _, err := settings.Read(flags.Config); err != nil {
			return arguments.Errorf("--config: %s", err)
		}
	}
	return nil
}

// explainStored adds the way out to the failure of a start, while the directory has stored flags.
func explainStored(failure error, dir *serverdir.Dir) error {
	if failure == nil {
		return nil
	}
	stored, err := dir.NextStart()
	if err != nil || len(stored) == 0 {
		return failure
	}
	return fmt.Errorf("%w; this start had the stored flags %s; 'dfs server next-start --cancel --dir %s' removes them",
		failure, strings.Join(withoutToken(stored), " "), dfs.ShellQuote(dir.Path))
}

func printNextStart(out io.Writer, dir *serverdir.Dir, stored []string) (err error) {
	switch shown := withoutToken(stored); {
	case len(shown) == 0:
		_, err = fmt.Fprintf(out, "no flags wait for the next start of the server in %s\n", dir.Path)
	default:
		_, err = fmt.Fprintf(out, "the next start of the server in %s gets %s\n", dir.Path, strings.Join(shown, " "))
	}
	return err
}

// withoutToken returns flags as they may be printed or logged.
func withoutToken(flags []string) []string {
	shown := append([]string{}, flags...)
	for i, argument := range shown {
		if name, _ := splitFlag(argument); name == "join" {
			shown[i] = "--join=TOKEN"
		}
	}
	return shown
}

func splitFlag(argument string) (name, value string) {
	name, value, _ = strings.Cut(strings.TrimPrefix(argument, "--"), "=")
	return name, value
}

func withoutFlags(flags []string, names ...string) []string {
	return slices.DeleteFunc(slices.Clone(flags), func(argument string) bool {
		name, _ := splitFlag(argument)
		return slices.Contains(names, name)
	})
}

// newFlagSet has the flags of a server, with the global ones that it reads.
func newFlagSet(flags *serverFlags) *pflag.FlagSet {
	set := pflag.NewFlagSet("server", pflag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.String("secret-file", "", "")
	set.Bool("quiet", false, "")
	flags.define(set)
	return set
}

// givenArguments returns the flags of a server that are set, each like --name=value.
func givenArguments(set *pflag.FlagSet) (flags []string) {
	known := newFlagSet(new(serverFlags))
	set.Visit(func(flag *pflag.Flag) {
		if known.Lookup(flag.Name) == nil {
			return
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			flags = append(flags, "--"+flag.Name+"="+value)
		}
	})
	return flags
}

func parseFlags(args []string) (*serverFlags, error) {
	flags := new(serverFlags)
	set := newFlagSet(flags)
	if err := set.Parse(args); err != nil {
		return nil, err
	}
	return flags, flags.check(set)
}

// withNextStart returns the flags of a command line, overridden by those that the directory stores.
func withNextStart(given *serverFlags, dir *serverdir.Dir) (*serverFlags, error) {
	stored, err := dir.NextStart()
	if err != nil || len(stored) == 0 {
		return given, err
	}
	var overridden []string
	for _, argument := range stored {
		name, _ := splitFlag(argument)
		if slices.Contains(entryFlags, name) {
			overridden = append(overridden, entryFlags...)
		} else if name != "data-dir" { // each one adds a disk
			overridden = append(overridden, name)
		}
		if name == "tls-cert" {
			overridden = append(overridden, "tls-key")
		}
	}
	flags, err := parseFlags(slices.Concat(withoutFlags(given.arguments, overridden...), stored))
	if err != nil {
		return nil, arguments.Errorf("the flags of 'dfs server next-start' cannot be used: %s", err)
	}
	flags.stored = stored
	flags.overridden = without(withoutFlags(given.arguments, entryFlags...), flags.arguments)
	return flags, nil
}

// nextStart is the stored flags of this start, until they have had their effect.
type nextStart struct {
	dir    *serverdir.Dir
	stored []string // nil once they are removed
}

// finish removes them, unless the operator has stored others meanwhile.
func (n *nextStart) finish(record *serverdir.Record) error {
	if n.stored == nil {
		return nil
	}
	current, err := n.dir.NextStart()
	if err == nil && slices.Equal(current, n.stored) {
		err = n.dir.ClearNextStart()
	}
	if err != nil {
		return err
	}
	if len(withoutFlags(n.stored, "drop-data-dir")) < len(n.stored) {
		record.Dropped = nil // the flag is gone, so it counts again when it comes back
		if err := n.dir.Save(record); err != nil {
			return err
		}
	}
	n.stored = nil
	return nil
}
