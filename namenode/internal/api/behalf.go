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
	if err != nil {
		return err
	}
	if len(behalf.Context) > iam.MaxContext {
		return dfs.Errorf(dfs.TooLarge, "the context of a request has at most %d bytes", iam.MaxContext)
	}
	isSealed := iam.Context(behalf.Context).Get(sealer) != ""
	namesCaller := behalf.Key == caller.By.Key || string(behalf.Key) == caller.By.Credential
	namesOnlyOwnKey := behalf.Key != dfs.Anonymous && behalf == protocol.Behalf{Key: caller.By.Key}
	readsOrWrites := route.Permission == protocol.Read || route.Permission == protocol.Write
	switch {
	case isSealed && namesCaller: // the dashboard calls with its viewer's own key, and passes on what Vouch has sealed
		g.unseal(behalf, caller)
		return nil
	case namesOnlyOwnKey: // the gateway has authenticated with its user's own key
		caller.By.Gateway = access.FileGateway
		caller.Delegated = true
		caller.Gateway = caller.By.Key
		return nil
	case !readsOrWrites && *route != protocol.Whoami:
		return dfs.Errorf(dfs.Forbidden, "%s %s cannot be called on behalf of another key", route.Method, route.Pattern)
	}
	// The key may be newer than this state: its Generation is a log index. Then only a confirmed leader may refuse it.
	behind := false
	at := g.timeOfRequest(route)
	tryActFor := func(s *fsm.State) {
		behind = s.AppliedIndex() < behalf.Generation
		if !behind {
			err = actFor(s, behalf, caller, at)
		}
	}
	g.Machine.Read(tryActFor)
	if !behind {
		return err
	}
	if err := g.confirmLeadership(r.Context()); err != nil {
		return err
	}
	g.Machine.Read(tryActFor)
	if behind {
		return access.Unknown(behalf.Key)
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
	allowed := behalf.Key == dfs.Anonymous || caller.By.Covers(behalf.Key, behalf.Credential) || gateway.Manages(key)
	if !allowed {
		return access.Unknown(behalf.Key)
	}
	by := access.Caller{Key: behalf.Key, Generation: behalf.Generation, Credential: behalf.Credential}
	if by.Key == dfs.Anonymous {
		by = access.Caller{Key: dfs.Anonymous}
	}
	if _, err := viewOf(s, &Caller{By: by}, at); err != nil { // the user's key or credential is no longer valid
		return err
	}
	facts := iam.Context(behalf.Context)
	by.Gateway = access.FileGateway
	if facts.Get(iam.Operation) != "" || facts.Get(iam.Truncated) != "" { // only the S3 gateway states these facts
		by.Gateway = access.S3Gateway
	}
	// Keep the facts that the gateway states about its user's request, such as the address, as far as they are trusted
	// and needed.
	switch {
	case !gateway.Admin(): // keep none: any caller with dfs.RightOwn can make a key and act as its gateway
	case s.NeedsContext(): // a policy, an ACL or a notification rule may read them
		by.Context = iam.Context(strings.Clone(behalf.Context))
	case by.Gateway == access.S3Gateway: // event listeners, which the state does not know of, may read a few
		by.Context = facts.Brief()
	}
	*caller = Caller{By: by, Delegated: true, Gateway: caller.By.Key, Mode: caller.Mode, AccessTokens: caller.AccessTokens}
	if key != nil && !key.Root.IsRoot() {
		caller.Root = key.Root
	}
	return nil
}

// contextOf returns the facts about a request's connection that policies can test: its address, and whether it has
// TLS. It returns none for a relayed request, whose connection is not the user's.
func contextOf(r *http.Request) iam.Context {
	if r.Header[protocol.HeaderRelayed] != nil {
		return ""
	}
	return iam.Connection(r.RemoteAddr, r.TLS != nil)
}

// The two entries that Vouch puts into the context of a protocol.Behalf.
const (
	sealedFacts = "sealed" // the encrypted facts about the viewer's connection
	sealer      = "sealer" // the fingerprint of the secret that has encrypted them
)

func contextLabel(key dfs.KeyID) string { return "context of " + string(key) }

// Vouch returns the value of protocol.HeaderOnBehalf for the requests that the dashboard makes with its viewer's key.
// The value carries the sealed facts about the viewer's connection r, which any NameNode can open. It must not reach
// the viewer, who could replay it from elsewhere. It is "" if no policy needs the facts, or the cluster is not secured.
func (g *Guard) Vouch(r *http.Request, key dfs.KeyID) (string, error) {
	behalf := protocol.Behalf{Key: key}
	needed := false
	g.Machine.Read(func(s *fsm.State) { needed = s.NeedsContext() })
	if !needed || g.TLSIdentity().Mode != dfs.ModeSecured {
		return "", nil
	}
	sealed, err := g.Keyring().SealText(contextLabel(key), string(contextOf(r)))
	vouched := iam.Context("").With(sealedFacts, sealed.Text).With(sealer, string(sealed.By))
	behalf.Context = string(vouched)
	return behalf.String(), err
}

// unseal gives a caller the facts that Vouch has sealed, and marks it as delegated. If the facts cannot be opened, the
// caller has none.
func (g *Guard) unseal(behalf protocol.Behalf, caller *Caller) {
	vouched := iam.Context(behalf.Context)
	sealed := access.Sealed{Text: vouched.Get(sealedFacts), By: dfs.Fingerprint(vouched.Get(sealer))}
	facts, _ := g.Keyring().OpenText(contextLabel(behalf.Key), sealed)
	caller.By.Context = iam.Context(facts)
	caller.Delegated = true
	caller.Gateway = caller.By.Key
}
