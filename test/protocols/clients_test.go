//go:build linux

package protocols

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestRealClients runs the scripts in testdata/clients. $AWS_ENDPOINT_URL is a gateway, and
// $TLS_PORT that of another one, whose certificate is $CERTIFICATE. $REGISTRY_KEY may write
// only the prefix registry/ of the bucket shared.
func TestRealClients(t *testing.T) {
	if !*s3ClientsFlag {
		t.Skip("'make suite NAME=s3-clients' runs this")
	}
	need(t, "aws")
	s := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	certificate, key := s.certificate()
	plain, secure := s.gateway("gateway", "--disks-encrypted"), s.gateway("tls", "--tls-cert", certificate, "--tls-key", key)
	registryKey := strings.TrimSpace(run(t, ".", s.Command().Env, s.Command().Path, "admin", "key", "new", "registry", "--grant", "write:/s3/shared/registry"))
	for _, tool := range []string{"mc", "tofu", "pgbackrest", "docker-registry"} {
		t.Run(tool, func(t *testing.T) {
			need(t, tool)
			script, err := filepath.Abs("testdata/clients/" + tool + ".sh")
			check(t, err)
			home := t.TempDir()
			run(t, home, append(plain.environment(home), "REGISTRY_KEY="+registryKey, "AWS_REGION=us-east-1", "AWS_ENDPOINT_URL=http://127.0.0.1:"+plain.s3, "TLS_PORT="+secure.s3, "CERTIFICATE="+certificate),
				"bash", "-euxo", "pipefail", script)
		})
	}
}
