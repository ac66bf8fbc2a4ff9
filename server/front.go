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

// This file is how a server meets users: its certificate, its proxies, and the ports that it
// serves without a NameNode or a quorum.

// leaderGrace is how long a starting server waits for a leader before it opens its gateway without one.
const leaderGrace = 3 * time.Second

// forget is the value that clears a remembered flag. An empty one may be an unset variable of a script.
const forget = "none"

func (f *Config) addFrontFlags(set *pflag.FlagSet) {
	set.StringVar(&f.TLSCert, "tls-cert", "", "`FILE` with your own certificate in PEM, for S3, WebDAV and the dashboard; reloaded when it changes; 'none' forgets it")
	set.StringVar(&f.TLSKey, "tls-key", "", "`FILE` with the key of that certificate")
	set.StringArrayVar(&f.TrustedProxies, roles.TrustedProxyFlag, nil, roles.TrustedProxyUsage+"; 'none' forgets them")
	set.StringVar(&f.DashboardURL, "dashboard-url", "", "`URL` at which browsers reach the dashboard; needed to sign in at an identity provider; 'none' forgets it")
	set.BoolVar(&f.encrypt, "encrypt-traffic", true, "a new cluster sends chunks over TLS; later, change that with 'dfs admin config set encrypt-traffic'")
}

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
	f.TrustedProxies = arguments.SplitList(strings.Join(f.TrustedProxies, ","))
	_, err := roles.ParseProxies("--"+roles.TrustedProxyFlag, f.TrustedProxies...)
	return cmp.Or(err, normalize("--tls-cert", absolute, &f.TLSCert), normalize("--tls-key", absolute, &f.TLSKey),
		normalize("--dashboard-url", dfs.ParseDashboardURL, &f.DashboardURL))
}

func (f *Config) overFront(s *serverdir.Settings) {
	override(f.given("tls-cert"), &s.TLSCert, f.TLSCert)
	override(f.given("tls-cert"), &s.TLSKey, f.TLSKey)
	override(f.given("dashboard-url"), &s.DashboardURL, f.DashboardURL)
	override(f.given(roles.TrustedProxyFlag), &s.TrustedProxies, f.TrustedProxies)
}

// planFront gives the gateway and the dashboard one certificate and one list of proxies: those of
// the server's flags, or else those of the gateway's settings. The NameNode may have its own.
func (s *serverSetup) planFront(p *serverPlan) error {
	gateway, nameNode := &p.gateway.Gateway, &p.nameNode
	nameNode.DashboardURL = cmp.Or(s.record.DashboardURL, nameNode.DashboardURL)
	if s.record.TLSCert != "" {
		gateway.CertFile, gateway.KeyFile = s.record.TLSCert, s.record.TLSKey
	}
	if s.record.TLSCert != "" || nameNode.CertFile+nameNode.KeyFile == "" {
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
	p.s3Endpoint = p.s3URL // unless the operator's certificate needs another name: see below
	if gateway.CertFile == "" {
		return nil
	}
	certificate, err := edge.LoadCertFiles(gateway.CertFile, gateway.KeyFile)
	if err != nil && s.record.TLSCert == "" {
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
// leader has responded and canServeAlone allows it. Failure is the error of the round.
func (s *server) serveFront(ctx context.Context, failure error) error {
	if !s.serving && dfs.Unanswered(failure) && s.canServeAlone() {
		s.logger.Info("the cluster has no leader yet; the gateway starts without one")
		return errors.Join(s.startGateway(ctx, false), s.startRelay(ctx))
	}
	return s.startRelay(ctx)
}

// startRelay answers on the port of the NameNode if that does not run.
func (s *server) startRelay(ctx context.Context) error {
	if s.voter.hasNameNode() {
		return nil
	}
	return s.relay.start(ctx)
}

// canServeAlone tells whether the gateway has all that it would otherwise get from a leader.
func (s *server) canServeAlone() bool {
	if !s.record.Welcomed || time.Since(s.began) < leaderGrace || s.lacksHostKey() {
		return false
	}
	_, err := os.Stat(cmp.Or(s.plan.gateway.Gateway.CertFile, s.dir.File(serverdir.Certificate)))
	return err == nil
}
