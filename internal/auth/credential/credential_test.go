package credential

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Clusters and users keep these strings for ever, so what follows from them must stay.
func TestWrittenForEver(t *testing.T) {
	s := Secret{[32]byte{1, 2, 3}}
	key := Key{"alice", KeySecret{4}, s.Fingerprint(), 9}
	all := fmt.Sprint(s.Text(), s.Join().Text(), key.Text(), s.Join().Proof("dn1", "key"), s.AccessTokenKey(), s.derive(forSealing))
	if got := fingerprint([]byte(all)).Short(); got != "d9bcb9ab7bd3236a" {
		t.Errorf("%s: %s", got, all)
	}
	if again, err := ParseKey(key.Text() + "\n"); err != nil || again != key {
		t.Errorf("the key does not come back: %v", err)
	}
}

func TestBadSecretFiles(t *testing.T) {
	s := NewSecret()
	line := s.Text() + "\n"
	for says, test := range map[string]struct {
		text string
		mode os.FileMode
	}{
		"is empty":                        {"# nothing\n\n", 0o600},
		"chmod 600":                       {line, 0o644},
		"line 2: there is a typing error": {line + line[:40], 0o600},
		"one kind is enough":              {line + s.Join().Text(), 0o600},
		"secrets are enough":              {strings.Repeat(line, 5), 0o600},
		"the key of a user, not":          {Key{ID: "a", CA: s.Fingerprint()}.Text(), 0o600},
	} {
		name := filepath.Join(t.TempDir(), "secret")
		if err := errors.Join(os.WriteFile(name, []byte(test.text), 0o600), os.Chmod(name, test.mode)); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadSecrets(name); dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), line[14:30]) {
			t.Errorf("%v; want %q", err, says)
		}
	}
	if _, err := ReadSecrets(s.Text()); err == nil || strings.Contains(err.Error(), line[14:30]) {
		t.Errorf("a secret in the place of its file: %v", err)
	}
	for i := range len(line) - 1 {
		if _, err := ParseSecret(line[:i] + string(line[i]^1) + line[i+1:]); err == nil {
			t.Errorf("a typing error at %d is not found", i)
		}
	}
}

func TestSecretsPrintAsWords(t *testing.T) {
	s := NewSecret()
	for _, format := range []string{"%v", "%+v", "%#v", "%x", "%d", "%s"} {
		for _, value := range []any{s, &s, s.Join(), Key{Secret: NewKeySecret()}, NewKeySecret(), &TLSIdentity{Bearer: "1"}, Secrets{All: []Secret{s}}} {
			if text := fmt.Sprintf(format, value); strings.ContainsAny(text, "0123456789") {
				t.Errorf("%s of %T: %s", format, value, text)
			}
		}
	}
}

func TestSeal(t *testing.T) {
	s, secret := NewSecret(), NewKeySecret()
	sealed, err := s.Seal("alice", secret)
	if err != nil {
		t.Fatal(err)
	}
	opened, err := s.Open("alice", sealed)
	_, otherKey := s.Open("bob", sealed)
	_, otherSecret := NewSecret().Open("alice", sealed)
	if err != nil || opened != secret || otherKey == nil || otherSecret == nil {
		t.Error(err, otherKey, otherSecret)
	}
}

func TestWhoIsBelieved(t *testing.T) {
	first, second, stranger := NewSecret(), NewSecret(), NewSecret()
	nn1, key := Identity{dfs.RoleNameNode, "nn1"}, NewPrivateKey()
	chain := func(who Identity, key *ecdsa.PrivateKey, lineage [][]byte, secrets ...Secret) [][]byte {
		all, err := Issuer{Secrets: secrets, Lineage: lineage, Now: time.Now().AddDate(10, 0, 0)}.Certify(who, key.Public())
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	endorsed := func(by, next Secret) []byte {
		der, err := by.Endorse(next)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	root, forged := endorsed(first, first), chain(nn1, key, nil, stranger)
	for name, test := range map[string]struct {
		chain [][]byte
		want  bool
	}{
		"ten years ahead":                 {chain(nn1, key, nil, first), true},
		"one secret in common":            {chain(nn1, key, nil, stranger, first), true},
		"after a rotation":                {chain(nn1, key, [][]byte{endorsed(first, second), root}, second), true},
		"nothing":                         {nil, false},
		"another cluster":                 {forged, false},
		"a borrowed CA":                   {[][]byte{forged[0], root}, false},
		"a borrowed CA above":             {append(slices.Clone(forged), root), false},
		"a dropped CA":                    {chain(nn1, key, [][]byte{forged[1], endorsed(stranger, first)}, stranger), false},
		"a borrowed leaf":                 {slices.Concat(forged, chain(nn1, NewPrivateKey(), nil, first)), false},
		"a DataNode that promotes itself": {slices.Concat(forged, chain(Identity{dfs.RoleDataNode, "nn1"}, key, nil, first)), false},
		"another role":                    {chain(Identity{dfs.RoleOperator, "nn1"}, key, nil, first), false},
		"another ID":                      {chain(Identity{dfs.RoleNameNode, "nn2"}, key, nil, first), false},
	} {
		parsed, err := x509.ParseCertificates(bytes.Join(test.chain, nil))
		if err != nil {
			t.Fatal(err)
		}
		tlsIdentity := TLSIdentity{Believed: []dfs.Fingerprint{first.Fingerprint()}}
		if _, err := tlsIdentity.Verify(parsed, nn1); (err == nil) != test.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A secret, a join string and a key each have one spelling, and a wrong one is invalid.
func FuzzTexts(f *testing.F) {
	s := NewSecret()
	for _, text := range []string{s.Text(), s.Join().Text(), Key{ID: "a", CA: s.Fingerprint()}.Text()} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, given string) {
		for _, text := range []string{given, write(secretPrefix, []byte(given)), write(joinPrefix, []byte(given)), write(keyPrefix, []byte(given))} {
			check := func(value interface{ Text() string }, err error) {
				if err == nil && value.Text() != strings.ToLower(strings.TrimSpace(text)) || err != nil && dfs.CodeOf(err) != dfs.Invalid {
					t.Fatalf("%q: %v", text, err)
				}
			}
			check(ParseSecret(text))
			check(ParseJoin(text))
			check(ParseKey(text))
		}
		if _, err := ParseTLSIdentity(given); err != nil && dfs.CodeOf(err) != dfs.Invalid {
			t.Fatal(err)
		}
	})
}

func TestASecretInPlaceOfAFileIsNotQuoted(t *testing.T) {
	text := NewSecret().Text()
	for _, name := range []string{text, strings.ToUpper(text)} {
		if _, err := ReadPrivate(name); err == nil || strings.Contains(err.Error(), name) {
			t.Errorf("the error is %v", err)
		}
	}
}
