package credential

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"encoding/hex"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The prefixes of what is written down. The number is that of the format.
const (
	secretPrefix = "dfs-secret-1-"
	joinPrefix   = "dfs-join-1-"
	keyPrefix    = "dfs-key-1-"
)

const sumLength = 5 // bytes

// maxTextLength bounds everything that Text returns, in bytes.
const maxTextLength = 512

var digits = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// write returns the text form of a credential: the prefix, and then the content and a checksum in base32.
func write(prefix string, content ...[]byte) string {
	all := bytes.Join(content, nil)
	return prefix + digits.EncodeToString(append(all, sumOf(prefix, all)...))
}

func sumOf(prefix string, content []byte) []byte {
	sum := sha256.Sum256(append([]byte(prefix), content...))
	return sum[:sumLength]
}

// read parses what write returns. What names the kind of credential in errors, which never quote the text.
func read(prefix, what, text string) ([]byte, error) {
	return readUpTo(maxTextLength, prefix, what, text)
}

func readUpTo(length int, prefix, what, text string) ([]byte, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	switch {
	case text == "":
		return nil, dfs.Errorf(dfs.Invalid, "it is empty; %s begins with %s", what, prefix)
	case len(text) > length:
		return nil, dfs.Errorf(dfs.Invalid, "it is too long for %s", what)
	case !strings.HasPrefix(text, prefix):
		return nil, dfs.Errorf(dfs.Invalid, "it is %s, not %s, which begins with %s", kindOf(text), what, prefix)
	}
	all, err := digits.DecodeString(text[len(prefix):])
	if end := len(all) - sumLength; err == nil && end > 0 && digits.EncodeToString(all) == text[len(prefix):] && hmac.Equal(all[end:], sumOf(prefix, all[:end])) {
		return all[:end], nil
	}
	return nil, dfs.Errorf(dfs.Invalid, "there is a typing error in it, or a part is missing; copy %s whole", what)
}

// kindOf says what a text is that is not what was asked for.
func kindOf(text string) string {
	for prefix, what := range map[string]string{
		secretPrefix: "the secret of a cluster", joinPrefix: "a DataNode token", keyPrefix: "the key of a user", tokenPrefix: "a server token",
		sessionPrefix: "a session token of S3",
	} {
		if strings.HasPrefix(text, prefix) {
			return what
		}
	}
	return "something else"
}

// Text writes the secret down.
func (s Secret) Text() string { return write(secretPrefix, s.root[:]) }

// ParseSecret reads what Text writes.
func ParseSecret(text string) (Secret, error) {
	content, err := read(secretPrefix, "the secret of a cluster", text)
	if err != nil {
		return Secret{}, err
	}
	if len(content) != keyLength {
		return Secret{}, errLength
	}
	return Secret{[keyLength]byte(content)}, nil
}

var errLength = dfs.Errorf(dfs.Invalid, "it does not have the right length: a later version may have written it")

// Text writes the join string down.
func (j Join) Text() string { return write(joinPrefix, j.proof[:], bytesOf(j.CA)) }

// ParseJoin reads what Text writes.
func ParseJoin(text string) (Join, error) {
	content, err := read(joinPrefix, "a DataNode token", text)
	if err != nil {
		return Join{}, err
	}
	if len(content) != keyLength+sha256.Size {
		return Join{}, errLength
	}
	return Join{[keyLength]byte(content), fingerprintAt(content[keyLength:])}, nil
}

// Text writes the key down.
func (k Key) Text() string {
	return write(keyPrefix, k.Secret[:], bytesOf(k.CA), binary.BigEndian.AppendUint64(nil, k.Generation), []byte(k.ID))
}

// ParseKey reads what Text writes.
func ParseKey(text string) (Key, error) {
	content, err := read(keyPrefix, "the key of a user", text)
	if err != nil {
		return Key{}, err
	}
	const before = keyLength + sha256.Size + 8
	if len(content) <= before {
		return Key{}, errLength
	}
	id, err := dfs.ParseKeyID(string(content[before:]))
	if err != nil {
		return Key{}, errLength
	}
	return Key{id, KeySecret(content), fingerprintAt(content[keyLength:]), binary.BigEndian.Uint64(content[before-8:])}, nil
}

func bytesOf(f dfs.Fingerprint) []byte {
	raw, _ := hex.DecodeString(string(f)) // fingerprintAt has written it
	return raw
}

// fingerprintAt returns the fingerprint that raw begins with.
func fingerprintAt(raw []byte) dfs.Fingerprint {
	return dfs.Fingerprint(hex.EncodeToString(raw[:sha256.Size]))
}
