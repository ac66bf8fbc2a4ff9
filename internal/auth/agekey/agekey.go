package agekey

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"filippo.io/age"

	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// Prefix is how every identity begins.
const Prefix = "AGE-SECRET-KEY-"

// errNoKey deliberately does not suggest making a new key, which could not decrypt the existing data.
var errNoKey = errors.New("it is not an age key, or is damaged; give another copy of the key file, whose key begins with " + Prefix)

// Key is the content of a key file. The first identity encrypts, and all decrypt.
type Key struct {
	Identities []age.Identity
	Recipient  age.Recipient // of the first identity
	// Fingerprints name the identities, in their order. They are hashes of the public keys.
	Fingerprints []string
}

// Parse reads the text of a key file. Its error quotes nothing of the text.
func Parse(text string) (*Key, error) {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	identities, err := age.ParseIdentities(strings.NewReader(strings.Join(lines, "\n")))
	if err != nil {
		return nil, errNoKey
	}
	key := &Key{Identities: identities}
	for _, identity := range identities {
		var recipient age.Recipient
		switch identity := identity.(type) {
		case *age.X25519Identity:
			recipient = identity.Recipient()
		case *age.HybridIdentity:
			recipient = identity.Recipient()
		default:
			return nil, errNoKey
		}
		if key.Recipient == nil {
			key.Recipient = recipient
		}
		sum := sha256.Sum256(fmt.Append(nil, recipient))
		key.Fingerprints = append(key.Fingerprints, hex.EncodeToString(sum[:8]))
	}
	return key, nil
}

// Create durably writes a key file that only its owner can read. The file must not exist.
func Create(name, text string) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, durable.Remove(name))
	}
	return durable.SyncDir(filepath.Dir(name))
}
