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

// identity is that of every relay. Clients accept any NameNode, and nodes that look for a certain
// member do not take the relay at its address for it.
var identity = credential.Identity{Role: dfs.RoleNameNode, ID: "dfs-relay"}

// Issue makes the certificate of a relay, with the names, the CA and the lineage of the gateway's.
// So it needs no leader. It is never stored, since it has the rights of a NameNode.
func Issue(secrets []credential.Secret, gateway *tls.Certificate, now time.Time) (*tls.Certificate, error) {
	leaf := gateway.Leaf
	// The certificate of the gateway begins a day before the earlier of this clock and the cluster's.
	issuer := credential.Issuer{Now: now, ClusterTime: leaf.NotBefore.Add(24 * time.Hour)}
	if leaf.NotAfter.After(now.Add(credential.LeafLife)) {
		issuer.ClusterTime = leaf.NotAfter.Add(24*time.Hour - credential.LeafLife)
	}
	for _, secret := range secrets {
		if strings.HasPrefix(string(secret.Fingerprint()), hex.EncodeToString(leaf.AuthorityKeyId)) {
			issuer.Secrets = slices.Insert(issuer.Secrets, 0, secret)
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

// tlsConfig shows the operator's certificate to whoever asks for one of its names, and the
// cluster's to all others, as a NameNode does.
func (r *Relay) tlsConfig() *tls.Config {
	native := credential.ServerConfig(func() *credential.TLSIdentity { return &credential.TLSIdentity{Certificate: r.config.Certificate()} }, "http/1.1")
	native.MinVersion = tls.VersionTLS12 // nginx before 1.23.4 offers no more by default
	if r.operators == nil {
		return native
	}
	forBrowsers := &tls.Config{GetCertificate: r.operators.Get, NextProtos: native.NextProtos}
	native.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if r.operators.Covers(hello.ServerName) {
			return forBrowsers, nil
		}
		return nil, nil
	}
	return native
}
