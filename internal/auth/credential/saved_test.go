package credential

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func wide(text string) string { return strings.Join(strings.Split(text, ""), "\x00") + "\x00" }

// TestMixedEncodings: a rotation appends a secret, and another shell may have written the first.
func TestMixedEncodings(t *testing.T) {
	first, second := NewSecret(), NewSecret()
	for _, text := range []string{
		first.Text() + "\n" + wide(second.Text()+"\r\n"),
		"\xff\xfe" + wide("# a remark\r\n"+first.Text()+"\r\n") + second.Text() + "\n",
		"\ufeff" + first.Text() + "\r\n\ufeff" + second.Text(),
	} {
		got, err := ParseSecrets(text)
		if err != nil || len(got.All) != 2 || got.All[0].Text() != first.Text() || got.All[1].Text() != second.Text() {
			t.Errorf("%d secrets, %v", len(got.All), err)
		}
	}
}

func TestReadPEM(t *testing.T) {
	name := filepath.Join(t.TempDir(), "cert.pem")
	for _, content := range []string{"\ufeff-----BEGIN\r\n", "\xff\xfe" + wide("-----BEGIN\r\n")} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadPEM(name); err != nil || !bytes.Equal(got, []byte("-----BEGIN\n")) {
			t.Errorf("%q: got %q, %v", content, got, err)
		}
	}
}
