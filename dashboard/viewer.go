package dashboard

import (
	"cmp"
	"crypto/sha256"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// checkOrigin refuses a request from a web page, unless this NameNode or another member of the Raft group has
// served that page. For another member's page, it sets the CORS headers.
func (d *Dashboard) checkOrigin(c *request) error {
	origin, site := c.r.Header.Get("Origin"), c.r.Header.Get("Sec-Fetch-Site")
	notCrossSite := site == "" || site == "none" || site == "same-origin" // "" is a program, "none" a typed URL
	switch {
	case origin == ownOrigin(c.r): // this NameNode's own page
		return nil
	case origin == "" && notCrossSite: // likewise, since a same-origin GET has no Origin; or no web page at all
		return nil
	case origin != "" && isMember(origin, d.host.Members()): // the page of another member
		c.w.Header().Set("Access-Control-Allow-Origin", origin)
		c.w.Header().Set("Vary", "Origin")
		return nil
	}
	return dfs.Errorf(dfs.Forbidden, "a web page of another origin has made this request; open the dashboard at the URL that 'dfs admin members' shows")
}

// ownOrigin returns the origin that a page has if it was loaded from the address that r was sent to.
func ownOrigin(r *http.Request) string {
	if r.TLS != nil {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// isMember tells whether an origin has the host and port of one of the members' base URLs. It ignores the scheme,
// because a NameNode serves http and https on one port.
func isMember(origin string, members []string) bool {
	hostPort := hostPortOf(origin)
	return hostPort != "" && slices.ContainsFunc(members, func(m string) bool { return hostPortOf(m) == hostPort })
}

// hostPortOf returns the host:port of an http or https URL, with 127.0.0.1 for localhost, and "" for any other text.
func hostPortOf(baseURL string) string {
	u, err := url.Parse(baseURL)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") {
		return ""
	}
	host, port := strings.ToLower(u.Hostname()), u.Port()
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	return net.JoinHostPort(host, port)
}

// preflight responds to a CORS preflight request from the page of another member. Browsers send it without the
// key.
func preflight(c *request) error {
	h := c.w.Header()
	h.Set("Access-Control-Allow-Methods", "GET, POST, PUT")
	h.Set("Access-Control-Allow-Headers", "Authorization, Content-Type")
	h.Set("Access-Control-Max-Age", "600") // seconds
	return nil
}

// origins returns the URLs of the members to which the page can fail over when its NameNode is gone. They use
// https wherever a key would leave the machine. The list is empty if the page was loaded under another name, such
// as a proxy's, because the members would refuse that origin.
func (d *Dashboard) origins(r *http.Request) []string {
	origins := d.host.Members()
	if !isMember(ownOrigin(r), origins) {
		return []string{}
	}
	for i, member := range origins {
		_, address, _ := strings.Cut(member, "://")
		keyLeavesMachine := d.host.Mode() == dfs.ModeSecured && !dfs.IsLoopback(member)
		if r.TLS != nil || keyLeavesMachine {
			origins[i] = "https://" + address
		} else {
			origins[i] = "http://" + address
		}
	}
	return origins
}

// securityPolicy returns the Content-Security-Policy of a static file. The page may run only its own scripts, may
// not turn strings into HTML, and may connect only to the members. Only members.html may be embedded: it is the
// frame through which the page calls members that have joined later; see api.js.
func securityPolicy(file string, members []string) string {
	ancestors := "'none'"
	if file == "members.html" {
		ancestors = "'self'"
	}
	sources := []string{"'self'"}
	for _, member := range members {
		if open, end := strings.Index(member, "["), strings.Index(member, "]"); 0 < open && open < end {
			member = member[:open] + "*" + member[end+1:] // a policy cannot name an IPv6 address
		}
		sources = append(sources, member)
	}
	return "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src " + strings.Join(sources, " ") +
		"; frame-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors " + ancestors + "; require-trusted-types-for 'script'; trusted-types 'none'"
}

// withoutHeaders returns a copy of a request that lacks some headers.
func withoutHeaders(r *http.Request, headers ...string) *http.Request {
	r = r.Clone(r.Context())
	for _, name := range headers {
		r.Header.Del(name)
	}
	return r
}

func (d *Dashboard) lacksKey(r *http.Request) bool {
	return d.host.Mode() == dfs.ModeSecured && r.Header.Get(protocol.HeaderAuthorization) == ""
}

// admit sets the key of a request whose origin has been checked. The host validates the key first, so that no
// client is made for a wrong key, and failures count against the sender's address.
func (d *Dashboard) admit(c *request) error {
	if d.lacksKey(c.r) {
		return dfs.Errorf(dfs.Unauthenticated, "this cluster is secured: log in with a key")
	}
	err := d.host.Admit(withoutHeaders(c.r, "Origin", "Sec-Fetch-Site"))
	if dfs.CodeOf(err) == dfs.NotLeader {
		return dfs.Errorf(dfs.Unavailable, "this NameNode is behind the others, and does not know the key yet; try again")
	}
	if err != nil {
		return err
	}
	authorization := c.r.Header.Get(protocol.HeaderAuthorization)
	if authorization == "" || !d.host.Mode().HasSecret() { // admitted, and there is no key to use
		return nil
	}
	_, text, _ := strings.Cut(authorization, " ")
	key, err := credential.ParseKey(text) // only keys: client.New would also accept the cluster's secret
	if err != nil {
		return dfs.Errorf(dfs.Unauthenticated, "the key cannot be used: %w", err)
	}
	c.key = key.Text()
	return nil
}

// connect gives a request the client for its key, from the cache or newly made.
func (d *Dashboard) connect(c *request) error {
	if d.ctx.Err() != nil {
		return dfs.Errorf(dfs.Unavailable, "this NameNode is stopping; use another one")
	}
	hash := sha256.Sum256([]byte(c.key))
	keyClient, known := d.clients.Get(hash)
	if !known {
		var err error
		keyClient, err = client.New(client.Config{
			NameNodes: d.host.Members(), Credential: c.key, Relayed: true, Parallelism: transferChunks, Timeout: retryTimeout,
			Network: network.FromContext(d.ctx), LocalDataNode: d.LocalDataNode, LocalReplicas: clientcore.NewHandle(d.LocalReplicas),
		})
		if err != nil {
			return err
		}
		if earlier, found, _ := d.clients.PeekOrAdd(hash, keyClient); found { // another request was faster
			keyClient.Close()
			keyClient = earlier
		}
	}
	c.client, c.admin = keyClient, admin.New(keyClient)
	return nil
}

// vouch passes on the viewer's address, and whether the viewer uses TLS, if the host can attest them. Access
// policies then evaluate the viewer's connection instead of the dashboard's.
func (d *Dashboard) vouch(c *request) error {
	host, ok := d.host.(interface {
		Vouch(*http.Request, dfs.KeyID) (string, error)
	})
	if !ok {
		return nil
	}
	key, _ := credential.ParseKey(c.key) // there may be none
	behalf, err := host.Vouch(c.r, cmp.Or(key.ID, dfs.Anonymous))
	c.ctx = dfs.OnBehalf(c.ctx, behalf)
	return err
}
