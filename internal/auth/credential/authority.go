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

// LeafLife is how long a leaf certificate is valid for browsers and curl. Daemons ignore its dates.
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

// authorityKey derives the private key of the CA from the secret. So all NameNodes have the same CA before they
// have formed a Raft group.
func (s Secret) authorityKey() *ecdsa.PrivateKey {
	for purpose := forAuthority; ; purpose += "+" {
		seed := s.derive(purpose)
		// One seed in four billion is no valid P-256 key. The loop then derives another, with a longer purpose.
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), seed[:]); err == nil {
			return key
		}
	}
}

// Fingerprint names the secret by its CA.
func (s Secret) Fingerprint() dfs.Fingerprint { return FingerprintOf(s.authorityKey()) }

// FingerprintOf returns the SHA-256 of a key's public half.
func FingerprintOf(key *ecdsa.PrivateKey) dfs.Fingerprint {
	public, _ := x509.MarshalPKIXPublicKey(key.Public()) // fails only for kinds of keys that it does not know
	return fingerprint(public)
}

func fingerprint(publicKeyInfo []byte) dfs.Fingerprint {
	sum := sha256.Sum256(publicKeyInfo)
	return fingerprintAt(sum[:])
}

// authority returns the template for the certificate of the secret's CA.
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
	// Lineage holds the CA certificates of past rotations, the newest first. Lineage[0] is the CA of Secrets[0],
	// signed by the CA of the previous secret; Lineage[1] is that previous CA, signed by its predecessor; and so on.
	// With them, a client that trusts only an old CA accepts new certificates. It may be empty.
	Lineage [][]byte
	Now     time.Time
	// ClusterTime is zero if it is not known. It or Now may be wrong, so a certificate is valid at both.
	ClusterTime time.Time
}

// validity returns the period for a new certificate. If Now and ClusterTime are too far apart for one period, it
// covers the later of them, because a clock that has lost its battery is in the past.
func (i Issuer) validity() (from, until time.Time) {
	earlier, later := i.Now, cmp.Or(i.ClusterTime, i.Now)
	if later.Before(earlier) {
		earlier, later = later, earlier
	}
	const backdate = 24 * time.Hour
	from = earlier.Add(-backdate)
	until = later.Add(LeafLife - backdate)
	if until.Sub(from) > maxValidity {
		from = until.Add(-maxValidity)
	}
	return from, until
}

// Outdates tells whether a certificate of an earlier Issuer is due to be replaced by one of i.
func (i Issuer) Outdates(earlier Issuer) bool {
	from, until := i.validity()
	oldFrom, oldUntil := earlier.validity()
	halfLifeOver := until.Sub(oldUntil) > LeafLife/2
	beginsTooLate := oldFrom.Sub(from) > time.Hour // a clock has gone back since it was issued
	return halfLifeOver || beginsTooLate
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
		if n == 0 && len(i.Lineage) > 0 { // the lineage takes the place of the root certificate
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

// NewPrivateKey makes a random P-256 key, by deriving it from a throwaway secret.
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
