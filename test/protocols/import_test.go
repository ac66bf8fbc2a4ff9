//go:build linux

package protocols

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// TestImportFromOtherStores: a client sees the same objects after it has changed only its endpoint.
func TestImportFromOtherStores(t *testing.T) {
	if !*otherStoresFlag {
		t.Skip("run by 'make suite NAME=import-stores', in a network namespace of its own")
	}
	for name, start := range map[string]func(testing.TB) *peers.Store{"MinIO": peers.MinIO, "SeaweedFS": peers.SeaweedFS, "Garage": peers.Garage, "Ceph": peers.Ceph} {
		t.Run(name, func(t *testing.T) {
			source := start(t)
			b := faults.New(t, faults.Options{Servers: make([]faults.Server, 1)})
			there := []string{"AWS_ENDPOINT_URL=" + source.URL, "AWS_ACCESS_KEY_ID=" + source.Name, "AWS_SECRET_ACCESS_KEY=" + source.Key}
			here := []string{"AWS_ENDPOINT_URL=" + b.S3URL("s1"), "AWS_ACCESS_KEY_ID=alice", "AWS_SECRET_ACCESS_KEY=" + b.Key("alice", "own:/s3"), "AWS_CA_BUNDLE=" + b.Dir("s1") + "/ca.pem"}
			run := func(cmd *exec.Cmd, store []string, want string) string {
				t.Helper()
				cmd.Env = append(cmd.Env, "AWS_EC2_METADATA_DISABLED=true", "AWS_DEFAULT_REGION=us-east-1", "AWS_REGION=us-east-1")
				cmd.Env = append(cmd.Env, store...)
				out, err := cmd.CombinedOutput()
				if err != nil || !strings.Contains(string(out), want) {
					t.Fatalf("%s: %v; want %q in:\n%s", cmd.Args, err, want, out)
				}
				return string(out)
			}
			boto := func(step string) *exec.Cmd { return exec.Command("/usr/bin/python3", "testdata/import.py", step) }

			run(boto("fill"), there, "")
			t.Log(run(b.Command("import", "s3://", "/s3"), there, " 0 already there, 0 failed"))
			run(b.Command("import", "s3://", "/s3", "--json"), there, `"copied":0`)
			run(b.Command("import", "s3://", "/s3", "--verify"), there, " 0 differ")
			run(boto("count"), here, run(boto("count"), there, ""))
			want := run(boto("show"), there, "multipart")
			if got := run(boto("show"), here, ""); got != want {
				t.Errorf("a client sees\n%s\nand saw\n%s", got, want)
			}
		})
	}
}
