package encryption

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"filippo.io/age"

	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxKeyFile    = 64 << 10 // bytes
	maxIdentities = 4

	attribute    = "user.dfs.key"
	maxAttribute = 2 << 10 // bytes; about 400 with an X25519 identity, and 1,800 with a post-quantum one
	keySize      = 64      // bytes of a directory's key
	labelType    = "dfs-key"
)

// The values of the argument replace of setAttribute.
const (
	createAttribute  = false
	replaceAttribute = true
)

// CreateMasterKey writes a new key file, and returns the fingerprint of its key. The identity is
// X25519: every version of age reads that, and the attribute fits into a block of any size.
func CreateMasterKey(file string) (fingerprint string, err error) {
	//lint:ignore SA1019 the age of Debian cannot open a backup with a post-quantum identity
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return "", err
	}
	key, err := agekey.Parse(identity.String())
	if err != nil {
		return "", err
	}
	fingerprint = key.Fingerprints[0]
	return fingerprint, agekey.Create(file, fmt.Sprintf("# DFS-Go master key %s\n%s\n", fingerprint, identity))
}

// readMasterKey parses a key file that is about to be used, and syncs it to its disk.
func readMasterKey(file string) (*agekey.Key, error) {
	key, err := parseMasterKey(file)
	if err != nil {
		return nil, err
	}
	// The file may be new. No directory may be encrypted to a key that a power cut could still destroy.
	if err := errors.Join(syncIfPossible(file), syncIfPossible(filepath.Dir(file))); err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "--master-key: %w", err)
	}
	return key, nil
}

func parseMasterKey(file string) (*agekey.Key, error) {
	if strings.Contains(file, agekey.Prefix) {
		return nil, dfs.Errorf(dfs.Invalid, "--master-key takes the name of a file, not the key")
	}
	text, err := credential.ReadPrivateText(file)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "--master-key: %w", err)
	}
	if len(text) > maxKeyFile {
		return nil, dfs.Errorf(dfs.Invalid, "--master-key: %s is larger than %d bytes, so it is no key file", file, maxKeyFile)
	}
	key, err := agekey.Parse(text)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "--master-key: %s cannot be used: %w", file, err)
	}
	if len(key.Identities) > maxIdentities {
		return nil, dfs.Errorf(dfs.Invalid, "--master-key: %s has %d keys, and at most %d are possible", file, len(key.Identities), maxIdentities)
	}
	return key, nil
}

// syncIfPossible syncs a file or directory. It is no error if the file system cannot sync, or access is denied.
func syncIfPossible(path string) error {
	file, err := os.Open(path)
	if err == nil {
		err = errors.Join(file.Sync(), file.Close())
	}
	for _, impossible := range []error{syscall.EINVAL, syscall.EROFS, syscall.ENOTSUP, syscall.EACCES} {
		if errors.Is(err, impossible) {
			return nil
		}
	}
	return err
}

// label is the unencrypted part of a wrapped key: a stanza of its age header that other readers ignore. With it, a
// wrong master key can be told from a damaged attribute. It also shows, without any key, that an attribute was
// copied from another directory.
type label struct {
	fingerprint string // of the master key
	keyID       string // the kernel's identifier of the directory's key, in hexadecimal
}

// labelled is a recipient that adds a label to the header.
type labelled struct {
	age.Recipient
	label
}

// Wrap implements age.Recipient.
func (l labelled) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	stanzas, err := l.Recipient.Wrap(fileKey)
	return append(stanzas, &age.Stanza{Type: labelType, Args: []string{l.fingerprint, l.keyID}}), err
}

// wrapKey encrypts a directory's key to the first identity of master, and labels the result.
func wrapKey(master *agekey.Key, key []byte, keyID string) ([]byte, error) {
	var wrapped bytes.Buffer
	w, err := age.Encrypt(&wrapped, labelled{master.Recipient, label{master.Fingerprints[0], keyID}})
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(key); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return wrapped.Bytes(), nil
}

// labelOf returns the label of a wrapped key, and false if it has none.
func labelOf(wrapped []byte) (label, bool) {
	for line := range bytes.Lines(wrapped) {
		words := strings.Fields(string(line))
		// The stanza is the line "-> dfs-key FINGERPRINT KEYID", with 16 and 32 digits.
		isLabel := len(words) == 4 && words[0] == "->" && words[1] == labelType
		if isLabel && isHex(words[2], 16) && isHex(words[3], 32) {
			return label{words[2], words[3]}, true
		}
	}
	return label{}, false
}

func isHex(text string, digits int) bool {
	return len(text) == digits && strings.Trim(text, "0123456789abcdef") == ""
}

// unwrapKey reverses wrapKey, with any identity of master.
func unwrapKey(master *agekey.Key, wrapped []byte) ([]byte, error) {
	r, err := age.Decrypt(bytes.NewReader(wrapped), master.Identities...)
	if err != nil {
		return nil, err
	}
	key, err := io.ReadAll(io.LimitReader(r, keySize+1)) // one more, to notice a longer key
	if err == nil && len(key) != keySize {
		err = fmt.Errorf("the key has %d bytes", len(key))
	}
	return key, err
}
