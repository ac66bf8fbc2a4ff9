package server

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/internal/entry"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// This file is 'dfs server next-start'. It stores flags in the server's directory, for a server that systemd starts
// with a fixed command line. The next start applies them (withNextStart), and removes them once they have worked.

var (
	// EntryFlags exclude each other: they say how a new server gets its cluster.
	EntryFlags = []string{"init", "join", "join-file", "peers"}
	// storedPaths are the stored flags that name files or directories.
	storedPaths = []string{"join-file", "config", "secret-file", "tls-cert", "tls-key", "data-dir", "drop-data-dir"}
)

// NextStart is what a directory stores for the next start of its server.
type NextStart struct {
	Dir     string
	Flags   []string // each like --name=value; the token of --join is masked
	Changed *bool    // whether the stored flags have changed; nil if they were only read
}

// SetNextStart stores the given flags for the next start, or with cancel removes the stored ones.
// With neither, it only reads them. With ifNotExists it stores nothing if the server already runs with these flags.
// It returns what is stored afterwards, or with --quiet a zero NextStart.
func SetNextStart(flags *Config, cancel, ifNotExists bool) (NextStart, error) {
	if err := flags.refuseMinIOData(); err != nil {
		return NextStart{}, err
	}
	wanted := withoutFlags(flags.arguments, "dir", "master-key", "quiet") // those three are for this command itself
	if cancel && len(wanted) > 0 {
		return NextStart{}, arguments.Errorf("--cancel takes no flags to store")
	}
	dir := serverdir.Inspect(roles.Resolve(flags.dir))
	keyring, err := unlockServerDir(dir.Path, flags.masterKey)
	if err != nil {
		return NextStart{}, err
	}
	dir.Keyring = keyring
	before, unreadable := dir.NextStart()
	if cancel {
		err = dir.ClearNextStart()
	} else if len(wanted) > 0 {
		err = storeNextStart(dir, flags, wanted, ifNotExists)
	}
	if err != nil || flags.quiet {
		return NextStart{}, err
	}
	stored, err := dir.NextStart()
	next := NextStart{Dir: dir.Path, Flags: withoutToken(stored)}
	if cancel || len(wanted) > 0 {
		changed := unreadable != nil || !slices.Equal(stored, before) // an unreadable file was replaced or removed
		next.Changed = &changed
	}
	return next, err
}

// storeNextStart stores wanted, which are the arguments of flags, unless they would make the next start fail.
func storeNextStart(dir *serverdir.Dir, flags *Config, wanted []string, ifNotExists bool) error {
	for _, argument := range wanted {
		name, value := splitFlag(argument)
		isPath := slices.Contains(storedPaths, name) && value != forget
		if isPath && !filepath.IsAbs(strings.TrimSpace(value)) {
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

// checkAgainstRecord refuses flags that do not fit the directory: a new one needs one of EntryFlags, and an existing
// server can change neither its cluster nor its ID.
func checkAgainstRecord(dir *serverdir.Dir, flags *Config) error {
	record, err := dir.Load()
	switch {
	case record == nil && flags.hasEntryFlag(): // also with an error: the start itself reports a damaged record
		return nil
	case err != nil:
		return err
	case record == nil:
		return arguments.Errorf("%s is not the directory of a server; check --dir, or add --init, --join, --join-file or --peers for a first start", dir.Path)
	case record.Welcomed && (flags.init || flags.joinsByToken()):
		return arguments.Errorf("%s belongs to the server %s, which has a cluster already; leave out --init, --join and --join-file", dir.Path, record.DataNodeID)
	}
	return flags.checkID(dir, record)
}

// checkAgainstMachine refuses an address or a file that this machine lacks. It does not check --join-file, because a
// start waits for that file.
func checkAgainstMachine(flags *Config) error {
	if entry.IsForeignIP(flags.Bind) {
		return arguments.Errorf("--bind: %s is not an address of this machine", flags.Bind)
	}
	if flags.TLSCert != "" {
		if _, err := credential.LoadKeyPair(flags.TLSCert, flags.TLSKey); err != nil {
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

// explainStored adds to the failure of a start which flags the directory has stored, if any, and how to remove them.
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

// newFlagSet returns a set, bound to flags, with the flags of a server and the global ones that Config.Check reads.
func newFlagSet(flags *Config) *pflag.FlagSet {
	set := pflag.NewFlagSet("server", pflag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.String("secret-file", "", "")
	set.Bool("quiet", false, "")
	flags.Define(set)
	return set
}

// givenArguments returns the flags of a server that are set, each like --name=value.
func givenArguments(set *pflag.FlagSet) (flags []string) {
	known := newFlagSet(new(Config))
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

func parseFlags(args []string) (*Config, error) {
	flags := new(Config)
	set := newFlagSet(flags)
	if err := set.Parse(args); err != nil {
		return nil, err
	}
	return flags, flags.Check(set)
}

// withNextStart returns the flags of a command line, overridden by those that the directory stores.
func withNextStart(given *Config, dir *serverdir.Dir) (*Config, error) {
	stored, err := dir.NextStart()
	if err != nil || len(stored) == 0 {
		return given, err
	}
	var replaced []string // the names of the flags that are taken off the command line
	for _, argument := range stored {
		name, _ := splitFlag(argument)
		switch {
		case slices.Contains(EntryFlags, name):
			replaced = append(replaced, EntryFlags...)
		case name == "data-dir": // it adds a disk to those of the command line
		case name == "tls-cert":
			replaced = append(replaced, name, "tls-key")
		default:
			replaced = append(replaced, name)
		}
	}
	kept := withoutFlags(given.arguments, replaced...)
	flags, err := parseFlags(slices.Concat(kept, stored))
	if err != nil {
		return nil, arguments.Errorf("the flags of 'dfs server next-start' cannot be used: %s", err)
	}
	flags.stored = stored
	// Run warns that the overridden flags apply again at later starts. EntryFlags are for a first start, and left out.
	lasting := withoutFlags(given.arguments, EntryFlags...)
	flags.overridden = without(lasting, flags.arguments)
	return flags, nil
}

// storedFlags is the stored flags of this start, until they have had their effect.
type storedFlags struct {
	dir    *serverdir.Dir
	stored []string // nil once they are removed
}

// finish removes the stored flags from the directory, unless the operator has stored others meanwhile. If they include
// --drop-data-dir, it also clears Record.Dropped, so that the flag has an effect when it is given again.
func (n *storedFlags) finish(record *serverdir.Record) error {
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
	includesDrop := len(withoutFlags(n.stored, "drop-data-dir")) < len(n.stored)
	if includesDrop {
		record.Dropped = nil
		if err := n.dir.Save(record); err != nil {
			return err
		}
	}
	n.stored = nil
	return nil
}
