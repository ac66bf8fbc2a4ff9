package backup

import (
	"context"
	"errors"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// EncryptedSuffix follows the name of a backup that is an age file.
const EncryptedSuffix = ".age"

// encryptedShelf encrypts and decrypts the backups whose names end in EncryptedSuffix.
type encryptedShelf struct {
	Shelf
	key func() *agekey.Key
}

// WithKey returns a shelf that also reads and writes encrypted backups. Key returns the current
// master key, or nil. Without the right one, Open fails with dfs.Invalid.
func WithKey(shelf Shelf, key func() *agekey.Key) Shelf { return encryptedShelf{shelf, key} }

// Open is part of Shelf.
func (s encryptedShelf) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	stored, err := s.Shelf.Open(ctx, name)
	if err != nil || !strings.HasSuffix(name, EncryptedSuffix) {
		return stored, err
	}
	content, err := decrypt(name, stored, s.key())
	if err != nil {
		return nil, errors.Join(err, stored.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{content, stored}, nil
}

func decrypt(name string, stored io.Reader, key *agekey.Key) (io.Reader, error) {
	if key == nil {
		return nil, dfs.Errorf(dfs.Invalid, "%s is encrypted; give the key of its NameNode with -master-key", name)
	}
	content, err := age.Decrypt(stored, key.Identities...)
	switch {
	case errors.As(err, new(*age.NoIdentityMatchError)):
		return nil, dfs.Errorf(dfs.Invalid, "%s is encrypted with another master key; add that one to the key file", name)
	case err != nil && !errors.Is(err, ErrUnreachable):
		return nil, dfs.Errorf(dfs.Corrupt, "%s is damaged: %w", name, err)
	}
	return content, err
}

// Encrypting returns a function that writes what write does, as an age file.
func Encrypting(write func(io.Writer) error, key *agekey.Key) func(io.Writer) error {
	return func(stored io.Writer) error {
		w, err := age.Encrypt(stored, key.Recipient)
		if err != nil {
			return err
		}
		if err := write(w); err != nil {
			return err
		}
		return w.Close()
	}
}

// Put is part of Shelf.
func (s encryptedShelf) Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error {
	if !strings.HasSuffix(name, EncryptedSuffix) {
		return s.Shelf.Put(ctx, name, write, check)
	}
	key := s.key()
	if key == nil {
		return dfs.Errorf(dfs.Invalid, "%s cannot be written without a master key", name)
	}
	checkEncrypted := func(stored io.Reader) error {
		content, err := decrypt(name, stored, key)
		if err != nil {
			return err
		}
		return check(content)
	}
	return s.Shelf.Put(ctx, name, Encrypting(write, key), checkEncrypted)
}
