package leak_test

import (
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/leak"
)

// witness is a test that may fail.
type witness struct {
	testing.TB
	end    func()
	failed bool
}

func (w *witness) Cleanup(f func()) { w.end = f }

func (w *witness) Error(...any) { w.failed = true }

func TestWatch(t *testing.T) {
	secret := credential.NewSecret().Text()
	raw, err := base32.StdEncoding.DecodeString(strings.ToUpper(strings.TrimPrefix(secret, "dfs-secret-1-")[:48]))
	if err != nil {
		t.Fatal(err)
	}
	ways := map[string]func(*leak.Watch, string){
		"log": func(w *leak.Watch, text string) { fmt.Fprintln(w, text) },
		"file": func(w *leak.Watch, text string) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "f"), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			w.Files(dir + "*")
		},
	}
	cases := map[string]bool{
		secret:                                 true,
		credential.NewSecret().Join().Text():   true,
		string(raw):                            true,
		hex.EncodeToString(raw):                true,
		base64.StdEncoding.EncodeToString(raw): true,
		fmt.Sprint(raw):                        true,
		"1.7.4096." + strings.Repeat("x", 22):  false,
		"a key begins with dfs-key-1-":         false,
	}
	mint := accesstoken.NewMint([][32]byte{{1}}, 7, nil, true)
	for _, route := range protocol.Routes() {
		if operation := accesstoken.OperationOf(&route); operation != 0 {
			cases[string(mint.AccessToken("dn1", accesstoken.Scope{Operation: operation, MaxSize: 4096}))] = true
		}
	}
	for text, leaks := range cases {
		for name, show := range ways {
			test := &witness{TB: t}
			w := leak.NewWatch(test)
			w.Mark(secret, "")
			show(w, "some words "+text)
			if test.end(); test.failed != leaks {
				t.Errorf("%q in a %s: failed is %v", text, name, test.failed)
			}
		}
	}
}
