package namenode

import (
	"crypto/tls"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// tlsConfig shows the operator's certificate to whoever asks for one of its names, and the
// cluster's to all others. Daemons and the client library ask for no name.
func (n *NameNode) tlsConfig() *tls.Config {
	native := credential.ServerConfig(n.guard.TLSIdentity, "h2", "http/1.1")
	forProxies := native.Clone()
	forProxies.MinVersion = tls.VersionTLS12 // nginx before 1.23.4 offers no more by default
	forBrowsers := forProxies.Clone()
	forBrowsers.ClientAuth = tls.NoClientCert // otherwise browsers ask their user for a certificate
	if n.certificate != nil {
		forBrowsers.GetCertificate = n.certificate.Get
	}
	native.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		switch {
		case n.certificate != nil && n.certificate.Covers(hello.ServerName):
			return forBrowsers, nil
		case n.proxies().Has(hello.Conn.RemoteAddr().String()):
			return forProxies, nil
		}
		return nil, nil // use native
	}
	return native
}

func (n *NameNode) proxies() edge.TrustedProxies { return n.config.TrustedProxies }

// behindProxies lets next see the clients of trusted proxies.
func (n *NameNode) behindProxies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, err := n.proxies().Resolve(w, r)
		if err != nil {
			protocol.WriteError(w, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// servePage serves the dashboard. A server without a NameNode passes the requests of browsers on to here. Its client
// certificate proves that it has the cluster's secret, so its forwarding headers count like those of a trusted proxy.
// A request with any other certificate is served as it is.
func (n *NameNode) servePage(w http.ResponseWriter, r *http.Request) {
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		_, err := n.guard.TLSIdentity().Verify(r.TLS.PeerCertificates, credential.Identity{Role: dfs.RoleOperator})
		if err == nil {
			r, err = n.proxies().Apply(w, r)
		}
		if dfs.CodeOf(err) == dfs.Invalid {
			protocol.WriteError(w, err)
			return
		}
	}
	n.page.ServeHTTP(w, r)
}
