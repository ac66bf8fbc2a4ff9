package roles

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// Connect says in a configuration which cluster a gateway serves, and with which credential.
type Connect func(*pflag.FlagSet, *gateway.Config) error

// Gateway has the settings of a gateway.
type Gateway struct {
	serve     func(context.Context, *Gateway) error
	connect   Connect
	from      Source
	Settings  *settings.Flags // set by configure
	Faces     Faces
	proxies   string
	logLevel  string
	logFormat string
}

// GatewayCommand returns 'dfs gateway', with a command below it for each protocol. They call serve
// with settings that have been checked.
func GatewayCommand(connect Connect, serve func(context.Context, *Gateway) error) *cobra.Command {
	return (&Gateway{connect: connect, serve: serve}).command()
}

// GatewayLogger returns the log of a gateway.
func (c *Loader) GatewayLogger(g *Gateway) hclog.Logger {
	return c.roleLogger(g.from, g.Settings, "gateway", g.logLevel, g.logFormat)
}

func (g *Gateway) command() *cobra.Command {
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
	g.commonFlags(all.PersistentFlags())
	g.protocolFlags(all.Flags())
	all.AddCommand(
		g.single("s3", "S3", ":9100", &g.Faces.S3, g.s3Flags),
		g.single("webdav", "WebDAV", ":9101", &g.Faces.WebDAV, g.webdavFlags),
		g.single("sftp", "SFTP", ":9102", &g.Faces.SFTP, g.sftpFlags))
	return all
}

// commonFlags are those that the commands for a single protocol have too.
func (g *Gateway) commonFlags(f *pflag.FlagSet) {
	config := &g.Faces.Gate
	f.StringVar(&config.CertFile, "tls-cert", "", "`FILE` with a certificate in PEM: S3 and WebDAV then use TLS; reloaded when it changes")
	f.StringVar(&config.KeyFile, "tls-key", "", "`FILE` with the key of that certificate")
	f.StringVar(&g.proxies, TrustedProxyFlag, "", TrustedProxyUsage)
	f.BoolVar(&config.Insecure, "insecure", false, "accept passwords without TLS, and serve an unsecured cluster to other machines")
	f.StringVar(&config.AuditFile, "audit-file", "", "`FILE` that gets a line of JSON for each request")
	f.StringVar(&g.Faces.Metrics, "metrics", "", "`ADDRESS` that serves /metrics and /health without authentication")
	f.StringVar(&g.logLevel, "log-level", "info", "trace, debug, info, warn or error")
	f.StringVar(&g.logFormat, "log-format", "text", LogFormatUsage)
}

func (g *Gateway) protocolFlags(f *pflag.FlagSet) {
	f.String(settings.ConfigFlag, "", ConfigUsage)
	f.StringVar(&g.Faces.S3, "s3", "", "`ADDRESS` for S3, like :9100")
	f.StringVar(&g.Faces.WebDAV, "webdav", "", "`ADDRESS` for WebDAV, like :9101")
	f.StringVar(&g.Faces.SFTP, "sftp", "", "`ADDRESS` for SFTP, like :9102")
	g.s3Flags(f, "s3-")
	g.webdavFlags(f, "webdav-")
	g.sftpFlags(f, "sftp-")
}

func (g *Gateway) single(name, protocol, usual string, address *string, flags func(*pflag.FlagSet, string)) *cobra.Command {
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

func (g *Gateway) s3Flags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&g.Faces.S3Config.Root, prefix+"root", dfs.BucketsDir, "`DIRECTORY` of the cluster that holds the buckets")
	f.StringVar(&g.Faces.S3Config.Region, prefix+"region", "", "`REGION` that requests must be signed for (default: any)")
	f.BoolVar(&g.Faces.S3Config.ACLs, prefix+"acls", false, "give new buckets the ownership ObjectWriter, so that the ACLs of their objects count")
	f.StringVar(&g.Faces.S3Config.Domain, prefix+"domain", "", "also serve requests to BUCKET.`DOMAIN`")
	f.StringVar(&g.Faces.S3Config.CORSOrigins, prefix+"cors-origins", "", "comma-separated `ORIGINS` whose web pages may use the buckets that have no CORS rules; * for all")
	f.BoolVar(&g.Faces.S3Config.TrimLeadingSlash, prefix+"trim-leading-slash", false, "drop the slashes at the start of a key, as MinIO does")
	f.BoolVar(&g.Faces.S3Config.DisksEncrypted, "disks-encrypted", false, "state that all disks of the cluster are encrypted: S3 then accepts and reports server-side encryption with AES256")
}

