package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// The front of a server is what its users meet: its certificate, its trusted proxies, and the ports that it serves
// even without a NameNode or a quorum.

// leaderGrace is how long a starting server waits for a leader before it opens its gateway without one.
const leaderGrace = 3 * time.Second

// forget is the value that clears a remembered flag. "" is not used for that, because it may come from an unset
// variable in a script.
const forget = "none"

func (f *Config) addFrontFlags(set *pflag.FlagSet) {
	set.StringVar(&f.TLSCert, "tls-cert", "", "`FILE` with your own certificate in PEM, for S3, WebDAV and the dashboard; reloaded when it changes; 'none' forgets it")
	set.StringVar(&f.TLSKey, "tls-key", "", "`FILE` with the key of that certificate")
	set.StringArrayVar(&f.TrustedProxies, roles.TrustedProxyFlag, nil, roles.TrustedProxyUsage+"; 'none' forgets them")
	set.StringVar(&f.DashboardURL, "dashboard-url", "", "`URL` at which browsers reach the dashboard; needed to sign in at an identity provider; 'none' forgets it")
	set.BoolVar(&f.encrypt, "encrypt-traffic", true, "a new cluster sends chunks over TLS; later, change that with 'dfs admin config set encrypt-traffic'")
}

// checkFront validates and normalizes the flags of addFrontFlags.
func (f *Config) checkFront() error {
	if f.TLSCert == forget {
		f.TLSCert = ""
	}
	if f.DashboardURL == forget {
		f.DashboardURL = ""
	}
	if slices.Equal(f.TrustedProxies, []string{forget}) {
		f.TrustedProxies = nil
	}
	if (f.TLSCert == "") != (f.TLSKey == "") {
		return arguments.Errorf("--tls-cert and --tls-key must be given together")
	}
	absolute := func(path string) (string, error) {
		if err := settings.CheckPath(path); err != nil {
			return "", err
		}
		return filepath.Abs(path)
	}
	f.TrustedProxies = arguments.SplitList(strings.Join(f.TrustedProxies, ",")) // each value may be a list
	_, err := roles.ParseProxies("--"+roles.TrustedProxyFlag, f.TrustedProxies...)
	return cmp.Or(err, normalize("--tls-cert", absolute, &f.TLSCert), normalize("--tls-key", absolute, &f.TLSKey),
		normalize("--dashboard-url", dfs.ParseDashboardURL, &f.DashboardURL))
}

// applyFrontTo overrides s by those flags of addFrontFlags that were given.
func (f *Config) applyFrontTo(s *serverdir.Settings) {
	override(f.given("tls-cert"), &s.TLSCert, f.TLSCert)
	override(f.given("tls-cert"), &s.TLSKey, f.TLSKey) // --tls-cert=none forgets the key too
	override(f.given("dashboard-url"), &s.DashboardURL, f.DashboardURL)
	override(f.given(roles.TrustedProxyFlag), &s.TrustedProxies, f.TrustedProxies)
}

// planFront sets the certificate and the trusted proxies of the gateway and of the NameNode, which serves the
// dashboard. The server's flags apply to both roles. Without a flag, each role keeps its own setting, and a NameNode
// that has none takes the gateway's. planFront also sets the URL of the dashboard, and p.s3Endpoint.
func (s *serverSetup) planFront(p *serverPlan) error {
	gateway, nameNode := &p.gateway.Gateway, &p.nameNode
	nameNode.DashboardURL = cmp.Or(s.record.DashboardURL, nameNode.DashboardURL)
	if s.record.TLSCert != "" {
		gateway.CertFile, gateway.KeyFile = s.record.TLSCert, s.record.TLSKey
	}
	nameNodeHasOwn := nameNode.CertFile != "" || nameNode.KeyFile != ""
	if s.record.TLSCert != "" || !nameNodeHasOwn {
		nameNode.CertFile, nameNode.KeyFile = gateway.CertFile, gateway.KeyFile
	}
	proxies, err := roles.ParseProxies("--"+roles.TrustedProxyFlag, s.record.TrustedProxies...)
	if err != nil {
		return err
	}
	if len(proxies) > 0 {
		gateway.TrustedProxies = proxies
	}
	if len(proxies) > 0 || len(nameNode.TrustedProxies) == 0 {
		nameNode.TrustedProxies = gateway.TrustedProxies
	}
	return s.planS3Endpoint(p)
}

// planS3Endpoint sets the URL under which S3 is announced. That is p.s3URL, unless the operator's own certificate
// needs another host name.
func (s *serverSetup) planS3Endpoint(p *serverPlan) error {
	gateway := &p.gateway.Gateway
	p.s3Endpoint = p.s3URL
	if gateway.CertFile == "" {
		return nil
	}
	certificate, err := edge.LoadCertFiles(gateway.CertFile, gateway.KeyFile)
	if err != nil && s.record.TLSCert == "" { // the files come from the gateway's settings, not from flags
		return p.settings[settings.Gateway].Locate(err)
	}
	if err != nil {
		return arguments.Errorf("%s", err)
	}
	// Announce S3 under the first name without a wildcard that the certificate is valid for.
	names := slices.Concat([]string{s.record.Host}, s.record.TLSNames, certificate.Names())
	i := slices.IndexFunc(names, func(name string) bool { return !strings.Contains(name, "*") && certificate.Covers(name) })
	if i >= 0 {
		_, port, _ := net.SplitHostPort(strings.TrimPrefix(p.s3URL, "https://")) // makePlan has joined them
		p.s3Endpoint = "https://" + net.JoinHostPort(names[i], port)
	}
	return nil
}

// serveFront runs at the end of each round, and starts what needs no leader: the relay, and the gateway if no
// leader has responded and canServeAlone allows it.
func (s *server) serveFront(ctx context.Context, roundErr error) error {
	if !s.serving && dfs.Unanswered(roundErr) && s.canServeAlone() {
		s.logger.Info("the cluster has no leader yet; the gateway starts without one")
		return errors.Join(s.startGateway(ctx, withoutLeader), s.startRelay(ctx))
	}
	return s.startRelay(ctx)
}

// startRelay starts the relay on the NameNode's port, unless this server has a NameNode.
func (s *server) startRelay(ctx context.Context) error {
	if s.voter.hasNameNode() {
		return nil
	}
	return s.relay.start(ctx)
}

// canServeAlone tells whether the gateway may start without a leader: leaderGrace is over, and an earlier start has
// left the SFTP host key and the certificate that it needs.
func (s *server) canServeAlone() bool {
	if !s.record.Welcomed || time.Since(s.began) < leaderGrace || s.lacksHostKey() {
		return false
	}
	_, err := os.Stat(cmp.Or(s.plan.gateway.Gateway.CertFile, s.dir.File(serverdir.Certificate)))
	return err == nil
}
