package cli_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestKeyPoliciesFollowTheRootOfTheBuckets(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const deny = `{"Statement":[{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::payroll/*"}]}`
		cluster, c := inproc.Run(t, 1, 2)
		inproc.Put(t, c, "/buckets/payroll/carol", []byte("4200"))
		keys := map[string]string{"by-command": "", "by-request": ""}
		for name := range keys {
			keys[name] = inproc.NewKey(t, c, name, "read:/buckets")
		}
		if _, err := admin.New(c).SetConfig(t.Context(), "s3-root", "/buckets", false); err != nil {
			t.Fatal(err)
		}
		got := run(t, cli.Main, deny, "--namenodes", cluster.URLs()[0], "--secret-file", cluster.SecretFile(), "admin", "key", "policy", "by-command", "-")
		if !strings.Contains(got.out, "for the buckets in /buckets") {
			t.Errorf("%+v", got)
		}
		if _, err := admin.New(c).ImportKey(t.Context(), admin.KeyImport{ID: "by-request", Policy: new(deny)}); err != nil {
			t.Fatal(err)
		}
		for name, key := range keys {
			if _, err := inproc.ClientWith(t, cluster, key).Layout(t.Context(), "/buckets/payroll/carol"); dfs.CodeOf(err) != dfs.Forbidden {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
