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

// The prefixes of the text forms of credentials. The number is the version of the format.
const (
	secretPrefix = "dfs-secret-1-"
	joinPrefix   = "dfs-join-1-"
	keyPrefix    = "dfs-key-1-"
)

const sumLength = 5 // bytes of the checksum that detects typing errors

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

// read undoes write, and returns the content. The argument what names the kind of credential in errors, which never
// quote the text.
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
	encoded := text[len(prefix):]
	all, err := digits.DecodeString(encoded)
	// Encode again, because the decoder ignores line breaks and the spare bits of the last digit.
	canonical := err == nil && digits.EncodeToString(all) == encoded
	if canonical && len(all) > sumLength {
		content, sum := all[:len(all)-sumLength], all[len(all)-sumLength:]
		if hmac.Equal(sum, sumOf(prefix, content)) {
			return content, nil
		}
	}
	return nil, dfs.Errorf(dfs.Invalid, "there is a typing error in it, or a part is missing; copy %s whole", what)
}

// kindOf names the kind of credential that a text is, by its prefix.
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

// Text returns the text form of the secret.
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

// Text returns the join string.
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
	return Join{proof: [keyLength]byte(content[:keyLength]), CA: fingerprintAt(content[keyLength:])}, nil
}

// Text returns the text form of the key.
func (k Key) Text() string {
	return write(keyPrefix, k.Secret[:], bytesOf(k.CA), binary.BigEndian.AppendUint64(nil, k.Generation), []byte(k.ID))
}

// ParseKey reads what Text writes.
func ParseKey(text string) (Key, error) {
	content, err := read(keyPrefix, "the key of a user", text)
	if err != nil {
		return Key{}, err
	}
	// The offsets of the fields that follow the secret.
	const (
		caAt         = keyLength
		generationAt = caAt + sha256.Size
		idAt         = generationAt + 8
	)
	if len(content) <= idAt {
		return Key{}, errLength
	}
	id, err := dfs.ParseKeyID(string(content[idAt:]))
	if err != nil {
		return Key{}, errLength
	}
	return Key{
		ID:         id,
		Secret:     KeySecret(content[:keyLength]),
		CA:         fingerprintAt(content[caAt:]),
		Generation: binary.BigEndian.Uint64(content[generationAt:]),
	}, nil
}

func bytesOf(f dfs.Fingerprint) []byte {
	raw, _ := hex.DecodeString(string(f)) // cannot fail: fingerprintAt has encoded it
	return raw
}

// fingerprintAt returns the fingerprint that raw begins with.
func fingerprintAt(raw []byte) dfs.Fingerprint {
	return dfs.Fingerprint(hex.EncodeToString(raw[:sha256.Size]))
}
