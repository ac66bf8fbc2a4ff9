package namenode

import (
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// Page answers browsers: GET /, and all below /ui/. Close is called when nothing is served any more.
type Page interface {
	http.Handler
	Close()
}

// Site is a Page's view of its NameNode. It gives access to neither the state nor the credentials.
type Site struct{ n *self }

// Mode returns the security mode of the NameNode, which says whom it serves.
func (s Site) Mode() dfs.Mode { return s.n.guard.TLSIdentity().Mode }

// Members returns the base URLs of the group as far as they are known, the NameNode's own first.
func (s Site) Members() []string {
	urls := []string{s.n.member.URL()}
	members, _ := s.n.member.MemberTargets() // fails only while the NameNode stops
	for _, m := range members {
		if m.ID != s.n.config.ID && m.URL != "" {
			urls = append(urls, m.URL)
		}
	}
	return urls
}

// DashboardURL is Config.DashboardURL; without one nobody can sign in at a provider here.
func (s Site) DashboardURL() string { return s.n.config.DashboardURL }

// CA returns the root certificates of the cluster in PEM; "" if it has no secret.
func (s Site) CA() (string, error) { return s.n.guard.Keyring().Issuer.Roots() }

// Fingerprint names the CA of the cluster; "" if it has no secret.
func (s Site) Fingerprint() dfs.Fingerprint {
	if believed := s.n.guard.TLSIdentity().Believed; len(believed) > 0 {
		return believed[0]
	}
	return ""
}

// CheckLocal is edge.CheckLocal with the names of the NameNode.
func (s Site) CheckLocal(r *http.Request) error { return edge.CheckLocal(r, s.n.guard.Hosts) }

// Admit authenticates a request to the dashboard, and counts and audits a rejection, as for any other request.
func (s Site) Admit(r *http.Request) error {
	route := protocol.Route{Method: r.Method, Pattern: protocol.DashboardPrefix, Permission: protocol.Known, Rule: protocol.AnyNode}
	if r.Method == http.MethodPost && r.URL.Path == protocol.DashboardPrefix+"api/logout" {
		route = protocol.EndTemporary // which a disabled user may call, too
	}
	caller, err := s.n.guard.Admit(r, &route)
	if err != nil {
		s.n.guard.Audit(&api.Request{Request: r, Caller: caller}, &route, err)
	}
	return err
}

// Vouch returns a sealed description of the viewer's connection, which the dashboard sends with the requests that it
// makes with the viewer's key. See api.Guard.Vouch.
func (s Site) Vouch(r *http.Request, key dfs.KeyID) (string, error) { return s.n.guard.Vouch(r, key) }

// withPage puts the page, if there is one, before the routes.
func (n *NameNode) withPage(routes http.Handler) http.Handler {
	if n.config.Page == nil {
		return routes
	}
	n.page = n.config.Page(network.NewContext(n.serving, n.config.Network), Site{n.self})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if protocol.IsForDashboard(r) {
			n.servePage(w, r)
			return
		}
		routes.ServeHTTP(w, r)
	})
}
