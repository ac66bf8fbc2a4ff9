package archive

import (
	"fmt"

	"filippo.io/age"

	"github.com/dfs-go/dfs-go/internal/auth/agekey"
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
	key, err := agekey.Parse(text)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "%w", err)
	}
	return &Key{key.Identities, key.Recipient}, nil
}
