package credential

import (
	"io"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

const (
	maxFile = 1 << 20 // bytes of a file with secrets
	// MaxSecrets bounds the lines of a secret file: the secret in use, and those that a rotation
	// is adding or dropping.
	MaxSecrets = 4
)

// Secrets is the content of a secret file: secrets of the cluster, or join strings.
type Secrets struct {
	All   []Secret // one for each line; empty for a file with join strings
	Joins []Join   // one for each line; derived from the secrets in a file with secrets
}

// Fingerprints returns the fingerprint of the CA of each line.
func (s Secrets) Fingerprints() []dfs.Fingerprint {
	all := make([]dfs.Fingerprint, len(s.Joins))
	for i, join := range s.Joins {
		all[i] = join.CA
	}
	return all
}

// ReadSecrets reads a secret file. Errors: dfs.Invalid; they repeat nothing of the content.
func ReadSecrets(name string) (Secrets, error) {
	text, err := ReadPrivate(name)
	if err != nil {
		return Secrets{}, err
	}
	s, err := ParseSecrets(text)
	if err != nil {
		return Secrets{}, dfs.Errorf(dfs.Invalid, "the secret file %s cannot be used: %w", name, err)
	}
	return s, nil
}

// ParseSecrets reads one secret or join string a line. Empty lines and those that begin
// with # are passed over.
func ParseSecrets(text string) (s Secrets, err error) {
	for number, line := range strings.Split(text, "\n") {
		if line = Clean(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if err := s.add(line); err != nil {
			return Secrets{}, dfs.Errorf(dfs.Invalid, "line %d: %w", number+1, err)
		}
	}
	switch {
	case len(s.Joins) == 0:
		return Secrets{}, dfs.Errorf(dfs.Invalid, "it is empty; 'dfs secret new' makes a secret")
	case len(s.All) > 0 && len(s.All) < len(s.Joins):
		return Secrets{}, dfs.Errorf(dfs.Invalid, "it has secrets and DataNode tokens; one kind is enough")
	}
	return s, nil
}

// add parses one line and appends it. After an error, s must be discarded.
func (s *Secrets) add(line string) error {
	if len(s.Joins) == MaxSecrets {
		return dfs.Errorf(dfs.Invalid, "%d secrets are enough: remove those that were dropped", MaxSecrets)
	}
	if strings.HasPrefix(strings.ToLower(line), joinPrefix) {
		join, err := ParseJoin(line)
		s.Joins = append(s.Joins, join)
		return err
	}
	secret, err := ParseSecret(line)
	s.All = append(s.All, secret)
	s.Joins = append(s.Joins, secret.Join())
	return err
}

// ReadPrivateText is ReadPrivate with textfile.Decode. Errors: dfs.Invalid.
func ReadPrivateText(name string) (string, error) {
	content, err := ReadPrivate(name)
	if err != nil {
		return "", err
	}
	text, err := textfile.Decode([]byte(content))
	if err != nil {
		return "", dfs.Errorf(dfs.Invalid, "the file %s cannot be read: %w", name, err)
	}
	return text, nil
}

// ReadPrivate returns the bytes of a small file that nobody else may read. They are for the parsers
// of this package, which call Clean; any other parser needs ReadPrivateText.
func ReadPrivate(name string) (string, error) {
	// The errors below quote the name, so first make sure that it is not itself a credential.
	cleanName := strings.ToLower(Clean(name)) // the parsers accept any case
	for _, prefix := range []string{secretPrefix, joinPrefix, keyPrefix, tokenPrefix} {
		if strings.HasPrefix(cleanName, prefix) {
			return "", dfs.Errorf(dfs.Invalid, "%s was given where the name of a file is needed", kindOf(cleanName))
		}
	}
	file, err := owner.OpenFile(name, maxFile)
	if err != nil {
		return "", dfs.Errorf(dfs.Invalid, "the file %s cannot be read: %w", name, err)
	}
	defer file.Close() // it was only read
	info, err := file.Stat()
	if err != nil {
		return "", dfs.Errorf(dfs.Invalid, "the file %s cannot be read: %w", name, err)
	}
	if info.Mode().Perm()&0o077 != 0 {
		return "", dfs.Errorf(dfs.Invalid, "others can read or write the file %s (its mode is %04o); keep it to yourself: chmod 600 %s", name, info.Mode().Perm(), name)
	}
	text, err := io.ReadAll(io.LimitReader(file, maxFile))
	if err != nil {
		return "", dfs.Errorf(dfs.Invalid, "the file %s cannot be read: %w", name, err)
	}
	return string(text), nil
}
