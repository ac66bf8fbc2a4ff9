package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/server/internal/relay"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

const maxChainEnd = 16 << 10 // bytes

// portRelay runs package relay on the port of the NameNode while a server has none, and issues its certificate.
type portRelay struct {
	dir     *serverdir.Dir
	plan    *serverPlan
	members func() []string // base URLs
	leader  func() string   // the base URL of the leader; "" if none is known
	logger  hclog.Logger

	certificate atomic.Pointer[tls.Certificate]
	running     *relay.Relay // nil while it does not run
}

// start opens the relay, unless it runs already, or the first start has not written a certificate yet.
func (p *portRelay) start(ctx context.Context) error {
	if p.running != nil {
		return nil
	}
	if _, err := os.Stat(p.dir.File(serverdir.Certificate)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := p.open(ctx); err != nil {
		return fmt.Errorf("answer on the port of the NameNode: %w", err)
	}
	return nil
}

func (p *portRelay) open(ctx context.Context) error {
	if err := p.issue(); err != nil {
		return err
	}
	secret, err := credential.ReadPrivate(p.plan.secretFile)
	if err != nil {
		return err
	}
	tlsIdentity, err := credential.FollowTLSIdentity(secret, p.plan.secretFile)
	if err != nil {
		return err
	}
	n := &p.plan.nameNode
	listener, err := network.ListenAlso(ctx, n.Network, n.Addr, n.SharedIPs, func(err error) { p.logger.Warn("a shared address is not served", "error", err) })
	if err != nil {
		return err
	}
	others := func() []string {
		return slices.DeleteFunc(slices.Clone(p.members()), func(url string) bool { return url == p.plan.self.URL() })
	}
	p.running, err = relay.Open(listener, relay.Config{
		Certificate: p.certificate.Load, CertFile: n.CertFile, KeyFile: n.KeyFile, Proxies: n.TrustedProxies,
		Members: others, Leader: p.leader, TLSIdentity: tlsIdentity, Network: n.Network, Logger: p.logger,
	})
	return err
}

// renew gives a running relay the names and the CA that the certificate of the gateway has now.
func (p *portRelay) renew() error {
	if p.running == nil {
		return nil
	}
	return p.issue()
}

// issue derives the certificate of the relay from that of the gateway.
func (p *portRelay) issue() error {
	secrets, err := credential.ReadSecrets(p.plan.secretFile)
	if err != nil {
		return err
	}
	file := p.dir.File(serverdir.Certificate)
	gateway, err := credential.LoadKeyPair(file, file)
	if err != nil {
		return err
	}
	// After a rotation of the secret, the gateway's certificate comes with a chain of CAs, each signed by an earlier
	// CA. The chain omits the CA that signed its last link, the chain end, because browsers have that CA in a file.
	// But a client with an access key from before the rotation has only the CA's fingerprint, and can verify the chain
	// only if the CA itself is sent. So append the chain end. If its file is missing or damaged, such clients reject
	// this relay, and use other servers.
	hasChain := len(gateway.Certificate) > 1
	text, _ := owner.ReadFile(p.dir.File(serverdir.ChainEnd), maxChainEnd)
	chainEnd, err := base64.StdEncoding.DecodeString(string(text))
	if err == nil && hasChain && isCertificate(chainEnd) {
		gateway.Certificate = append(gateway.Certificate, chainEnd)
	}
	certificate, err := relay.Issue(secrets.All, &gateway, p.plan.dataNode.Now())
	if err == nil {
		p.certificate.Store(certificate)
	}
	return err
}

// stop frees the port of the NameNode.
func (p *portRelay) stop() error {
	running := p.running
	if running == nil {
		return nil
	}
	p.running = nil
	return running.Close()
}

// isCertificate tells whether der can be parsed. A damaged certificate in a chain would spoil every handshake.
func isCertificate(der []byte) bool {
	_, err := x509.ParseCertificate(der)
	return err == nil
}
