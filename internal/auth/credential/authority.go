package credential

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// LeafLife is how long browsers and curl take a certificate for valid.
const LeafLife = 90 * 24 * time.Hour

// maxValidity is the longest period that Apple's systems accept in a certificate of a private CA.
const maxValidity = 824 * 24 * time.Hour

// MaxLineage is how many CAs follow a leaf in a chain at most. So a user's key, which names one CA, survives
// MaxLineage-1 rotations of the secret.
const MaxLineage = 8

// Identity is whom a certificate names.
type Identity struct {
	Role dfs.Role
	ID   dfs.NodeID
}

// String names the identity in sentences. It has a space, so that nobody takes the common
// name of a certificate for the name of a host.
func (i Identity) String() string { return strings.TrimSpace(string(i.Role) + " " + string(i.ID)) }

// authorityKey is the key of the CA. Every NameNode derives the same one, before there is
// anything that they could agree upon.
func (s Secret) authorityKey() *ecdsa.PrivateKey {
	for purpose := forAuthority; ; purpose += "+" {
		seed := s.derive(purpose)
		// One in four billion is not below the order of the curve: the next is taken.
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), seed[:]); err == nil {
			return key
		}
	}
}

// Fingerprint names the secret by its CA.
func (s Secret) Fingerprint() dfs.Fingerprint { return FingerprintOf(s.authorityKey()) }

// FingerprintOf names a key.
func FingerprintOf(key *ecdsa.PrivateKey) dfs.Fingerprint {
	public, _ := x509.MarshalPKIXPublicKey(key.Public()) // fails only for kinds of keys that it does not know
	return fingerprint(public)
}

func fingerprint(publicKeyInfo []byte) dfs.Fingerprint {
	sum := sha256.Sum256(publicKeyInfo)
	return fingerprintAt(sum[:])
}

func (s Secret) authority() *x509.Certificate {
	name := s.Fingerprint()
	return &x509.Certificate{
		Subject:      pkix.Name{CommonName: "DFS-Go cluster " + name.Short()},
		SubjectKeyId: bytesOf(name)[:20],
		NotBefore:    time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:     time.Date(2199, 1, 1, 0, 0, 0, 0, time.UTC),
		KeyUsage:     x509.KeyUsageCertSign,
		IsCA:         true, BasicConstraintsValid: true,
	}
}

// sign returns a certificate in DER.
func (s Secret) sign(template *x509.Certificate, public crypto.PublicKey) ([]byte, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, s.authority(), public, s.authorityKey())
	if err != nil {
		return nil, dfs.Errorf(dfs.Internal, "a certificate cannot be made: %w", err)
	}
	return der, nil
}

// Endorse returns the certificate of the CA of next, signed by the CA of s, in DER. Whoever trusts s then trusts
// next. A secret that endorses itself makes a root certificate.
func (s Secret) Endorse(next Secret) ([]byte, error) {
	return s.sign(next.authority(), next.authorityKey().Public())
}

// Issuer makes certificates.
type Issuer struct {
	Secrets []Secret // the one in use comes first
	// Lineage is the CA of the first secret as the secret before it has endorsed it, then
	// the CA of that one, and so on. It may be empty.
	Lineage [][]byte
	Now     time.Time
	// ClusterTime is zero if it is not known. It or Now may be wrong, so a certificate is valid at both.
	ClusterTime time.Time
}

// validity is the period of a certificate. Of two times that are too far apart it covers the
// later, because a clock that has lost its battery is in the past.
func (i Issuer) validity() (from, until time.Time) {
	earlier, later := i.Now, cmp.Or(i.ClusterTime, i.Now)
	if later.Before(earlier) {
		earlier, later = later, earlier
	}
	from, until = earlier.Add(-24*time.Hour), later.Add(LeafLife-24*time.Hour)
	if until.Sub(from) > maxValidity {
		from = until.Add(-maxValidity)
	}
	return from, until
}

// Outdates tells whether a certificate of an earlier Issuer is due to be replaced: half its life
// is over, or it begins too late.
func (i Issuer) Outdates(earlier Issuer) bool {
	from, until := i.validity()
	hasFrom, hasUntil := earlier.validity()
	return until.Sub(hasUntil) > LeafLife/2 || hasFrom.Sub(from) > time.Hour
}

// Certify returns a certificate chain that binds a public key to the identity who, and to hosts for browsers and
// curl. The chain has a leaf for each secret, each followed by its CAs, so two daemons that have any secret in
// common trust each other.
func (i Issuer) Certify(who Identity, public crypto.PublicKey, hosts ...string) (chain [][]byte, err error) {
	from, until := i.validity()
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: who.String()},
		NotBefore:   from,
		NotAfter:    until,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{{Scheme: "dfs", Opaque: string(who.Role) + ":" + string(who.ID)}},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if host != "" {
			template.DNSNames = append(template.DNSNames, strings.TrimSuffix(host, "."))
		}
	}
	for n, secret := range i.Secrets {
		leaf, err := secret.sign(template, public)
		if err != nil {
			return nil, err
		}
		if n == 0 && len(i.Lineage) > 0 {
			chain = append([][]byte{leaf}, i.Lineage[:min(len(i.Lineage), MaxLineage)]...)
			continue
		}
		root, err := secret.Endorse(secret)
		if err != nil {
			return nil, err
		}
		chain = append(chain, leaf, root)
	}
	return chain, nil
}

// Issue makes a new key and certifies it.
func (i Issuer) Issue(who Identity, hosts ...string) (*tls.Certificate, error) {
	key := NewPrivateKey()
	chain, err := i.Certify(who, key.Public(), hosts...)
	return &tls.Certificate{Certificate: chain, PrivateKey: key}, err
}

// NewPrivateKey makes a key of P-256.
func NewPrivateKey() *ecdsa.PrivateKey { return NewSecret().authorityKey() }

// Roots returns the root certificates of all secrets, in PEM.
func (i Issuer) Roots() (text string, _ error) {
	for _, secret := range i.Secrets {
		root, err := secret.Endorse(secret)
		if err != nil {
			return "", err
		}
		text += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root}))
	}
	return text, nil
}
