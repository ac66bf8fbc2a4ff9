package relay

import (
	"crypto/tls"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// identity is in the certificate of every relay. It has the role of a NameNode, so that clients accept the relay.
// Its ID is no member's, so that a node which dials a certain member does not mistake a relay for that member.
var identity = credential.Identity{Role: dfs.RoleNameNode, ID: "dfs-relay"}

// Issue makes the certificate of a relay. It copies the names, the CA and the chain to earlier CAs from the gateway's
// certificate, so no leader has to be asked. Never store the result: it has the rights of a NameNode.
func Issue(secrets []credential.Secret, gateway *tls.Certificate, now time.Time) (*tls.Certificate, error) {
	leaf := gateway.Leaf
	// The certificate must also be valid by the cluster's clock, so infer that time from the gateway's certificate.
	// Its validity begins a day before the earlier of the two clocks, and ends LeafLife minus a day after the later.
	issuer := credential.Issuer{Now: now, ClusterTime: leaf.NotBefore.Add(24 * time.Hour)}
	if leaf.NotAfter.After(now.Add(credential.LeafLife)) { // the cluster's clock is the later one
		issuer.ClusterTime = leaf.NotAfter.Add(24*time.Hour - credential.LeafLife)
	}
	for _, secret := range secrets {
		signedGateway := strings.HasPrefix(string(secret.Fingerprint()), hex.EncodeToString(leaf.AuthorityKeyId))
		if signedGateway {
			issuer.Secrets = slices.Insert(issuer.Secrets, 0, secret) // the first secret is the one in use
			issuer.Lineage = gateway.Certificate[1:]
		} else {
			issuer.Secrets = append(issuer.Secrets, secret)
		}
	}
	hosts := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return issuer.Issue(identity, hosts...)
}

// tlsConfig presents the certificate of Config.CertFile to a client that asks for one of its names, and the
// certificate from Issue to all others, as a NameNode does.
func (r *Relay) tlsConfig() *tls.Config {
	tlsIdentity := func() *credential.TLSIdentity { return &credential.TLSIdentity{Certificate: r.config.Certificate()} }
	native := credential.ServerConfig(tlsIdentity, "http/1.1")
	native.MinVersion = tls.VersionTLS12 // nginx before 1.23.4 offers no more by default
	if r.customCert == nil {
		return native
	}
	forBrowsers := &tls.Config{GetCertificate: r.customCert.Get, NextProtos: native.NextProtos}
	native.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if r.customCert.Covers(hello.ServerName) {
			return forBrowsers, nil
		}
		return nil, nil // keeps native
	}
	return native
}
