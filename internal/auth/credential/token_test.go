package credential_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func newToken(hosts ...string) credential.Token {
	return credential.Token{Secret: credential.NewTokenSecret(), Cluster: dfs.NewClusterID(), CA: credential.NewSecret().Fingerprint(), Hosts: hosts}
}

func TestTokenText(t *testing.T) {
	token := newToken("10.0.0.1:8000", "[fd00::1]:8000", strings.Repeat("long.", 40)+"example:8000")
	text := token.Text()
	for _, saved := range []string{text, "\ufeff" + text + "\r\n", `"` + strings.ToUpper(text) + `"`} {
		if read, err := credential.ParseToken(saved); err != nil || !reflect.DeepEqual(read, token) {
			t.Errorf("%.30q: %v", saved, err)
		}
	}
	for _, wrong := range []string{"", text[:len(text)-1], credential.NewSecret().Join().Text(), newToken().Text(), newToken("no port").Text(), newToken("a:1", "b:1", "c:1", "d:1").Text()} {
		if _, err := credential.ParseToken(wrong); dfs.CodeOf(err) != dfs.Invalid {
			t.Errorf("%.30q: %v", wrong, err)
		}
	}
	if shown := fmt.Sprintf("%+v %s", token, credential.Redact([]byte(text))); shown != "(a server token) dfs-token-1-[removed]" {
		t.Errorf("it is shown as %s", shown)
	}
}
