package edge

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// reloadInterval is how often the files are read.
const reloadInterval = 2 * time.Second

// CertFiles is a certificate and its key. It is safe for concurrent use.
type CertFiles struct {
	certFile, keyFile string
	current           atomic.Pointer[tls.Certificate]

	problem string // the error of the last reload, so that it is logged only once; used only by Run
}

// LoadCertFiles reads a certificate and its key, which may be in the same file. Errors: dfs.Invalid.
func LoadCertFiles(certFile, keyFile string) (*CertFiles, error) {
	certificate, err := credential.LoadKeyPair(certFile, keyFile)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "--tls-cert and --tls-key must name a certificate and its key, in PEM: %w", err)
	}
	p := &CertFiles{certFile: certFile, keyFile: keyFile}
	p.current.Store(&certificate)
	return p, nil
}

// Replace reads the files at once, for a caller that has just written them.
func (p *CertFiles) Replace() error {
	next, err := LoadCertFiles(p.certFile, p.keyFile)
	if err == nil {
		p.current.Store(next.current.Load())
	}
	return err
}

// Get is for tls.Config.GetCertificate.
func (p *CertFiles) Get(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.current.Load(), nil }

// Covers tells whether the certificate is for a host.
func (p *CertFiles) Covers(host string) bool {
	return host != "" && p.current.Load().Leaf.VerifyHostname(host) == nil
}

// Names returns the DNS names of the certificate, with their wildcards.
func (p *CertFiles) Names() []string { return p.current.Load().Leaf.DNSNames }

// Run rereads the files periodically until ctx ends, and takes a renewed certificate into use.
func (p *CertFiles) Run(ctx context.Context, logger hclog.Logger) {
	if err := checkDates(p.current.Load()); err != nil {
		logger.Warn("clients will refuse the certificate", "file", p.certFile, "error", err)
	}
	if isPipe(p.certFile) || isPipe(p.keyFile) {
		return // a pipe can be read only once
	}
	ticker := time.NewTicker(reloadInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			p.reload(logger)
		}
	}
}

// isPipe takes every file that is not a regular one for a pipe.
func isPipe(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular()
}

// reload takes a changed certificate into use if its dates are valid. It logs each problem once.
func (p *CertFiles) reload(logger hclog.Logger) {
	next, err := credential.LoadKeyPair(p.certFile, p.keyFile)
	if err == nil && slices.EqualFunc(next.Certificate, p.current.Load().Certificate, slices.Equal) {
		p.problem = ""
		return
	}
	if err == nil {
		err = checkDates(&next)
	}
	if err != nil {
		if err.Error() != p.problem {
			logger.Warn("the certificate files cannot be used; the earlier certificate stays in use", "file", p.certFile, "error", err)
		}
		p.problem = err.Error()
		return
	}
	p.problem = ""
	p.current.Store(&next)
	logger.Info("a renewed certificate is in use", "file", p.certFile, "expires", next.Leaf.NotAfter.UTC().Format(time.RFC3339))
}

func checkDates(certificate *tls.Certificate) error {
	leaf, now := certificate.Leaf, time.Now()
	switch {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("it expired at %s", leaf.NotAfter.UTC().Format(time.RFC3339))
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("it is not valid before %s", leaf.NotBefore.UTC().Format(time.RFC3339))
	}
	return nil
}
