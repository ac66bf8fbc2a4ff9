package credential

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxChain is the longest chain that an Issuer makes.
const maxChain = 2*MaxSecrets + MaxLineage

// TLSIdentity is one side of the connections of a cluster: what it presents, and which CAs it trusts.
// A TLSIdentity never changes. A daemon makes a new one when its secrets do.
type TLSIdentity struct {
	Mode        dfs.Mode          // of a daemon; "" for a user
	Believed    []dfs.Fingerprint // the trusted CAs
	Certificate *tls.Certificate  // of a daemon or of the operator
	Bearer      string            // the key of a user, as text
}

// Format implements fmt.Formatter.
func (*TLSIdentity) Format(f fmt.State, _ rune) { conceal(f, "credentials") }

// ParseTLSIdentity makes a user's identity from text. That is a key; or the lines of a secret file, for the operator;
// or the fingerprint of a cluster, for a user without a key; or "", which is Anonymous. Errors: dfs.Invalid.
func ParseTLSIdentity(text string) (*TLSIdentity, error) {
	text = strings.ToLower(Clean(text))
	switch {
	case text == "":
		return new(TLSIdentity), nil
	case len(text) == dfs.FingerprintLength && strings.Trim(text, "0123456789abcdef") == "":
		return &TLSIdentity{Believed: []dfs.Fingerprint{dfs.Fingerprint(text)}}, nil
	case !strings.Contains(text, secretPrefix):
		key, err := ParseKey(text)
		if err != nil {
			return nil, err
		}
		return &TLSIdentity{Believed: []dfs.Fingerprint{key.CA}, Bearer: text}, nil
	}
	secrets, err := ParseSecrets(text)
	if err != nil {
		return nil, err
	}
	own, err := Issuer{Secrets: secrets.All, Now: time.Now()}.Issue(Identity{dfs.RoleOperator, "operator"})
	if err != nil {
		return nil, err
	}
	return &TLSIdentity{Believed: secrets.Fingerprints(), Certificate: own}, nil
}

// Anonymous tells whether the TLS identity knows no cluster, and has nothing to show to one.
func (p *TLSIdentity) Anonymous() bool {
	return len(p.Believed) == 0 && p.Certificate == nil && len(p.Bearer) == 0
}

// ErrNoTLS says that the other side answered a handshake with something else.
var ErrNoTLS = dfs.Errorf(dfs.Unauthenticated, "it does not speak TLS: it runs without -secret-file, so connect with http:// and without a key or a secret")

// Connect does a client handshake on conn, and verifies that the server has the identity want; an empty field of want
// matches any. No credential is sent before that. An Anonymous identity trusts no CA, and so verifies nothing: it
// gets encryption, but no proof of who answers.
//
// Errors: ErrNoTLS, dfs.Unauthenticated when somebody else answers, or one of conn.
func (p *TLSIdentity) Connect(ctx context.Context, conn net.Conn, want Identity) (*tls.Conn, error) {
	secured := tls.Client(conn, &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // skips host names and dates; VerifyConnection checks CA and identity
		VerifyConnection: func(state tls.ConnectionState) error {
			if p.Anonymous() {
				return nil
			}
			_, err := p.Verify(state.PeerCertificates, want)
			return err
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return cmp.Or(p.Certificate, new(tls.Certificate)), nil
		},
	})
	err := secured.HandshakeContext(ctx)
	if errors.As(err, new(tls.RecordHeaderError)) {
		err = ErrNoTLS
	}
	return secured, err
}

// IsOfTLSIdentity tells whether a ClientHello looks like that of TLSIdentity.Connect, which asks for no host and no
// protocol, and offers only TLS 1.3. That helps a server to choose its certificate, but proves nothing.
func IsOfTLSIdentity(hello *tls.ClientHelloInfo) bool {
	return hello.ServerName == "" && len(hello.SupportedProtos) == 0 && len(hello.SupportedVersions) == 1
}

// ServerConfig is for connections that others open. The handshake proves only that the
// caller has the key of the certificate that it shows, if any. The server validates the certificate with
// Verify afterwards, when it can explain a rejection in an HTTP response.
func ServerConfig(tlsIdentity func() *TLSIdentity, protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
		NextProtos:                  protocols,
		ClientAuth:                  tls.RequestClientCert,
		GetCertificate:              func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return tlsIdentity().Certificate, nil },
	}
}

// Verify returns the identity that the chain of a handshake names, if a trusted CA has certified it and it matches
// want. The chain may have several leaves for the same identity and key (see Issuer.Certify); one trusted leaf is
// enough. Errors: dfs.Unauthenticated.
func (p *TLSIdentity) Verify(chain []*x509.Certificate, want Identity) (Identity, error) {
	who, key := Claimed(chain)
	if who.Role == "" || !p.trustsAnyLeaf(chain, who, key) {
		return Identity{}, dfs.Errorf(dfs.Unauthenticated, "the two sides have no secret in common: a key, a DataNode token or a secret file is of another cluster, or of a secret that was dropped or lost; get it anew from an admin, or compare 'dfs secret show --fingerprint'")
	}
	wrongRole := want.Role != "" && who.Role != want.Role
	wrongID := want.ID != "" && who.ID != want.ID
	if wrongRole || wrongID {
		return Identity{}, dfs.Errorf(dfs.Unauthenticated, "the certificate is that of %s, where %s was expected", who, want)
	}
	return who, nil
}

// trustsAnyLeaf tells whether the chain has a trusted leaf for the identity who and its key. The key must match,
// because the handshake proves only that the peer has the key of the first certificate.
func (p *TLSIdentity) trustsAnyLeaf(chain []*x509.Certificate, who Identity, key dfs.Fingerprint) bool {
	if len(chain) > maxChain {
		return false
	}
	for i := range chain {
		named, itsKey := Claimed(chain[i:])
		if named == who && itsKey == key && p.trusts(chain[i:]) {
			return true
		}
	}
	return false
}

// trusts tells whether the CA certificates that directly follow chain[0] link it to a trusted CA.
func (p *TLSIdentity) trusts(chain []*x509.Certificate) bool {
	for end := 1; end < len(chain) && chain[end].IsCA; end++ {
		if !slices.Contains(p.Believed, fingerprint(chain[end].RawSubjectPublicKeyInfo)) {
			continue
		}
		// Verify from the trusted CA downwards, so that no signature is checked with a key that a stranger has chosen.
		for i := end; i > 0; i-- {
			if chain[i-1].CheckSignatureFrom(chain[i]) != nil {
				return false
			}
		}
		return true
	}
	return false
}

// Claimed returns the identity that the first certificate of a chain names, and the fingerprint of its key. It
// verifies nothing. Both results are zero if the certificate names no valid identity.
func Claimed(chain []*x509.Certificate) (Identity, dfs.Fingerprint) {
	if len(chain) == 0 || len(chain[0].URIs) != 1 || chain[0].URIs[0].Scheme != "dfs" {
		return Identity{}, ""
	}
	role, text, _ := strings.Cut(chain[0].URIs[0].Opaque, ":")
	id, err := dfs.ParseNodeID(text)
	if err != nil || !slices.Contains([]dfs.Role{dfs.RoleNameNode, dfs.RoleDataNode, dfs.RoleOperator}, dfs.Role(role)) {
		return Identity{}, ""
	}
	return Identity{dfs.Role(role), id}, fingerprint(chain[0].RawSubjectPublicKeyInfo)
}
