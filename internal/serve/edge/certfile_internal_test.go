package edge

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
)

func TestOnlyAGoodRenewalReplacesTheCertificate(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	certFile, keyFile := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	issue := func(name string, at time.Time) (cert, key []byte) {
		issued, err := credential.Issuer{Secrets: []credential.Secret{credential.NewSecret()}, Now: at}.Issue(credential.Identity{}, name)
		must(err)
		der, err := x509.MarshalPKCS8PrivateKey(issued.PrivateKey)
		must(err)
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issued.Certificate[0]}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	}
	write := func(cert, key []byte) {
		must(os.WriteFile(certFile, cert, 0o600))
		must(os.WriteFile(keyFile, key, 0o600))
	}
	oldCert, oldKey := issue("old.test", time.Now())
	write(oldCert, oldKey)
	pair, err := LoadCertFiles(certFile, keyFile)
	must(err)
	expect := func(name, line string) {
		t.Helper()
		var log strings.Builder
		logger := hclog.New(&hclog.LoggerOptions{Output: &log})
		pair.reload(logger)
		pair.reload(logger)
		if !pair.Covers(name) || !strings.Contains(log.String(), line) || strings.Count(log.String(), "\n") != 1 {
			t.Errorf("the certificate is for %s, and the log has %q; want %s, and %q once", pair.Names(), &log, name, line)
		}
	}
	newCert, newKey := issue("new.test", time.Now())
	write(newCert, oldKey)
	expect("old.test", "does not match")
	write(nil, newKey)
	expect("old.test", "stays in use")
	write(issue("new.test", time.Now().AddDate(-1, 0, 0)))
	expect("old.test", "expired")
	write(issue("new.test", time.Now().AddDate(1, 0, 0)))
	expect("old.test", "not valid before")
	must(os.Remove(keyFile))
	expect("old.test", "no such file")
	write(append([]byte("\ufeff"), strings.ReplaceAll(string(newCert), "\n", "\r\n")...), newKey)
	expect("new.test", "a renewed certificate is in use")
}
