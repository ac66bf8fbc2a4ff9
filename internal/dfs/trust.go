package dfs

// Fingerprint is the SHA-256 of a public key, in hexadecimal. A cluster's secret is identified by the fingerprint of
// the CA that belongs to it. A fingerprint is not confidential.
type Fingerprint string

// FingerprintLength is the number of digits of a Fingerprint.
const FingerprintLength = 64

// Short returns the digits that people compare.
func (f Fingerprint) Short() string { return string(f[:min(len(f), 16)]) }

// Mode says which callers a daemon serves.
type Mode string

// The modes.
const (
	ModeLocal   Mode = "local"   // no secret: everybody on its own machine
	ModeOpen    Mode = "open"    // no secret, and -insecure: everybody
	ModeMixed   Mode = "mixed"   // a secret, and -insecure: everybody, but credentials that are shown count
	ModeSecured Mode = "secured" // a secret: those with credentials
)

// IsOpen tells whether strangers on the network may do everything.
func (m Mode) IsOpen() bool { return m == ModeOpen || m == ModeMixed }

// HasSecret tells whether the daemon speaks TLS and can check credentials.
func (m Mode) HasSecret() bool { return m == ModeMixed || m == ModeSecured }

// Trust is the security state that a daemon with a secret keeps in identity.json, because it needs that state before
// it can reach the cluster. A Trust is replaced, never changed.
type Trust struct {
	Revision uint64        `json:"revision,omitempty"` // if a DataNode's directories disagree, the highest revision wins
	Required bool          `json:"required"`           // -insecure has no effect any more
	Believed []Fingerprint `json:"believed,omitempty"` // trusted secrets of the cluster; the one in use comes first
	Dropped  []Fingerprint `json:"dropped,omitempty"`  // secrets that count no more, even in the secret file
	NodeKey  []byte        `json:"node_key,omitempty"` // private key of a DataNode
	Lineage  [][]byte      `json:"lineage,omitempty"`  // of a NameNode: CA certificates that chain to earlier secrets
}

// String keeps the key out of logs.
func (*Trust) String() string { return "(trust)" }

// ModeOf returns the mode of a daemon, from its flags and from the Trust stored in its directory, which may be nil.
// Errors: Invalid when a secured daemon has no secret.
func ModeOf(hasSecret, insecure bool, stored *Trust) (Mode, error) {
	authRequired := stored != nil && stored.Required
	switch {
	case !hasSecret && stored != nil:
		return "", Errorf(Invalid, "this directory belongs to a secured cluster and never starts open: give -secret-file; if the secret is lost, docs/security.md says what to do")
	case !hasSecret && insecure:
		return ModeOpen, nil
	case !hasSecret:
		return ModeLocal, nil
	case insecure && !authRequired:
		return ModeMixed, nil
	}
	return ModeSecured, nil
}
