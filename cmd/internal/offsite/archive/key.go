package archive

import (
	"fmt"
	"strings"

	"filippo.io/age"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const ageMagic = "age-encryption.org/"

// Key encrypts and decrypts an archive. Its public half is stored nowhere, so only its holder can
// write objects that it accepts.
type Key struct {
	identities []age.Identity
	recipient  age.Recipient
}

// NewKey returns the text of a new key file.
func NewKey() (string, error) {
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		return "", err
	}
	return fmt.Sprintln(identity), nil
}

// ParseKey reads a file of age identities. The first encrypts, and all decrypt.
func ParseKey(text string) (*Key, error) {
	refusal := dfs.Errorf(dfs.Invalid, "it is not an age key, which begins with AGE-SECRET-KEY-; create one with 'dfs offsite keygen FILE' or age-keygen")
	lines := strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n")
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	identities, err := age.ParseIdentities(strings.NewReader(strings.Join(lines, "\n")))
	if err != nil { // which may quote the secret
		return nil, refusal
	}
	switch first := identities[0].(type) {
	case *age.X25519Identity:
		return &Key{identities, first.Recipient()}, nil
	case *age.HybridIdentity:
		return &Key{identities, first.Recipient()}, nil
	}
	return nil, refusal
}
