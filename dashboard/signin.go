package dashboard

import (
	"errors"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file is the dashboard's part of an OpenID Connect sign-in, with the authorization code flow and PKCE. The page
// first calls authorize and goes to the provider. It comes back with a code, and calls redeem for a credential.

const maxSignInBody = 16 << 10

// signInHost is a Host at which people can sign in with a provider.
type signInHost interface {
	// DashboardURL is where providers send browsers back to; "" turns sign-in off.
	DashboardURL() string
	// Fingerprint names the CA of the cluster.
	Fingerprint() dfs.Fingerprint
}

// signInURL returns the URL of the page at which people sign in, or "" if sign-in is off.
func (d *Dashboard) signInURL() string {
	host, ok := d.host.(signInHost)
	if !ok || d.host.Mode() != dfs.ModeSecured {
		return ""
	}
	return host.DashboardURL()
}

// admitSignIn replaces admit for the steps of a sign-in, which are made without a key.
func (d *Dashboard) admitSignIn(c *request) error {
	if d.signInURL() == "" {
		return dfs.Errorf(dfs.Conflict, "nobody can sign in with a provider here: that needs a secured cluster, and servers with --dashboard-url")
	}
	if c.r.TLS == nil && d.host.CheckLocal(withoutHeaders(c.r, "Origin", "Sec-Fetch-Site")) != nil {
		return dfs.Errorf(dfs.Forbidden, "a credential is not sent in the clear; sign in at %s", d.signInURL())
	}
	// A client whose credential is a fingerprint has no rights, but verifies the cluster's certificate. So it sends
	// the sign-in code only to this cluster.
	c.key = string(d.host.(signInHost).Fingerprint())
	return nil
}

// signInStep is what the page sends before it goes to a provider, or when it is back. The leader checks it.
type signInStep struct {
	Provider   string `json:"provider"`
	Nonce      string `json:"nonce"`
	TTLSeconds int64  `json:"ttl_seconds"` // of the credential; 0 for the default

	State     string `json:"state"`     // for authorize, as is Challenge
	Challenge string `json:"challenge"` // of PKCE

	Code     string `json:"code"` // for redeem, as are Issuer and Verifier
	Issuer   string `json:"issuer"`
	Verifier string `json:"verifier"` // of PKCE
}

// signInStep reads the step from the body. It is not sent in the query, because proxies log queries.
func (c *request) signInStep() (step signInStep, err error) {
	body, err := c.body(maxSignInBody)
	if err == nil {
		const strict = true // refuse unknown fields
		err = protocol.Decode(body, strict, &step)
	}
	return step, err
}

func listProviders(c *request) (any, error) { return c.admin.LoginOptions(c.ctx) }

// authorize returns the URL at the provider that the page goes to. The dashboard keeps no state for it.
func (d *Dashboard) authorize(c *request) (any, error) {
	step, err := c.signInStep()
	if err != nil {
		return nil, err
	}
	url, err := clientcore.Of(c.client).BeginSignIn(c.ctx, protocol.AuthorizeRequest{
		Provider: step.Provider, DashboardURL: d.signInURL(), Nonce: step.Nonce, TTLSeconds: step.TTLSeconds,
		State: step.State, Challenge: step.Challenge,
	})
	return map[string]string{"url": url}, err
}

// redeem turns the code that the browser has brought back into a credential.
func (d *Dashboard) redeem(c *request) (any, error) {
	step, err := c.signInStep()
	if err != nil {
		return nil, err
	}
	issued, err := clientcore.Of(c.client).RedeemSignIn(c.ctx, protocol.CodeRequest{
		Provider: step.Provider, DashboardURL: d.signInURL(), Nonce: step.Nonce, TTLSeconds: step.TTLSeconds,
		Code: step.Code, Issuer: step.Issuer, Verifier: step.Verifier,
	})
	return map[string]any{"credential": issued.Text, "user": issued.Key, "expires": issued.Expires}, err
}

// logOut ends the viewer's temporary credential, and refuses a permanent key. It uses the dashboard's context, so
// that closing the tab does not cancel the call.
func (d *Dashboard) logOut(c *request) (any, error) {
	own, err := credential.ParseKey(c.key)
	if err != nil || !dfs.IsTemporaryID(string(own.ID)) {
		return nil, dfs.Errorf(dfs.Invalid, "only a temporary credential can be ended, and this is none")
	}
	return c.admin.EndTemporaryCredential(d.ctx, string(own.ID))
}

// listTemporary returns a page of the temporary credentials that the viewer may end, or of those of one "key".
func listTemporary(c *request) (any, error) {
	all, err := c.admin.TemporaryCredentials(c.ctx, c.query.Get("key"))
	if err != nil && !errors.Is(err, client.ErrConflict) { // a cluster that is not secured has none
		return nil, err
	}
	return pageOf(all, c.query.Get("after"), func(row admin.TemporaryCredential) string { return row.ID })
}

func endTemporary(c *request) (any, error) {
	return c.admin.EndTemporaryCredential(c.ctx, c.query.Get("id"))
}
