package daemon

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/daemon/settings"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// gatewayMemory is where the garbage collector of a gateway begins to work harder, in bytes. What
// the gateway needs is bounded below that.
const gatewayMemory = 208 << 20

// Connect says in a configuration which cluster a gateway serves, and with which credential.
type Connect func(*cobra.Command, *gateway.Config) error

type gatewayCommand struct {
	console   *Console
	connect   Connect
	from      source
	settings  *settings.Flags // set by configure
	faces     faces
	proxies   string
	logLevel  string
	logFormat string
}

// Gateway is the command that serves other protocols, with a command below it for each.
func (c *Console) Gateway(connect Connect) *cobra.Command {
	return (&gatewayCommand{console: c, connect: connect}).command()
}

func (g *gatewayCommand) command() *cobra.Command {
	all := &cobra.Command{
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
		RunE:    g.run,
	}
	f, config := all.PersistentFlags(), &g.faces.gate
	f.StringVar(&config.CertFile, "tls-cert", "", "`FILE` with a certificate in PEM: S3 and WebDAV then use TLS; reloaded when it changes")
	f.StringVar(&config.KeyFile, "tls-key", "", "`FILE` with the key of that certificate")
	f.StringVar(&g.proxies, trustedProxyFlag, "", trustedProxyUsage)
	f.BoolVar(&config.Insecure, "insecure", false, "accept passwords without TLS, and serve an unsecured cluster to other machines")
	f.StringVar(&config.AuditFile, "audit-file", "", "`FILE` that gets a line of JSON for each request")
	f.StringVar(&g.faces.metrics, "metrics", "", "`ADDRESS` that serves /metrics and /health without authentication")
	f.StringVar(&g.logLevel, "log-level", "info", "trace, debug, info, warn or error")
	f.StringVar(&g.logFormat, "log-format", "text", logFormatUsage)
	all.Flags().String(settings.ConfigFlag, "", configUsage)
	all.Flags().StringVar(&g.faces.s3, "s3", "", "`ADDRESS` for S3, like :9100")
	all.Flags().StringVar(&g.faces.webdav, "webdav", "", "`ADDRESS` for WebDAV, like :9101")
	all.Flags().StringVar(&g.faces.sftp, "sftp", "", "`ADDRESS` for SFTP, like :9102")
	g.s3Flags(all.Flags(), "s3-")
	g.webdavFlags(all.Flags(), "webdav-")
	g.sftpFlags(all.Flags(), "sftp-")
	all.AddCommand(
		g.single("s3", "S3", ":9100", &g.faces.s3, g.s3Flags),
		g.single("webdav", "WebDAV", ":9101", &g.faces.webdav, g.webdavFlags),
		g.single("sftp", "SFTP", ":9102", &g.faces.sftp, g.sftpFlags))
	return all
}

func (g *gatewayCommand) single(name, protocol, usual string, address *string, flags func(*pflag.FlagSet, string)) *cobra.Command {
	command := &cobra.Command{
		Use:     name,
		Short:   "Serve the cluster over " + protocol,
		Example: fmt.Sprintf("  dfs gateway %s --listen %s", name, usual),
		Args:    cobra.NoArgs,
	}
	listen := command.Flags().String("listen", usual, "`ADDRESS` to listen on")
	flags(command.Flags(), "")
	command.RunE = func(command *cobra.Command, args []string) error {
		*address = *listen
		return g.run(command, args)
	}
	return command
}

func (g *gatewayCommand) s3Flags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&g.faces.s3Config.Root, prefix+"root", dfs.BucketsDir, "`DIRECTORY` of the cluster that holds the buckets")
	f.StringVar(&g.faces.s3Config.Region, prefix+"region", "", "`REGION` that requests must be signed for (default: any)")
	f.BoolVar(&g.faces.s3Config.ACLs, prefix+"acls", false, "give new buckets the ownership ObjectWriter, so that the ACLs of their objects count")
	f.StringVar(&g.faces.s3Config.Domain, prefix+"domain", "", "also serve requests to BUCKET.`DOMAIN`")
	f.BoolVar(&g.faces.s3Config.DisksEncrypted, "disks-encrypted", false, "state that all disks of the cluster are encrypted: S3 then accepts and reports server-side encryption with AES256")
}

