package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// nameNode returns 'dfs namenode'. Like 'dfs datanode', it leaves its single-dash flags to the daemon to parse.
func (a *app) nameNode() *cobra.Command {
	return &cobra.Command{
		Use:                "namenode [-flags]",
		Short:              "Run a NameNode",
		Example:            `  dfs namenode -addr=":8000" -meta-dir=./meta`,
		DisableFlagParsing: true,
		RunE:               func(command *cobra.Command, args []string) error { return a.console.NameNode(command.Context(), args) },
	}
}

func (a *app) dataNode() *cobra.Command {
	return &cobra.Command{
		Use:                "datanode [-flags]",
		Short:              "Run a DataNode",
		Example:            `  dfs datanode -id=dn1 -addr=":9000" -namenode=http://localhost:8000 -data-dir=./data1`,
		DisableFlagParsing: true,
		RunE:               func(command *cobra.Command, args []string) error { return a.console.DataNode(command.Context(), args) },
	}
}

// daemonManual returns the help text of the command namenode or datanode, whose flags cobra does not know. It
// returns "" for any other command.
func daemonManual(command string) string {
	var text strings.Builder
	loader := &roles.Loader{Stdout: &text}
	help := roles.Source{Args: []string{"-help"}}
	switch command { // with -help, the loader only prints the help and returns flag.ErrHelp
	case "namenode":
		_, _, _ = loader.LoadNameNode(help, namenode.Config{})
	case "datanode":
		_, _, _ = loader.LoadDataNode(help, datanode.Config{})
	}
	return text.String()
}

func (a *app) gateway() *cobra.Command {
	g := roles.NewGateway(a.connectGateway)
	run := func(command *cobra.Command, _ []string) error {
		if err := g.Connect(command.Flags()); err != nil {
			return err
		}
		return a.console.Gateway(command.Context(), g)
	}
	// oneProtocol makes a subcommand like 'dfs gateway s3'. When that runs, it stores --listen in *address, which
	// turns the protocol on. addFlags adds the flags of the protocol, with a prefix before their names.
	oneProtocol := func(name, protocol, defaultListen string, address *string,
		addFlags func(set *pflag.FlagSet, prefix string)) *cobra.Command {
		command := &cobra.Command{
			Use:     name,
			Short:   "Serve the cluster over " + protocol,
			Example: fmt.Sprintf("  dfs gateway %s --listen %s", name, defaultListen),
			Args:    cobra.NoArgs,
		}
		listen := command.Flags().String("listen", defaultListen, "`ADDRESS` to listen on")
		addFlags(command.Flags(), "")
		command.RunE = func(command *cobra.Command, args []string) error {
			*address = *listen
			return run(command, args)
		}
		return command
	}
	parent := &cobra.Command{
		Use:   "gateway",
		Short: "Serve the cluster over S3, WebDAV or SFTP",
		Long: `Serve the cluster over S3, WebDAV or SFTP, or several of them in one process.

A gateway keeps no state, so any number can run side by side. Users present their
own keys, and the NameNodes authorize each request. To verify S3 signatures the
gateway looks up keys: give it --secret-file, or a key with admin or own.
If the cluster does not respond within --timeout (here 20s), clients get 503.

` + settings.Help(settings.Gateway, "s3-root", "/buckets") + `
The subcommands for a single protocol take flags only.`,
		Example: "  dfs gateway --s3 :9100 --webdav :9101 --sftp :9102\n  dfs gateway s3 --listen :9100 --tls-cert cert.pem --tls-key key.pem",
		Args:    cobra.NoArgs,
		RunE:    run,
	}
	g.CommonFlags(parent.PersistentFlags())
	g.ProtocolFlags(parent.Flags())
	parent.AddCommand(
		oneProtocol("s3", "S3", ":9100", &g.Protocols.S3, g.S3Flags),
		oneProtocol("webdav", "WebDAV", ":9101", &g.Protocols.WebDAV, g.WebDAVFlags),
		oneProtocol("sftp", "SFTP", ":9102", &g.Protocols.SFTP, g.SFTPFlags))
	return parent
}

func (a *app) dev() *cobra.Command {
	var flags daemon.DevConfig
	command := &cobra.Command{
		Use:   "dev",
		Short: "Run a whole cluster in this process, to try it out",
		Long: `Run a whole cluster in this process, to try it out: NameNodes, DataNodes, and a
gateway for S3 and WebDAV 100 and 101 ports above --data-port, all on 127.0.0.1.
Ctrl-C stops it. Without --dir it stores its data in a temporary directory, which
is removed on exit. The nodes take settings from variables like DFS_NAMENODE_TRASH_EXPIRY.`,
		Example: `  dfs dev
  dfs dev --dir ./dev --http-port 18000 --raft-port 17000 --data-port 19000`,
		Args: cobra.NoArgs,
	}
	f := command.Flags()
	f.StringVar(&flags.Dir, "dir", "", "directory for the data of all nodes (default: a temporary one)")
	f.IntVar(&flags.HTTPPort, "http-port", 8000, "port of the first NameNode")
	f.IntVar(&flags.RaftPort, "raft-port", 7000, "Raft port of the first NameNode")
	f.IntVar(&flags.DataPort, "data-port", 9000, "port of the first DataNode")
	f.IntVar(&flags.NameNodes, "name-nodes", 3, "how many NameNodes")
	f.IntVar(&flags.DataNodes, "data-nodes", 3, "how many DataNodes")
	f.StringVar(&flags.LogFormat, "log-format", "text", roles.LogFormatUsage+"; the nodes log with --verbose only")
	command.RunE = func(command *cobra.Command, _ []string) error {
		if f.Changed("secret-file") {
			return arguments.Errorf("--secret-file has no effect here: 'dfs dev' runs a cluster without a secret")
		}
		return a.console.Dev(command.Context(), flags, a.Verbose)
	}
	return command
}
