package roles

import (
	"io"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// Loader reads and checks the settings of roles.
type Loader struct {
	Stdout  io.Writer // gets the help and the version
	Version string
	Logger  func(name, level, format string) hclog.Logger // makes the log of a separate daemon
	// ClientFlags defines the flags by which a gateway finds its cluster, and returns the function that reads them.
	ClientFlags func(*pflag.FlagSet) Connect
}

// ServerHost is the value of Source.Host for the roles that 'dfs server' runs.
const ServerHost = "dfs server"

// Source says where the settings of a role come from, besides its variables. Each role has one
// loader that takes it: LoadNameNode, LoadDataNode and LoadGateway.
type Source struct {
	Args []string       // the command line of a separate daemon
	File *settings.File // a config file that was already read; it takes precedence over --config

	// Host is the command that runs the role beside others, like "dfs server"; "" for a separate
	// daemon. It provides the logger, and decides HostedSettings and those in Owned.
	Host   string
	Logger hclog.Logger // the host's; unused for a separate daemon
	Owned  []string     // further settings that this host decides
}

// HostedSettings are the settings that every host command decides. The user may not set them for a hosted role.
var HostedSettings = []string{"id", "meta-dir", "data-dir", "peers", "join", "namenode", "namenodes", "cluster", "secret-file", "advertise", "raft-advertise", "insecure", "master-key"}

// inherited returns the value of an environment variable that daemons share with clients, or fallback if it is not
// set. A hosted role ignores these variables, and always gets fallback.
func (from Source) inherited(variable, fallback string) string {
	if from.Host != "" {
		return fallback
	}
	return arguments.EnvOr(variable, fallback)
}

// refuseOwned returns an error if the user has given a setting that the host command decides.
func (from Source) refuseOwned(flags *settings.Flags) error {
	if from.Host == "" {
		return nil
	}
	for _, name := range slices.Concat(HostedSettings, from.Owned) {
		if !flags.Set.Changed(name) {
			continue
		}
		advice := "remove it"
		isServerFlag := slices.Contains([]string{"id", "data-dir", "secret-file", "advertise", "master-key"}, name)
		if from.Host == ServerHost && isServerFlag {
			advice = "remove it, and give the server the flag --" + name
		}
		return flags.Locate(arguments.Errorf("-%s of the %s cannot be set, because '%s' decides it; %s", name, flags.Role, from.Host, advice))
	}
	return nil
}

// roleLogger returns the log of a role, and warns in it of settings that have no effect.
func (c *Loader) roleLogger(from Source, flags *settings.Flags, name, level, format string) hclog.Logger {
	logger := from.Logger
	if from.Host == "" {
		logger = c.Logger(name, level, format)
	} else if flags.Set.Changed("log-level") || flags.Set.Changed("log-format") {
		logger.Warn("log-level and log-format of a role are ignored; give them as flags of '"+from.Host+"'", "role", flags.Role)
	}
	if strays := flags.Strays(); strays != nil {
		logger.Warn("these variables match no flag and are ignored; --help lists the flags", "variables", strays)
	}
	for _, name := range flags.Repeated() {
		logger.Warn(name + " is given more than once, and only the last value is used; to use all, separate them with commas")
	}
	return logger
}

// LoadGateway reads and checks the settings of a gateway from variables and the config file; it ignores from.Args.
// The argument defaults has the values that a host command presets.
func (c *Loader) LoadGateway(from Source, defaults Protocols) (*Gateway, error) {
	set := pflag.NewFlagSet("gateway", pflag.ContinueOnError)
	g := &Gateway{connect: c.ClientFlags(set), from: from, Protocols: defaults}
	g.CommonFlags(set)
	g.ProtocolFlags(set)
	set.VisitAll(arguments.AdaptFlag)
	return g, g.configure(set)
}
