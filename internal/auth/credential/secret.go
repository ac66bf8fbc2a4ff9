package credential

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const keyLength = 32 // bytes of every secret and of every key derived from one

// Secret is the root of all trust in a cluster. Who can read it is its operator.
type Secret struct{ root [keyLength]byte }

// NewSecret returns a random secret.
func NewSecret() Secret {
	var s Secret
	_, _ = rand.Read(s.root[:]) // never fails: see crypto/rand
	return s
}

// What keys are derived for. The words are part of the format: another word is
// another key.
const (
	forAuthority    = "ca"
	forJoining      = "join"
	forSealing      = "seal"
	forAccessTokens = "grant"
)

func (s Secret) derive(purpose string) [keyLength]byte {
	key, _ := hkdf.Key(sha256.New, s.root[:], nil, "dfs-go "+purpose, keyLength) // fails only for lengths that SHA-256 cannot give
	return [keyLength]byte(key)
}

// AccessTokenKey is the root of the access tokens for chunks.
func (s Secret) AccessTokenKey() [keyLength]byte { return s.derive(forAccessTokens) }

// Join derives the credential for a machine that runs only DataNodes, and must not have the secret itself.
func (s Secret) Join() Join { return Join{proof: s.derive(forJoining), CA: s.Fingerprint()} }

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { conceal(f, "a secret") }

// Join lets a DataNode into a cluster, and names the CA by which it recognizes the NameNodes. Nobody
// becomes a NameNode with it.
type Join struct {
	proof [keyLength]byte
	CA    dfs.Fingerprint
}

// Proof shows that the DataNode with this key was given the join string. It is of no use
// to anybody who lacks the private key.
func (j Join) Proof(node dfs.NodeID, key dfs.Fingerprint) string {
	mac := hmac.New(sha256.New, j.proof[:])
	mac.Write([]byte(string(key) + string(node))) // needs no separator, since key has a fixed length
	return hex.EncodeToString(mac.Sum(nil))
}

// Proves tells whether proof is what Proof returns for this DataNode and key.
func (j Join) Proves(proof string, node dfs.NodeID, key dfs.Fingerprint) bool {
	return hmac.Equal([]byte(proof), []byte(j.Proof(node, key)))
}

// Format implements fmt.Formatter.
func (Join) Format(f fmt.State, _ rune) { conceal(f, "a DataNode token") }

// Key is what a user is given: who they are, how they prove it, and which CA they trust.
type Key struct {
	ID     dfs.KeyID
	Secret KeySecret
	CA     dfs.Fingerprint
	// Generation is the log index that gave the key this secret. A NameNode that has not
	// yet applied that index knows that it cannot validate the key.
	Generation uint64
}

// Format implements fmt.Formatter.
func (k Key) Format(f fmt.State, _ rune) { conceal(f, "key "+string(k.ID)) }

// KeySecret proves that somebody has a key.
type KeySecret [keyLength]byte

// NewKeySecret returns a random KeySecret.
func NewKeySecret() KeySecret { return KeySecret(NewSecret().root) }

// Format implements fmt.Formatter.
func (KeySecret) Format(f fmt.State, _ rune) { conceal(f, "a secret of a key") }

func conceal(f fmt.State, what string) { _, _ = io.WriteString(f, "("+what+")") }

// Equal compares in constant time.
func (s KeySecret) Equal(other KeySecret) bool { return hmac.Equal(s[:], other[:]) }
