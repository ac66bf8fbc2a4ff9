package serverdir

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// Names in the directory. doc.go says what most of them hold.
const (
	Secret        = "secret"
	SecretHistory = "secret-history"
	Meta          = "meta"
	Data          = "data"
	Backups       = "backups"
	Members       = "members"
	Addresses     = "addresses.json" // where the names of other servers lead, for an outage of DNS
	Env           = "env"
	JoinToken     = "join-token"
	CA            = "ca.pem"
	Certificate   = "gateway.pem"
	ChainEnd      = "chain-end"
	ClusterConfig = "cluster-config.json" // a copy of the cluster's settings, for a start without a leader
	Audit         = "audit.log"
	GatewayAudit  = "gateway-audit.log"
)

// Write durably replaces a file in the directory, with mode 0600, unless the file has that content already.
// It records a new file for Undo.
func (d *Dir) Write(name string, content []byte) error {
	old, err := owner.ReadFile(d.File(name), maxFile)
	if err == nil && bytes.Equal(old, content) {
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) && !slices.Contains(d.written, d.File(name)) {
		d.written = append(d.written, d.File(name))
	}
	if err := durable.Replace(d.File(name), content); err != nil {
		return unusable(d.Path, err)
	}
	return nil
}

// Variable is one line of the env file.
type Variable struct{ Name, Value string }

// WriteEnv writes the variables that have a value, for a POSIX shell to source.
func (d *Dir) WriteEnv(variables []Variable) error {
	text := []byte("# For dfs and aws: source this file. 'dfs server' keeps it up to date.\n")
	for _, v := range variables {
		if v.Value != "" {
			text = fmt.Appendf(text, "export %s=%s\n", v.Name, dfs.ShellQuote(v.Value))
		}
	}
	return d.Write(Env, text)
}

// WriteCertificates writes two files. CA gets the CA certificates of all of issuer.Secrets. Certificate gets a new
// certificate for the gateway, signed by the first secret's CA; then issuer.Lineage, the chain to earlier CAs, for
// clients that trust one of those; and then the private key.
func (d *Dir) WriteCertificates(issuer credential.Issuer, hosts []string) error {
	var authorities []byte
	for _, secret := range issuer.Secrets {
		der, err := secret.Endorse(secret) // its self-signed CA certificate
		if err != nil {
			return err
		}
		authorities = append(authorities, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	firstOnly := credential.Issuer{Secrets: issuer.Secrets[:1], Now: issuer.Now, ClusterTime: issuer.ClusterTime}
	// No daemon accepts the role "gateway", so this certificate gives no rights in the cluster.
	issued, err := firstOnly.Issue(credential.Identity{Role: "gateway", ID: "server"}, hosts...)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(issued.PrivateKey)
	if err != nil {
		return err
	}
	if err := d.Write(CA, authorities); err != nil {
		return err
	}
	var chain []byte
	for _, der := range slices.Concat(issued.Certificate[:1], issuer.Lineage) {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	return d.Write(Certificate, append(chain, keyPEM...))
}
