package api

import (
	"net/http"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// delegate handles the header HeaderOnBehalf: it replaces the caller, an authenticated gateway, by the user that the
// gateway acts for. A gateway may act for its own key, for the keys that it may change, and for callers without a
// key. This is unrelated to the delegations of mounts.
func (g *Guard) delegate(r *http.Request, route *protocol.Route, caller *Caller) error {
	behalf, err := protocol.ParseBehalf(r.Header.Get(protocol.HeaderOnBehalf))
	switch {
	case err != nil:
		return err
	case len(behalf.Context) > iam.MaxContext:
		return dfs.Errorf(dfs.TooLarge, "the context of a request has at most %d bytes", iam.MaxContext)
	case iam.Context(behalf.Context).Get(sealer) != "" && (behalf.Key == caller.By.Key || string(behalf.Key) == caller.By.Credential):
		// The dashboard calls with its viewer's own key, and passes on what Vouch has sealed.
		g.unseal(behalf, caller)
		return nil
	case behalf.Key != dfs.Anonymous && behalf == protocol.Behalf{Key: caller.By.Key}: // the gateway has shown its user's own key
		caller.By.Gateway = access.FileGateway
		caller.Delegated = true
		caller.Gateway = caller.By.Key
		return nil
	case route.Permission != protocol.Read && route.Permission != protocol.Write && *route != protocol.Whoami:
		return dfs.Errorf(dfs.Forbidden, "%s %s cannot be called on behalf of another key", route.Method, route.Pattern)
	}
	// The key may be newer than this state: its Generation is a log index. Then only a confirmed leader may refuse it.
	behind := false
	at := g.timeOfRequest(route)
	look := func(s *fsm.State) {
		if behind = s.AppliedIndex() < behalf.Generation; !behind {
			err = actFor(s, behalf, caller, at)
		}
	}
	if g.Machine.Read(look); behind {
		if err := g.confirmLeadership(r.Context()); err != nil {
			return err
		}
		if g.Machine.Read(look); behind {
			return access.Unknown(behalf.Key)
		}
	}
	return err
}

// actFor checks that the gateway in caller may act for the user that behalf names, and then makes caller that user.
func actFor(s *fsm.State, behalf protocol.Behalf, caller *Caller, at requestTime) error {
	gateway, err := viewOf(s, caller, at)
	if err != nil {
		return err
	}
	// A key that the gateway may not act for is reported as unknown.
	key := s.Key(behalf.Key)
	if behalf.Key != dfs.Anonymous && !caller.By.Covers(behalf.Key, behalf.Credential) && !gateway.Manages(key) {
		return access.Unknown(behalf.Key)
	}
	by := access.Caller{Key: behalf.Key, Generation: behalf.Generation, Credential: behalf.Credential}
	if by.Key == dfs.Anonymous {
		by = access.Caller{Key: dfs.Anonymous}
	}
	if _, err := viewOf(s, &Caller{By: by}, at); err != nil {
		return err
	}
	facts := iam.Context(behalf.Context)
	by.Gateway = access.FileGateway
	if facts.Get(iam.Operation) != "" || facts.Get(iam.Truncated) != "" {
		by.Gateway = access.S3Gateway
	}
	// Keep the facts that the gateway states about its user's request, such as the address, as far as they are trusted
	// and needed.
	switch {
	case !gateway.Admin(): // untrusted: with the right own, anybody can make a key and be its gateway
	case s.NeedsContext(): // a policy, an ACL or a notification rule may read them
		by.Context = iam.Context(strings.Clone(behalf.Context))
	case by.Gateway == access.S3Gateway: // event listeners may, and the state does not know of them
		by.Context = facts.Brief()
	}
	*caller = Caller{By: by, Delegated: true, Gateway: caller.By.Key, Mode: caller.Mode, AccessTokens: caller.AccessTokens}
	if key != nil && !key.Root.IsRoot() {
		caller.Root = key.Root
	}
	return nil
}

// contextOf returns what the connection of a request tells of its user.
func contextOf(r *http.Request) iam.Context {
	if r.Header[protocol.HeaderRelayed] != nil {
		return ""
	}
	return iam.Connection(r.RemoteAddr, r.TLS != nil)
}

// The names in the context of a protocol.Behalf from Vouch.
const sealedFacts, sealer = "sealed", "sealer"

func contextLabel(key dfs.KeyID) string { return "context of " + string(key) }

// Vouch returns a protocol.Behalf with which the dashboard, using the key of its viewer, tells any NameNode
// of the viewer's connection; "" if nothing would ask. It is sealed, and must not reach the viewer.
func (g *Guard) Vouch(r *http.Request, key dfs.KeyID) (string, error) {
	behalf := protocol.Behalf{Key: key}
	needed := false
	g.Machine.Read(func(s *fsm.State) { needed = s.NeedsContext() })
	if !needed || g.TLSIdentity().Mode != dfs.ModeSecured {
		return "", nil
	}
	sealed, err := g.Keyring().SealText(contextLabel(key), string(contextOf(r)))
	behalf.Context = string(iam.Context("").With(sealedFacts, sealed.Text).With(sealer, string(sealed.By)))
	return behalf.String(), err
}

// unseal gives a caller the facts that Vouch has sealed. Those that cannot be opened are unknown.
func (g *Guard) unseal(behalf protocol.Behalf, caller *Caller) {
	vouched := iam.Context(behalf.Context)
	facts, _ := g.Keyring().OpenText(contextLabel(behalf.Key), access.Sealed{Text: vouched.Get(sealedFacts), By: dfs.Fingerprint(vouched.Get(sealer))})
	caller.By.Context = iam.Context(facts)
	caller.Delegated = true
	caller.Gateway = caller.By.Key
}
