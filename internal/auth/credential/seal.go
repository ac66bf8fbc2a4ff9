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
	return s.SealText(string(id), string(secret[:]))
}

// Open undoes Seal. Errors: dfs.Corrupt.
func (s Secret) Open(id dfs.KeyID, sealed string) (KeySecret, error) {
	raw, err := s.OpenText(string(id), sealed)
	if err != nil || len(raw) != keyLength {
		return KeySecret{}, dfs.Errorf(dfs.Corrupt, "the secret of key %s is damaged; renew it with 'dfs admin key renew %s'", id, id)
	}
	return KeySecret([]byte(raw)), nil
}

// SealText is Seal for any text. It opens only under the same label.
func (s Secret) SealText(label, text string) (string, error) {
	box, err := s.box()
	if err != nil {
		return "", err
	}
	return base64.StdEncoding.EncodeToString(box.Seal(nil, nil, []byte(text), []byte(label))), nil
}

// OpenText undoes SealText. Errors: dfs.Corrupt.
func (s Secret) OpenText(label, sealed string) (string, error) {
	box, err := s.box()
	if err != nil {
		return "", err
	}
	raw, err := base64.StdEncoding.DecodeString(sealed)
	if err == nil {
		raw, err = box.Open(nil, nil, raw, []byte(label))
	}
	if err != nil {
		return "", dfs.Errorf(dfs.Corrupt, "the secret of %s is damaged", label)
	}
	return string(raw), nil
}

func (s Secret) box() (cipher.AEAD, error) {
	key := s.derive(forSealing)
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
