package sftp

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// OfferHostKey derives an Ed25519 key from the seed, and writes it to the file unless the file exists. Gateways with
// the same seed so get the same host key. It tells whether the file now holds the derived key.
func OfferHostKey(file string, seed [ed25519.SeedSize]byte) (same bool, err error) {
	key := ed25519.NewKeyFromSeed(seed[:])
	text, err := credential.ReadPEM(file)
	if errors.Is(err, fs.ErrNotExist) {
		text, err = writeHostKey(file, key)
	}
	if err != nil {
		return false, err
	}
	kept, err := ssh.ParsePrivateKey(text)
	if err != nil {
		return false, err
	}
	offered, err := ssh.NewPublicKey(key.Public())
	if err != nil {
		return false, err
	}
	return bytes.Equal(kept.PublicKey().Marshal(), offered.Marshal()), nil
}

// CheckHostKey tells whether New could read or create the host key in a file. It creates nothing.
func CheckHostKey(file string) error {
	text, err := credential.ReadPEM(file)
	if errors.Is(err, fs.ErrNotExist) {
		return owner.CanUseDir(filepath.Dir(file))
	}
	if err == nil {
		_, err = ssh.ParsePrivateKey(text)
	}
	return err
}

// loadHostKey reads the host key. If the file is missing, it first writes a random key to it.
func loadHostKey(file string) (ssh.Signer, error) {
	text, err := credential.ReadPEM(file)
	if errors.Is(err, fs.ErrNotExist) && file != "" {
		text, err = makeHostKey(file)
	}
	if err != nil {
		return nil, err
	}
	return ssh.ParsePrivateKey(text)
}

func makeHostKey(file string) ([]byte, error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	return writeHostKey(file, key)
}

func writeHostKey(file string, key ed25519.PrivateKey) ([]byte, error) {
	block, err := ssh.MarshalPrivateKey(key, "dfs gateway")
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	text := pem.EncodeToMemory(block)
	return text, durable.Replace(file, text)
}
