package roles

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// Connect reads the client flags, and writes into the gateway's Config which cluster to use, and with which credential.
type Connect func(*pflag.FlagSet, *gateway.Config) error

// Gateway has the settings of a gateway.
type Gateway struct {
	connect   Connect
	from      Source
	Settings  *settings.Flags // set by configure
	Protocols Protocols       // the daemon, which the flags fill in
	proxies   string          // the flag, not yet parsed
	logLevel  string
	logFormat string
}

// NewGateway returns the settings of a gateway, for flags to fill.
func NewGateway(connect Connect) *Gateway { return &Gateway{connect: connect} }

// GatewayLogger returns the log of a gateway.
func (c *Loader) GatewayLogger(g *Gateway) hclog.Logger {
	return c.roleLogger(g.from, g.Settings, "gateway", g.logLevel, g.logFormat)
}

// CommonFlags defines the flags that every gateway command has, whether it serves one protocol or several.
func (g *Gateway) CommonFlags(f *pflag.FlagSet) {
	config := &g.Protocols.Gateway
	f.StringVar(&config.CertFile, "tls-cert", "", "`FILE` with a certificate in PEM: S3 and WebDAV then use TLS; reloaded when it changes")
	f.StringVar(&config.KeyFile, "tls-key", "", "`FILE` with the key of that certificate")
	f.StringVar(&g.proxies, TrustedProxyFlag, "", TrustedProxyUsage)
	f.BoolVar(&config.Insecure, "insecure", false, "accept passwords without TLS, and serve an unsecured cluster to other machines")
	f.StringVar(&config.AuditFile, "audit-file", "", "`FILE` that gets a line of JSON for each request")
	f.StringVar(&g.Protocols.Metrics, "metrics", "", "`ADDRESS` that serves /metrics and /health without authentication")
	f.StringVar(&g.logLevel, "log-level", "info", "trace, debug, info, warn or error")
	f.StringVar(&g.logFormat, "log-format", "text", LogFormatUsage)
}

// ProtocolFlags defines the flags of a gateway for several protocols.
func (g *Gateway) ProtocolFlags(f *pflag.FlagSet) {
	f.String(settings.ConfigFlag, "", ConfigUsage)
	f.StringVar(&g.Protocols.S3, "s3", g.Protocols.S3, "`ADDRESS` for S3, like :9100")
	f.StringVar(&g.Protocols.WebDAV, "webdav", "", "`ADDRESS` for WebDAV, like :9101")
	f.StringVar(&g.Protocols.SFTP, "sftp", "", "`ADDRESS` for SFTP, like :9102")
	g.S3Flags(f, "s3-")
	g.WebDAVFlags(f, "webdav-")
	g.SFTPFlags(f, "sftp-")
}

// S3Flags defines the flags of S3, each with a prefix.
func (g *Gateway) S3Flags(f *pflag.FlagSet, prefix string) {
	for _, key := range localKeys(clusterconfig.Server) {
		value := key.Flag()
		flag := f.VarPF(value, prefix+strings.TrimPrefix(key.Name, "s3-"), "", key.Help)
		if value.IsBoolFlag() {
			flag.NoOptDefVal = "true"
		}
	}
	f.BoolVar(&g.Protocols.S3Config.DisksEncrypted, "disks-encrypted", false, "state that all disks of the cluster are encrypted: S3 then accepts and reports server-side encryption with AES256")
}

// WebDAVFlags defines the flags of WebDAV, each with a prefix.
func (g *Gateway) WebDAVFlags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&g.Protocols.WebDAVConfig.Root, prefix+"root", "/", "`DIRECTORY` of the cluster that WebDAV serves")
}

// SFTPFlags defines the flags of SFTP, each with a prefix.
func (g *Gateway) SFTPFlags(f *pflag.FlagSet, prefix string) {
	f.StringVar(&g.Protocols.SFTPConfig.Root, prefix+"root", "/", "`DIRECTORY` of the cluster that SFTP serves")
	f.StringVar(&g.Protocols.SFTPConfig.HostKeyFile, prefix+"host-key", g.Protocols.SFTPConfig.HostKeyFile, "`FILE` with the SSH host key; created if it is missing (default: ~/.config/dfs/sftp_host_key)")
}

// check validates the flags, and then completes g.Protocols: S3 settings, trusted proxies and the SFTP host key.
func (g *Gateway) check(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed && f.Value.String() == "" {
			err = arguments.Empty("--" + f.Name)
		}
	})
	if err != nil {
		return err
	}
	if err := CheckLogFormat("--log-format", g.logFormat); err != nil {
		return err
	}
	p := &g.Protocols
	switch {
	case p.S3+p.WebDAV+p.SFTP == "":
		return arguments.Errorf("no protocol is chosen: give --s3 :9100, --webdav :9101 or --sftp :9102")
	case (p.Gateway.CertFile == "") != (p.Gateway.KeyFile == ""):
		return arguments.Errorf("--tls-cert and --tls-key must be given together")
	case dfs.CheckLogLevel(g.logLevel) != nil:
		return arguments.Errorf("--log-level cannot be %q: choose trace, debug, info, warn or error", g.logLevel)
	}
	flags.VisitAll(func(given *pflag.Flag) {
		switch name := given.Name; name { // "listen" and "root" belong to the commands for a single protocol
		case "s3", "webdav", "sftp", "metrics", "listen":
			err = cmp.Or(err, CheckEach("--"+name, checkListen, given.Value.String()))
		case "webdav-root", "sftp-root", "root":
			err = cmp.Or(err, CheckEach("--"+name, dfs.ParsePath, given.Value.String()))
		}
	})
	if err != nil {
		return err
	}
	values := clusterconfig.LocalValues(givenSettings(flags))
	p.S3Config = WithS3Settings(p.S3Config, values)
	if p.Gateway.TrustedProxies, err = ParseProxies("--"+TrustedProxyFlag, g.proxies); err != nil {
		return err
	}
	if p.SFTP != "" && p.SFTPConfig.HostKeyFile == "" {
		home, err := os.UserConfigDir()
		if err != nil {
			return arguments.Errorf("there is no home directory for the SFTP host key: name a file for it, see --help")
		}
		p.SFTPConfig.HostKeyFile = filepath.Join(home, "dfs", "sftp_host_key")
	}
	return nil
}

// configure fills the flags that were not on the command line from variables and the config file, and then
// validates all flags. It sets g.Settings.
func (g *Gateway) configure(flags *pflag.FlagSet) error {
	g.Settings = &settings.Flags{
		Role: settings.Gateway, Set: pflag.NewFlagSet("gateway", pflag.ContinueOnError),
		Lists: []string{"namenodes", TrustedProxyFlag}, File: g.from.File,
	}
	// The commands for a single protocol have no --config, and take their settings from the command line only.
	if flags.Lookup(settings.ConfigFlag) != nil {
		notSettings := []string{"help", "json", "quiet", "verbose"} // general flags, without effect on a gateway
		flags.VisitAll(func(f *pflag.Flag) {
			if !slices.Contains(notSettings, f.Name) {
				g.Settings.Set.AddFlag(f)
			}
		})
		if err := cmp.Or(g.Settings.Fill(), g.from.refuseOwned(g.Settings)); err != nil {
			return err
		}
	}
	return g.Settings.Locate(g.check(flags))
}

// Connect completes the parsed flags from variables and the config file, and validates them. It then records in
// g.Protocols.Gateway which cluster to use.
func (g *Gateway) Connect(set *pflag.FlagSet) error {
	if err := g.configure(set); err != nil {
		return err
	}
	return g.Settings.Locate(g.connect(set, &g.Protocols.Gateway))
}
