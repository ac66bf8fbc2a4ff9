package opstest_test

import (
	"archive/zip"
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	adminclient "github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestImportsPoliciesAndWebhooks(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, _ := inproc.Run(t, 1, 1)
		const secret = "minio/secret+1"
		file := func(text string) string {
			name := filepath.Join(t.TempDir(), "input")
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			return name
		}
		admin := func(want int, args ...string) string {
			t.Helper()
			said := operator(t, cluster, want, append([]string{"admin"}, args...)...)
			if strings.Contains(said, secret) {
				t.Errorf("%q prints the secret", args)
			}
			return said
		}
		pairs := file("\ufeffapp " + secret + "\r\nAKIA1 " + secret + " app\r\n")
		says(t, admin(0, "key", "import", "--dry-run", pairs), `create key app with the credentials \[app AKIA1\]`, "dry run")
		says(t, admin(1, "key", "show", "app"), "no key app")
		says(t, admin(0, "key", "import", "--grant", "write:/s3/app", pairs), "create key app")
		says(t, admin(0, "key", "import", pairs), "update key app")
		says(t, admin(1, "key", "import", file("AKIA1 "+secret+" other")), "skip other: the access key ID AKIA1 stands for key app")
		says(t, admin(1, "key", "import", file("AKIA2 "+secret+"\n"+secret)), "line 2")
		admin(0, "credential", "rm", "app")
		says(t, admin(0, "credential", "ls"), `\AACCESS KEY ID.*\nAKIA1 +app.*\n\z`)

		admin(0, "key", "policy", "app", file("\ufeff"+`{"Statement":{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"*"}}`))
		says(t, admin(1, "key", "policy", "app", file("")), "JSON")
		says(t, admin(0, "key", "policy", "app"), "s3:DeleteObject")
		says(t, admin(0, "key", "ls"), "app +write:/s3/app", "also have a policy: 1")
		admin(0, "key", "policy", "app", "--remove")
		says(t, admin(1, "key", "policy", "app"), "has no policy")

		says(t, admin(1, "webhook", "add", "hook", "file:///tmp/x"), "https://host/path")
		says(t, admin(0, "webhook", "add", "hook", "http://127.0.0.1:1/events", "--token-file", file(secret+"\r\n")), `\Aarn:dfs:sqs::hook:webhook\n\z`)
		says(t, admin(0, "webhook", "ls"), `hook +arn:dfs:sqs::hook:webhook +http://127.0.0.1:1/events +0 +0`)
		admin(0, "webhook", "rm", "hook")
		says(t, admin(1, "webhook", "rm", "hook"), "no webhook hook")
	})
}