func (g *Gateway) webdavFlags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&g.Faces.WebDAVConfig.Root, prefix+"root", "/", "`DIRECTORY` of the cluster that WebDAV serves")
}

func (g *Gateway) sftpFlags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&g.Faces.SFTPConfig.Root, prefix+"root", "/", "`DIRECTORY` of the cluster that SFTP serves")
	f.StringVar(&g.Faces.SFTPConfig.HostKeyFile, prefix+"host-key", "", "`FILE` with the SSH host key; created if it is missing (default: ~/.config/dfs/sftp_host_key)")
}

func (g *Gateway) check(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed && f.Value.String() == "" {
			err = arguments.Empty("--" + f.Name)
		}
	})
	f := &g.Faces
	switch err = cmp.Or(err, CheckLogFormat("--log-format", g.logFormat)); {
	case err != nil:
		return err
	case f.S3+f.WebDAV+f.SFTP == "":
		return arguments.Errorf("no protocol is chosen: give --s3 :9100, --webdav :9101 or --sftp :9102")
	case (f.Gate.CertFile == "") != (f.Gate.KeyFile == ""):
		return arguments.Errorf("--tls-cert and --tls-key must be given together")
	case dfs.CheckLogLevel(g.logLevel) != nil:
		return arguments.Errorf("--log-level cannot be %q: choose trace, debug, info, warn or error", g.logLevel)
	}
	flags.VisitAll(func(given *pflag.Flag) {
		switch name := given.Name; name {
		case "s3", "webdav", "sftp", "metrics", "listen":
			err = cmp.Or(err, CheckEach("--"+name, checkListen, given.Value.String()))
		case "s3-root", "webdav-root", "sftp-root", "root":
			err = cmp.Or(err, CheckEach("--"+name, dfs.ParsePath, given.Value.String()))
		}
	})
	if err != nil {
		return err
	}
	if f.S3Config.CORSOrigins != "" {
		f.S3Config.CORSOrigins, err = clusterconfig.S3CORSOrigins.Parse(f.S3Config.CORSOrigins)
		if err != nil {
			return arguments.Errorf("%s", dfs.MessageOf(err))
		}
	}
	if f.S3Config.CORSOrigins == clusterconfig.None {
		f.S3Config.CORSOrigins = ""
	}
	if f.Gate.TrustedProxies, err = ParseProxies("--"+TrustedProxyFlag, g.proxies); err != nil {
		return err
	}
	if f.SFTP != "" && f.SFTPConfig.HostKeyFile == "" {
		home, err := os.UserConfigDir()
		if err != nil {
			return arguments.Errorf("there is no home directory for the SFTP host key: name a file for it, see --help")
		}
		f.SFTPConfig.HostKeyFile = filepath.Join(home, "dfs", "sftp_host_key")
	}
	return nil
}

// configure sets what the command line has left open, and checks it all.
func (g *Gateway) configure(set *pflag.FlagSet) error {
	flags := &settings.Flags{Role: settings.Gateway, Set: pflag.NewFlagSet("gateway", pflag.ContinueOnError), Lists: []string{"namenodes", TrustedProxyFlag}, File: g.from.File}
	g.Settings = flags
	if set.Lookup(settings.ConfigFlag) != nil {
		set.VisitAll(func(f *pflag.Flag) {
			if !slices.Contains([]string{"help", "json", "quiet", "verbose"}, f.Name) { // they change nothing of a gateway
				flags.Set.AddFlag(f)
			}
		})
		if err := cmp.Or(flags.Fill(), g.from.refuseOwned(flags)); err != nil {
			return err
		}
	}
	return flags.Locate(g.check(set))
}

func (g *Gateway) run(command *cobra.Command, _ []string) error {
	if err := g.configure(command.Flags()); err != nil {
		return err
	}
	if err := g.connect(command.Flags(), &g.Faces.Gate); err != nil {
		return g.Settings.Locate(err)
	}
	return g.serve(command.Context(), g)
}
