//go:build linux

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestServerNeedsNoSecondStep follows one server from a first start with kills to the loss of its directory.
func TestServerNeedsNoSecondStep(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := faults.New(t, faults.Options{})
	marker := b.Path("marker")
	id := b.NewServer(faults.Server{Env: []string{
		"DFS_INIT_ACCESS_KEY=app", "DFS_INIT_SECRET_KEY=first-secret", "DFS_INIT_BUCKETS=photos,logs",
		"DFS_GATEWAY_S3_REGION=eu-west-1", "DFS_SERVER_MARKER=" + marker,
	}})
	for _, moment := range []string{"server.json", "gateway.pem"} {
		b.StartServer(id, "--init", "--quiet")
		b.ServerFile(id, moment)
		b.Kill(id)
	}
	b.StartServer(id, "--init", "--quiet")
	s3 := strings.TrimPrefix(b.S3URL(id), "https://")
	const curl = `curl -fsS --noproxy '*' -H x-amz-content-sha256:UNSIGNED-PAYLOAD `
	laptop := serverShell{t: t, b: b, env: `for v in $(env | grep -oE '^(DFS|AWS)_[A-Z_]*'); do unset $v; done`, cache: t.TempDir()}
	b.WaitUntil("S3 responds", func() bool {
		_, code := laptop.run("curl -s --noproxy '*' http://" + s3)
		return code == 0
	})
	laptop.expect(0, "", curl+"--aws-sigv4 aws:amz:eu-west-1:s3 -u app:first-secret -X PUT -d hello http://"+s3+"/logs/file")

	operator := shellOf(t, b, id)
	operator.awaitStatus("it has a backup, and reports its gateway", func(s *health.Status) bool {
		return !s.NameNodes[0].Backup.At.IsZero() && len(s.DataNodes) == 1 && s.DataNodes[0].Server != nil
	})
	operator.expect(0, ".dfsbackup", fmt.Sprintf("ls '%s/backups'", b.Dir(id)))
	operator.expect(0, "dfs-key-", "dfs admin key new ann --grant write:/s3/logs")
	laptop.env += "\n" + operator.expect(0, "BEGIN CERTIFICATE", "unset DFS_SECRET_FILE; dfs admin key show ann --env")
	laptop.expect(0, "hello", "dfs cat /s3/logs/file")
	laptop.expect(0, "hello", curl+`--cacert "$AWS_CA_BUNDLE" --aws-sigv4 "aws:amz:$AWS_REGION:s3" -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "$AWS_ENDPOINT_URL/logs/file"`)

	refused := func(words string, args ...string) {
		t.Helper()
		before := len(b.Log(id))
		b.StartServer(id, args...)
		b.WaitUntil("the server has ended", func() bool { return !b.Running(id) })
		if said := b.Log(id)[before:]; !strings.Contains(said, words) {
			t.Fatalf("%q: %s; want %q", args, said, words)
		}
	}
	b.Stop(id)
	if err := os.RemoveAll(filepath.Join(b.Dir(id), "data")); err != nil {
		t.Fatal(err)
	}
	operator.expect(2, "may not be mounted", fmt.Sprintf("touch '%s/config.yaml'; dfs config check '%[1]s/config.yaml'", b.Dir(id)))
	operator.expect(1, "may not be mounted", "dfs --timeout 1s doctor")
	operator.expect(1, `no setting "s3-regoin"`, fmt.Sprintf("echo 'gateway: {s3-regoin: x}' > '%s/config.yaml'; dfs --timeout 1s doctor", b.Dir(id)))
	operator.expect(0, "", fmt.Sprintf("rm '%s/config.yaml'", b.Dir(id)))
	refused("may not be mounted", "--init")

	b.RemoveDir(id)
	if err := os.WriteFile(marker, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	refused("a second cluster is not founded", "--init")
}

// TestServerInThePlaceOfMinIO follows somebody who changes a compose file one line at a time.
func TestServerInThePlaceOfMinIO(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := faults.New(t, faults.Options{})
	id := b.NewServer(faults.Server{Env: []string{"MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=root-secret", "DFS_INIT_PUBLIC_BUCKETS=assets"}})
	theirs := filepath.Join(b.Dir(id), ".minio.sys")
	if err := os.MkdirAll(theirs, 0o700); err != nil {
		t.Fatal(err)
	}
	b.StartServer(id, "--init", "--quiet")
	b.WaitUntil("the server has ended", func() bool { return !b.Running(id) })
	if entries, err := os.ReadDir(b.Dir(id)); err != nil || len(entries) != 1 || !strings.Contains(b.Log(id), "'dfs import'") {
		t.Fatalf("the directory has %v (%v), and the server says: %s", entries, err, b.Log(id))
	}
	if err := os.Remove(theirs); err != nil {
		t.Fatal(err)
	}

	b.StartServer(id, "--init", "--quiet")
	b.ServerFile(id, "env")
	for _, words := range []string{"$MINIO_ROOT_USER has no effect here; $DFS_INIT_ACCESS_KEY", "$DFS_INIT_SECRET_KEY"} {
		if log := b.Log(id); !strings.Contains(log, words) || strings.Contains(log, "root-secret") {
			t.Errorf("%q is missing, or the password is in: %s", words, log)
		}
	}
	operator, ready := shellOf(t, b, id), fmt.Sprintf("dfs server ready --dir '%s'", b.Dir(id))
	const s3Port = faults.DataNodePort + 1
	atS3 := fmt.Sprintf("curl -sS --noproxy '*' http://%s:%d", b.Address(id), s3Port)
	atDataNode := fmt.Sprintf("curl -sS --noproxy '*' http://%s:%d", b.Address(id), faults.DataNodePort)
	operator.expect(0, "", ready)
	operator.expect(0, "", "echo logo | dfs put - /s3/assets/logo && echo secret | dfs put - /s3/data/secret")
	operator.expect(0, "logo", atS3+"/assets/logo")
	operator.expect(0, "AccessDenied", atS3+"/assets")
	operator.expect(0, "AccessDenied", atS3+"/data/secret")
	operator.expect(0, fmt.Sprint("S3 is on port ", s3Port), atDataNode+"/assets/logo")
	operator.expect(0, "<Code>IncorrectEndpoint</Code>", atDataNode+"/data/secret --aws-sigv4 aws:amz:us-east-1:s3 -u root:root-secret -X PUT -d x")
	operator.expect(0, "no policy now", "dfs bucket policy assets --private")
	b.Stop(id)
	operator.expect(1, "does not respond", ready)
}