// minioArchive writes what 'mc admin cluster iam export' does, and returns the name of the file.
func minioArchive(t *testing.T, files map[string]string) string {
	var data bytes.Buffer
	w := zip.NewWriter(&data)
	for _, name := range []string{"policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings"} {
		file, err := w.Create("iam-assets/" + name + ".json")
		if err == nil {
			_, err = file.Write([]byte(cmp.Or(files[name], "{}")))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	name := filepath.Join(t.TempDir(), "old-iam-info.zip")
	if err := cmp.Or(w.Close(), os.WriteFile(name, data.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return name
}

func pairFile(t *testing.T, lines string) string {
	name := filepath.Join(t.TempDir(), "pairs")
	if err := os.WriteFile(name, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestASecondImportLeavesNobodyIn(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, _ := inproc.Run(t, 1, 1)
		admin := func(want int, args ...string) string {
			t.Helper()
			return operator(t, cluster, want, append([]string{"admin"}, args...)...)
		}
		const (
			on, off = `"secretKey":"a-secret","status":"enabled"}`, `"secretKey":"a-secret","status":"disabled"}`
			reader  = `"reader":{"parent":"root","expiration":"2100-01-01T00:00:00Z",` + on
		)
		first := minioArchive(t, map[string]string{
			"users":    `{"ann":{` + on + `,"leaver":{` + on + `,"removed":{` + on + `}`,
			"svcaccts": `{"anns":{"parent":"ann",` + on + `,"leavers":{"parent":"leaver",` + on + `,` + reader + `}`,
		})
		second := minioArchive(t, map[string]string{
			"users":    `{"ann":{` + on + `,"leaver":{` + off + `,"native":{` + off + `}`,
			"svcaccts": `{"anns":{"parent":"ann",` + off + `,"leavers":{"parent":"leaver",` + on + `,` + reader + `}`,
		})
		admin(0, "key", "new", "native")
		admin(0, "key", "import", "--grant", "own:/s3", pairFile(t, "root a-secret"))

		// The manual of 0.10.0 had the access keys of the root user imported as pairs.
		admin(0, "key", "import", "--grant", "own:/s3", pairFile(t, "reader a-secret"))
		says(t, admin(1, "key", "import", "--root-user", "root", first), "skip reader: it still works here, with the rights of key reader.*expires at 2100", "create key ann")
		admin(0, "key", "rm", "reader")
		says(t, admin(0, "key", "import", "--grant", "read:/s3", first), `create key minio-root-keys with the credentials \[reader\]`)
		says(t, admin(1, "key", "import", pairFile(t, "reader a-secret minio-root-keys")), "would take away the policy or the expiry")
		keys := admin(0, "key", "ls")
		if strings.Contains(keys, "read:/s3") {
			t.Errorf("the key of the root user has a grant:\n%s", keys)
		}

		lines := []string{"disable leaver", "skip native", "remove anns", "remove leavers", "keep removed: it is not in the archive, and still works here", "keep root: it is taken for MinIO's root user"}
		says(t, admin(1, "key", "import", "--dry-run", second), lines...)
		if after := admin(0, "key", "ls"); after != keys {
			t.Errorf("after a dry run:\n%s", after)
		}
		says(t, admin(1, "key", "import", second), lines...)
		says(t, admin(0, "credential", "ls"), `\AACCESS.*\nann .*\nleaver .*\nreader +minio-root-keys .*2100.*\nremoved .*\nroot .*\n\z`)
		if after := admin(0, "--json", "key", "ls"); strings.Count(after, `"disabled"`) != 1 {
			t.Errorf("only leaver should be disabled:\n%s", after)
		}
		admin(0, "key", "import", "--keep", "removed", second)
		admin(0, "key", "rm", "removed")
		says(t, admin(0, "key", "import", second), "skip leaver: it is disabled")
		says(t, admin(0, "key", "import", first), "update key leaver.*stays disabled", `ann with the credentials \[ann anns\]`)
	})
}

func TestAnImportDoesNotGuessTheRootUser(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, _ := inproc.Run(t, 1, 1)
		admin := func(want int, args ...string) string {
			t.Helper()
			return operator(t, cluster, want, append([]string{"admin"}, args...)...)
		}
		archive := minioArchive(t, map[string]string{"svcaccts": `{"oldkey":{"parent":"former","secretKey":"a-secret","status":"on"}}`})
		const (
			skipped  = "skip oldkey: its user former is not in the archive; .* --root-user"
			imported = `create key minio-root-keys with the credentials \[oldkey\]`
		)
		admin(0, "key", "import", "--grant", "read:/s3", pairFile(t, "former a-secret"))
		says(t, admin(1, "key", "import", archive), skipped, `keep former: .*credential rm`)
		admin(0, "grant", "former", "own:/s3")
		says(t, admin(0, "key", "import", "--dry-run", archive), imported)
		says(t, admin(1, "key", "import", "--root-user", "present", archive), skipped)

		admin(0, "key", "import", "--grant", "own:/s3", pairFile(t, "present a-secret"))
		says(t, admin(1, "key", "import", archive), skipped, `keep present: .*--keep present\n`)
		says(t, admin(0, "credential", "ls"), `\AACCESS.*\nformer .*\npresent .*\n\z`)
		says(t, admin(0, "key", "import", "--root-user", "former", "--keep", "present", archive), imported)
	})
}

func TestAnImportSkipsNamesakes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 1)
		admin := func(want int, args ...string) string {
			t.Helper()
			return operator(t, cluster, want, append([]string{"admin"}, args...)...)
		}
		admin(0, "key", "import", "--grant", "write:/s3", pairFile(t, "backup local-secret\njob local-secret backup\nreport local-secret"))
		const on, off = `"secretKey":"a-secret","status":"enabled"}`, `"secretKey":"a-secret","status":"disabled"}`
		archive := minioArchive(t, map[string]string{
			"users":    `{"backup":{` + off + `,"report":{` + on + `}`,
			"svcaccts": `{"job":{"parent":"backup",` + off + `,"reports":{"parent":"report",` + on + `}`,
		})
		lines := []string{
			"skip backup: it still works here.*another secret", "skip job: it still works here.*another secret",
			"skip report: .*another secret at MinIO.*--replace-secret report", "skip reports: .*the user report has another secret",
		}
		secretOfReport := func() string {
			t.Helper()
			signers, err := adminclient.New(c).Signers(t.Context(), "report")
			if err != nil {
				t.Fatal(err)
			}
			return signers[slices.IndexFunc(signers, func(s adminclient.Signer) bool { return s.Credential == "report" })].Secret
		}
		says(t, admin(1, "key", "import", archive), lines...)
		says(t, admin(0, "credential", "ls"), `\nbackup .*\njob .*\nreport .*\n\z`)
		if keys := admin(0, "--json", "key", "ls"); strings.Contains(keys, `"disabled"`) || secretOfReport() != "local-secret" {
			t.Errorf("a key is disabled, or has lost its secret:\n%s", keys)
		}
		const updated = `update key report with the credentials \[report reports\]; its grants stay as they are`
		says(t, admin(1, "key", "import", "--replace-secret", "report", archive), updated)
		says(t, admin(1, "key", "import", archive), updated)
		if secretOfReport() != "a-secret" {
			t.Error("--replace-secret has not replaced it")
		}
	})
}
