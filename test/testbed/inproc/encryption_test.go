package inproc_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestEncryptionIsNotRequiredOverPlainOrSilentNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		operator := admin.New(c)
		if err := cluster.Stop("dn2"); err != nil {
			t.Fatal(err)
		}
		var status health.Status
		virtual.Eventually(t, "dn2 is down", func() bool {
			var err error
			status, err = operator.Status(t.Context())
			return err == nil && status.DataNodes[1].State == "down"
		})
		if status.NameNodes[0].Encryption.Encrypted() {
			t.Skip("the temporary directory is encrypted")
		}
		err := operator.RequireEncryption(t.Context())
		if !errors.Is(err, client.ErrConflict) {
			t.Fatalf("require: %v", err)
		}
		for _, want := range []string{"of nn1 is plain", "of dn1 is plain", "datanode dn2 is not reported"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%q is missing in: %v", want, err)
			}
		}
		if status, err = operator.Status(t.Context()); err != nil || status.EncryptionRequired || status.Has(health.DirectoryPlain) {
			t.Errorf("a cluster without a master key: %+v, %v", status.Findings, err)
		}
	})
}
