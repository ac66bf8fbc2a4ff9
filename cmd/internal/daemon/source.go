package daemon

import (
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/settings"
)

// source says where the settings of a role come from, besides its variables. Each role has one
// loader that takes it: loadNameNode, loadDataNode and loadGateway.
type source struct {
	args []string       // the command line of a separate daemon
	file *settings.File // already read; it counts before --config

	// host is the command that runs the role beside others, like "dfs server"; "" for a separate
	// daemon. It provides the logger, and decides hostedSettings and those in owned.
	host   string
	logger hclog.Logger
	owned  []string
}

// hostedSettings are those that every host decides.
var hostedSettings = []string{"id", "meta-dir", "data-dir", "peers", "join", "namenode", "namenodes", "cluster", "secret-file", "advertise", "raft-advertise", "insecure"}

// inherited returns a default that clients take from a variable, too. A host ignores those variables.
func (from source) inherited(variable, fallback string) string {
	if from.host != "" {
		return fallback
	}
	return arguments.EnvOr(variable, fallback)
}

// refuseOwned refuses the settings that the host decides.
func (from source) refuseOwned(flags *settings.Flags) error {
	if from.host == "" {
		return nil
	}
	for _, name := range slices.Concat(hostedSettings, from.owned) {
		if !flags.Set.Changed(name) {
			continue
		}
		advice := "remove it"
		if from.host == serverHost && slices.Contains([]string{"id", "data-dir", "secret-file", "advertise"}, name) {
			advice = "remove it, and give the server the flag --" + name
		}
		return flags.Locate(arguments.Errorf("-%s of the %s cannot be set, because '%s' decides it; %s", name, flags.Role, from.host, advice))
	}
	return nil
}

// roleLogger returns the log of a role, and warns in it of settings that have no effect.
func (c *Console) roleLogger(from source, flags *settings.Flags, name, level, format string) hclog.Logger {
	logger := from.logger
	if from.host == "" {
		logger = c.logger(name, level, format)
	} else if flags.Set.Changed("log-level") || flags.Set.Changed("log-format") {
		logger.Warn("log-level and log-format of a role are ignored; give them as flags of '"+from.host+"'", "role", flags.Role)
	}
	if strays := flags.Strays(); strays != nil {
		logger.Warn("these variables match no flag and are ignored; --help lists the flags", "variables", strays)
	}
	for _, name := range flags.Repeated() {
		logger.Warn(name + " is given more than once, and only the last value is used; to use all, separate them with commas")
	}
	return logger
}

// loadGateway reads and checks the settings of a gateway that has no command line. Preset may give
// it other defaults. The command has the global flags, too.
func (c *Console) loadGateway(from source, preset func(*faces)) (*gatewayCommand, *cobra.Command, error) {
	root, connect := c.NewRoot()
	g := &gatewayCommand{console: c, connect: connect, from: from}
	command := g.command()
	root.AddCommand(command)
	verb.AdaptFlags(root)
	command.Flags().AddFlagSet(command.PersistentFlags())
	command.Flags().AddFlagSet(root.PersistentFlags())
	preset(&g.faces)
	return g, command, g.configure(command)
}
