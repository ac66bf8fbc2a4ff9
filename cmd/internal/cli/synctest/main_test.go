package synctest

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// programVariable makes the binary of this test the command line, so that it can be killed.
const programVariable = "DFS_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) != "" {
		os.Exit(cli.Execute(cli.ClientMain))
	}
	os.Exit(m.Run())
}

// startCluster starts a cluster that the command line finds through the environment.
func startCluster(t *testing.T) *client.Client {
	cluster, c := inproc.Run(t, 1, 2)
	home := t.TempDir()
	for name, value := range map[string]string{
		"DFS_NAMENODES": cluster.URLs()[0], "DFS_SECRET_FILE": cluster.SecretFile(), "HOME": home, "XDG_CACHE_HOME": home, "XDG_CONFIG_HOME": home,
	} {
		t.Setenv(name, value)
	}
	return c
}

func dfs(t *testing.T, args ...string) (code int, stdout, stderr string) {
	ctx, cancel := context.WithTimeout(t.Context(), inproc.Timeout)
	defer cancel()
	var out, said bytes.Buffer
	code = cli.ClientMain(ctx, args, new(bytes.Buffer), &out, &said)
	return code, out.String(), said.String()
}

func mustDFS(t *testing.T, args ...string) (stdout string) {
	t.Helper()
	code, stdout, stderr := dfs(t, args...)
	if code != 0 {
		t.Fatalf("dfs %q: exit code %d\n%s%s", args, code, stdout, stderr)
	}
	return stdout
}

func mustRun(t *testing.T, command *exec.Cmd) string {
	t.Helper()
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", command.Args, err, output)
	}
	return string(output)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// lacking skips a test for want of a program, except in CI.
func lacking(t *testing.T, program string) {
	if os.Getenv("CI") == "" {
		t.Skipf("%s is not installed", program)
	}
	t.Fatalf("%s is not installed", program)
}
