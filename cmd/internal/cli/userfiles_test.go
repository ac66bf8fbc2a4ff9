package cli_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// savedForms are the ways in which editors and shells save a text.
var savedForms = map[string]func(string) string{
	"LF":       func(text string) string { return text },
	"CRLF":     withCRLF,
	"BOM":      func(text string) string { return "\ufeff" + withCRLF(text) },
	"UTF-16LE": func(text string) string { return utf16Of(binary.LittleEndian, "\ufeff"+withCRLF(text)) },
	"UTF-16BE": func(text string) string { return utf16Of(binary.BigEndian, "\ufeff"+text) },
}

func withCRLF(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }

func utf16Of(order binary.AppendByteOrder, text string) string {
	var wide []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = order.AppendUint16(wide, unit)
	}
	return string(wide)
}

// certificateWithKey returns both in one PEM text.
func certificateWithKey(t *testing.T) string {
	public, private, err := ed25519.GenerateKey(nil)
	succeed(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	succeed(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	succeed(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}

// TestEveryKindOfUserFileIsReadAsItIsSaved gives each kind of file to a command, in each form.
func TestEveryKindOfUserFileIsReadAsItIsSaved(t *testing.T) {
	for _, variable := range append(os.Environ(), "AWS_REGION=") { // --env-file replaces these
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, value)
		}
	}
	virtual.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		t.Chdir(dir)
		cluster := startCluster(t, inproc.Config{NameNodes: 1, DataNodes: 3})
		t.Setenv("DFS_NAMENODES", cluster.URLs()[0])
		t.Setenv("DFS_SECRET_FILE", cluster.SecretFile())
		dfs := func(line string) string {
			t.Helper()
			got := run(t, cli.Main, "", strings.Fields(line)...)
			if got.code != 0 {
				t.Errorf("dfs %s: %+v", line, got)
			}
			return got.out
		}
		newKey := func(family string) string {
			dfs(family + " keygen " + family + ".key")
			key, err := os.ReadFile(family + ".key")
			succeed(t, err)
			return "# Schlüssel\n" + string(key)
		}
		offsiteKey, masterKey := newKey("offsite"), newKey("encryption")
		succeed(t, os.Mkdir("tree", 0o700))
		writeFile(t, filepath.Join("tree", "kept"), "")
		writeFile(t, filepath.Join("tree", "übrig"), "")
		dfs("bucket create photos")
		dfs("offsite run / archive --encryption-key offsite.key")

		const deny = `{"Statement":{"Effect":"Deny","Action":"s3:DeleteObject","Principal":"*","Resource":"arn:aws:s3:::photos/ü*"}}` + "\n"
		kinds := []struct {
			name, text, command string
			check               func(out string) bool // nil if a misread file fails the command
		}{
			{"secret", cluster.Credential(), "--secret-file FILE whoami", has("operator")},
			{"key", dfs("admin key new alice"), "--secret-file FILE whoami", has("alice")},
			{"off-site key", offsiteKey, "offsite verify archive --encryption-key FILE", nil},
			{"master key", masterKey, "admin backup FILE.age --master-key FILE", nil},
			{"env file", "AWS_REGION=FILE\n", "offsite ls archive --encryption-key offsite.key --env-file FILE", func(string) bool {
				defer os.Unsetenv("AWS_REGION")
				return os.Getenv("AWS_REGION") == "FILE"
			}},
			{"config file", "datanode:\n  id: dn7\n  data-dir: dn7\n", "config check FILE", has("datanode dn7: good")},
			{"key policy", strings.Replace(deny, `"Principal":"*",`, "", 1), "admin key policy alice FILE", func(string) bool {
				return strings.Contains(dfs("admin key policy alice"), "photos/ü*")
			}},
			{"bucket policy", deny, "bucket policy photos --file FILE", func(string) bool {
				return strings.Contains(dfs("bucket policy photos"), "photos/ü*")
			}},
			{"key list", "AKIA1,secret-of-app,app\n", "admin key import --dry-run FILE", has("key app with the credentials [AKIA1]")},
			{"exclude list", "übrig\n", "sync tree dfs:/FILE --exclude-from FILE", nil},
			{"webhook token", "token-of-the-hook\n", "admin webhook add hook http://127.0.0.1:1/ --token-file FILE", nil},
			{"certificate", certificateWithKey(t), strings.ReplaceAll("server next-start --dir PATH.dir --init --tls-cert PATH --tls-key PATH", "PATH", dir+"/FILE"), nil},
		}
		for _, kind := range kinds {
			for form, save := range savedForms {
				file := strings.ReplaceAll(kind.name, " ", "-") + "." + form
				writeFile(t, file, save(kind.text))
				if out := dfs(strings.ReplaceAll(kind.command, "FILE", file)); kind.check != nil && !kind.check(out) {
					t.Errorf("%s was misread: %s", file, out)
				}
			}
		}
		for form := range savedForms {
			if names := dfs("ls /exclude-list." + form); !strings.Contains(names, "kept") || strings.Contains(names, "übrig") {
				t.Errorf("an exclude list in %s leaves %q", form, names)
			}
		}

		// A new key opens no archive, and whoever reads this may have just lost a site.
		writeFile(t, "cut.key", offsiteKey[:len(offsiteKey)/2])
		got := run(t, cli.Main, "", "offsite", "ls", "archive", "--encryption-key", "cut.key")
		if got.code == 0 || !strings.Contains(got.errors, "another copy") || strings.Contains(got.errors, "keygen") {
			t.Errorf("a damaged key: %+v", got)
		}
	})
}

func has(text string) func(string) bool {
	return func(out string) bool { return strings.Contains(out, text) }
}