func (g *gatewayCommand) webdavFlags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&g.faces.webdavConfig.Root, prefix+"root", "/", "`DIRECTORY` of the cluster that WebDAV serves")
}

func (g *gatewayCommand) sftpFlags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&g.faces.sftpConfig.Root, prefix+"root", "/", "`DIRECTORY` of the cluster that SFTP serves")
	f.StringVar(&g.faces.sftpConfig.HostKeyFile, prefix+"host-key", "", "`FILE` with the SSH host key; created if it is missing (default: ~/.config/dfs/sftp_host_key)")
}

func (g *gatewayCommand) check(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed && f.Value.String() == "" {
			err = arguments.Empty("--" + f.Name)
		}
	})
	f := &g.faces
	switch err = firstOf(err, checkLogFormat("--log-format", g.logFormat)); {
	case err != nil:
		return err
	case f.s3+f.webdav+f.sftp == "":
		return arguments.Errorf("no protocol is chosen: give --s3 :9100, --webdav :9101 or --sftp :9102")
	case (f.gate.CertFile == "") != (f.gate.KeyFile == ""):
		return arguments.Errorf("--tls-cert and --tls-key must be given together")
	case dfs.CheckLogLevel(g.logLevel) != nil:
		return arguments.Errorf("--log-level cannot be %q: choose trace, debug, info, warn or error", g.logLevel)
	}
	flags.VisitAll(func(given *pflag.Flag) {
		switch name := given.Name; name {
		case "s3", "webdav", "sftp", "metrics", "listen":
			err = firstOf(err, checkEach("--"+name, checkListen, given.Value.String()))
		case "s3-root", "webdav-root", "sftp-root", "root":
			err = firstOf(err, checkEach("--"+name, dfs.ParsePath, given.Value.String()))
		}
	})
	if err != nil {
		return err
	}
	if f.gate.TrustedProxies, err = parseProxies("--"+trustedProxyFlag, g.proxies); err != nil {
		return err
	}
	if f.sftp != "" && f.sftpConfig.HostKeyFile == "" {
		home, err := os.UserConfigDir()
		if err != nil {
			return arguments.Errorf("there is no home directory for the SFTP host key: name a file for it, see --help")
		}
		f.sftpConfig.HostKeyFile = filepath.Join(home, "dfs", "sftp_host_key")
	}
	return nil
}

// configure sets what the command line has left open, and checks it all.
func (g *gatewayCommand) configure(command *cobra.Command) error {
	flags := &settings.Flags{Role: settings.Gateway, Set: pflag.NewFlagSet("gateway", pflag.ContinueOnError), Lists: []string{"namenodes", trustedProxyFlag}, File: g.from.file}
	g.settings = flags
	if command.Flag(settings.ConfigFlag) != nil {
		command.Flags().VisitAll(func(f *pflag.Flag) {
			if !slices.Contains([]string{"help", "json", "quiet", "verbose"}, f.Name) { // they change nothing of a gateway
				flags.Set.AddFlag(f)
			}
		})
		if err := firstOf(flags.Fill(), g.from.refuseOwned(flags)); err != nil {
			return err
		}
	}
	return flags.Locate(g.check(command.Flags()))
}

func (g *gatewayCommand) run(command *cobra.Command, _ []string) error {
	if err := g.configure(command); err != nil {
		return err
	}
	if err := g.connect(command, &g.faces.gate); err != nil {
		return g.settings.Locate(err)
	}
	return g.serve(command.Context())
}

func (g *gatewayCommand) serve(ctx context.Context) error {
	c, f := g.console, &g.faces
	if err := keepPrivate(true); err != nil { // it sees the keys of users
		return err
	}
	if err := c.OpenLogs(); err != nil {
		return err
	}
	logger := c.roleLogger(g.from, g.settings, "gateway", g.logLevel, g.logFormat)
	f.gate.Logger, f.gate.Client.Logger = logger, logger.Named("client")
	defer heedSignals(logger, nil)()
	if os.Getenv("GOMEMLIMIT") == "" {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(gatewayMemory))
	}
	return serve(ctx, f, logger)
}
