package credential

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	tokenPrefix = "dfs-token-1-"
	// MaxTokenHosts is how many NameNodes a token names at most.
	MaxTokenHosts = 3

	tokenSecretLength = 20 // bytes
	clusterIDLength   = 16 // bytes
	maxTokenLength    = 4096
)

// TokenSecret is the part of a token that only its holder knows, in hexadecimal digits.
type TokenSecret string

// NewTokenSecret returns a random TokenSecret.
func NewTokenSecret() TokenSecret {
	random := NewSecret()
	return TokenSecret(hex.EncodeToString(random.root[:tokenSecretLength]))
}

// Hash is what the cluster keeps of the token.
func (s TokenSecret) Hash() dfs.Fingerprint { return fingerprint([]byte(s)) }

// Token lets a machine join a cluster as a server, which gives it the secret of the cluster.
type Token struct {
	Secret  TokenSecret
	Cluster dfs.ClusterID
	CA      dfs.Fingerprint // the secret is shown only to a NameNode of this CA
	Hosts   []string        // HOST:PORT of some NameNodes
}

// Format implements fmt.Formatter.
func (Token) Format(f fmt.State, _ rune) { conceal(f, "a server token") }

// Text returns the text form of the token.
func (t Token) Text() string {
	// All three are hexadecimal. If one is not, the result is a token that ParseToken refuses.
	raw, _ := hex.DecodeString(string(t.Secret) + string(t.Cluster) + string(t.CA))
	return write(tokenPrefix, raw, []byte(strings.Join(t.Hosts, ",")))
}

// ParseToken reads what Text writes. Errors: dfs.Invalid; they repeat nothing of the text.
func ParseToken(text string) (Token, error) {
	content, err := readUpTo(maxTokenLength, tokenPrefix, "a server token", Clean(text))
	if err != nil {
		return Token{}, err
	}
	const caAt = tokenSecretLength + clusterIDLength // offsets in content
	const hostsAt = caAt + sha256.Size
	if len(content) <= hostsAt {
		return Token{}, errLength
	}
	t := Token{
		Secret:  TokenSecret(hex.EncodeToString(content[:tokenSecretLength])),
		Cluster: dfs.ClusterID(hex.EncodeToString(content[tokenSecretLength:caAt])),
		CA:      fingerprintAt(content[caAt:]),
		Hosts:   strings.Split(string(content[hostsAt:]), ","),
	}
	for _, host := range t.Hosts {
		if _, err := dfs.ParseHostPort(host); err != nil || len(t.Hosts) > MaxTokenHosts {
			return Token{}, dfs.Errorf(dfs.Invalid, "its addresses cannot be read: a later version may have written it")
		}
	}
	return t, nil
}
