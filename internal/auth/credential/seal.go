package credential

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Seal encrypts the secret of a key with AES-256-GCM, so that neither a snapshot nor a
// backup gives it away. It returns base64.
func (s Secret) Seal(id dfs.KeyID, secret KeySecret) (string, error) {
	box, err := s.box()
	if err != nil {
		return "", err
	}
	return base64.StdEncoding.EncodeToString(box.Seal(nil, nil, secret[:], []byte(id))), nil
}

// Open undoes Seal. Errors: dfs.Corrupt.
func (s Secret) Open(id dfs.KeyID, sealed string) (KeySecret, error) {
	box, err := s.box()
	if err != nil {
		return KeySecret{}, err
	}
	raw, err := base64.StdEncoding.DecodeString(sealed)
	if err == nil {
		raw, err = box.Open(nil, nil, raw, []byte(id))
	}
	if err != nil || len(raw) != keyLength {
		return KeySecret{}, dfs.Errorf(dfs.Corrupt, "the secret of key %s is damaged; renew it with 'dfs admin key renew %s'", id, id)
	}
	return KeySecret(raw), nil
}

func (s Secret) box() (cipher.AEAD, error) {
	key := s.derive(forSealing)
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
