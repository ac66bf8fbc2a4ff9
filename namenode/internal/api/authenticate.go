package api

import (
	"cmp"
	"context"
	"crypto/subtle"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// Why a caller is refused, in metrics.
const (
	notLocal       = "not_local"
	noTLS          = "no_tls"
	noCredentials  = "no_credentials"
	badKey         = "bad_key"
	badCertificate = "bad_certificate"
	badJoin        = "bad_join_string"
	badLogin       = "bad_login"
	noPermission   = "no_permission"
	tooOften       = "too_often"
)

// Admit finds out who sends a request, from its headers and its TLS connection, and rejects those who lack the
// permission of the route. Even with an error it returns what it knows of the caller.
func (g *Guard) Admit(r *http.Request, route *protocol.Route) (Caller, error) {
	k := g.Keyring() // one consistent view of the secrets for the whole request
	caller := Caller{Mode: k.TLSIdentity.Mode, AccessTokens: k.Mint}
	reason, err := g.identify(k, r, route, &caller)
	if code := dfs.CodeOf(err); code != dfs.Unauthenticated && code != dfs.Forbidden {
		return caller, err
	}
	if *route == protocol.Announce { // there, forbidden tells a NameNode that it was removed
		err = dfs.Errorf(dfs.Unauthenticated, "%w", err)
	}
	return caller, g.refuse(r, reason, err)
}

// RefuseJoin counts a DataNode without a valid join string, and returns what to tell it.
func (g *Guard) RefuseJoin(r *http.Request) error {
	return g.refuse(r, badJoin, dfs.Errorf(dfs.Unauthenticated, "the DataNode token is of another cluster, or of a secret that was dropped; make a new one on a NameNode with 'dfs secret join'"))
}

// RefuseToken counts a server without a valid token, and returns what to tell it.
func (g *Guard) RefuseToken(r *http.Request, why string) error {
	return g.refuse(r, badJoin, dfs.Errorf(dfs.Unauthenticated, "%s; make a new one on a server with 'dfs admin token'", why))
}

// CountBadLogin counts a token or a code that proved nobody. Its address is not slowed down: that is
// usually one of a gateway or a dashboard.
func (g *Guard) CountBadLogin() { g.failures.WithLabelValues(badLogin).Inc() }

// refuse counts a rejection. An address that shows wrong credentials too often is told to
// wait; right ones from there are served all the same, so nobody can be locked out.
func (g *Guard) refuse(r *http.Request, reason string, err error) error {
	if (reason == badKey || reason == badCertificate || reason == badJoin) && !g.callers.at(r.RemoteAddr).failures.Allow() {
		err = dfs.Errorf(dfs.OverLimit, "this address fails more than %d times a second: %w", failuresPerSecond, err)
		if reason == badKey {
			err = dfs.Because(dfs.BadKey, err)
		}
		reason = tooOften
	}
	g.failures.WithLabelValues(reason).Inc()
	return err
}

// identify authenticates and authorizes a request, and fills in caller. With an error, reason is its label in the
// metrics.
func (g *Guard) identify(k *Keyring, r *http.Request, route *protocol.Route, caller *Caller) (reason string, err error) {
	switch {
	case caller.Mode == dfs.ModeOpen && route.Is(protocol.Private): // no secret: private routes are still restricted
		return notLocal, edge.CheckPrivate(r, g.Hosts)
	case caller.Mode == dfs.ModeOpen:
		return "", nil
	case caller.Mode == dfs.ModeLocal: // no secret: only this machine is served
		return notLocal, edge.CheckLocal(r, g.Hosts)
	case *route == protocol.Unknown:
		return "", nil // anybody may learn that there is no such route
	}
	// From here on the NameNode has a secret. Plain HTTP from another machine may carry no key, and in a secured
	// cluster reaches only public routes.
	caller.By.Key = dfs.Anonymous
	hasKey := r.Header[protocol.HeaderAuthorization] != nil
	if r.TLS == nil && (hasKey || caller.Mode == dfs.ModeSecured && route.Permission != protocol.Public) && edge.CheckLocal(r, g.Hosts) != nil {
		return noTLS, dfs.Errorf(dfs.Unauthenticated, "this NameNode serves plain HTTP only on its own machine: use https://, and log in with 'dfs login'")
	}
	switch {
	case hasKey:
		if err := g.byKey(k, r, caller); err != nil {
			return badKey, err
		}
	case r.TLS != nil && len(r.TLS.PeerCertificates) > 0:
		if who, _ := credential.Claimed(r.TLS.PeerCertificates); who.Role == dfs.RoleDataNode && route.Permission == protocol.Joining {
			return "", nil // a DataNode that joins proves itself by its join string
		}
		// While the cluster is being secured, a DataNode that cannot enrol yet goes on.
		if err := g.byCertificate(k, r, route, caller); err != nil && caller.Mode == dfs.ModeSecured {
			return badCertificate, err
		}
	}
	// A gateway acts for a user: see behalf.go.
	if r.Header[protocol.HeaderOnBehalf] != nil {
		if err := g.delegate(r, route, caller); err != nil {
			return noPermission, err // not badKey: the users of a gateway share its address
		}
	}
	if *route == protocol.EndTemporary && g.isDisabledUser(caller.By) {
		return "", nil // may log out; the state machine refuses to end any other credential
	}
	return g.authorize(r, route, caller)
}

// isDisabledUser tells whether a caller has shown the login of a user who is disabled.
func (g *Guard) isDisabledUser(by access.Caller) (disabled bool) {
	g.Machine.Read(func(s *fsm.State) {
		t := s.Temporary(by.Credential)
		disabled = t != nil && t.Login && t.Key == by.Key && t.Generation == by.Generation && s.Key(t.Key).Disabled
	})
	return disabled
}

// authorize checks that a caller has the permission of a route. In ModeMixed, while a cluster is being secured, a
// caller without credentials is still served, and its address is noted for Unchecked. With an error, reason is its
// label in the metrics.
func (g *Guard) authorize(r *http.Request, route *protocol.Route, caller *Caller) (reason string, err error) {
	// These need no check: a public route, and metrics or profiles for the operator, whose By is zero.
	free := route.Permission == protocol.Public || (*route == protocol.Metrics || *route == protocol.Profile) && caller.By == (access.Caller{})
	if caller.Mode == dfs.ModeMixed && caller.IsStranger() {
		if route.Is(protocol.Private) {
			return notLocal, edge.CheckPrivate(r, g.Hosts)
		}
		if caller.By = (access.Caller{}); !free {
			g.callers.at(r.RemoteAddr).unchecked.Store(time.Now().Unix())
		}
		return "", nil
	}
	if free {
		return "", nil // without a look at the state, which may be what stands still
	}
	permitted := false
	at := g.timeOfRequest(route)
	g.Machine.Read(func(s *fsm.State) {
		if s.NeedsContext() && caller.By.Key != "" && !caller.Delegated {
			caller.By.Context = contextOf(r)
		}
		if s.NeedsContext() && caller.By.Key != "" {
			caller.By.Context = caller.By.Context.At(at.now)
		}
		var view fsm.View
		if view, err = viewOf(s, caller, at); err == nil {
			permitted = permits(route.Permission, caller, view)
		}
	})
	switch {
	case err != nil:
		return badKey, err
	case permitted:
		return "", nil
	case route.Rule != protocol.AnyNode && (caller.By.Generation > 0 || route.Permission == protocol.Read) && g.Behind():
		return "", NotLeader() // this state is behind, and the leader may know of a grant
	case caller.IsStranger():
		return noCredentials, dfs.Errorf(dfs.Unauthenticated, "this cluster is secured: log in with 'dfs login', source a server's env file ('. /var/lib/dfs/env'), set DFS_KEY_FILE or DFS_SECRET_FILE, or give a daemon -secret-file")
	}
	who := cmp.Or(caller.Peer.String(), "key "+string(caller.By.Key))
	return noPermission, dfs.Errorf(dfs.Forbidden, "%s may not do this: %s %s needs the permission %q", who, route.Method, route.Pattern, route.Permission)
}

// permits says who has which permission. One that is not listed here nobody has.
func permits(needed protocol.Permission, caller *Caller, rights fsm.View) bool {
	role, user := caller.Peer.Role, caller.By.Key != dfs.Anonymous
	switch needed {
	case protocol.Known:
		return !caller.IsStranger() || rights.Anywhere(dfs.RightRead)
	case protocol.Read:
		return user || rights.Anywhere(dfs.RightRead)
	case protocol.Write:
		return user
	case protocol.Own:
		return rights.Anywhere(dfs.RightOwn)
	case protocol.Monitor:
		return rights.May(dfs.RightMetrics, dfs.Root)
	case protocol.Node:
		return role == dfs.RoleDataNode || rights.May(dfs.RightMetrics, dfs.Root)
	case protocol.DataNode:
		return role == dfs.RoleDataNode
	case protocol.NameNode:
		return role == dfs.RoleNameNode
	case protocol.Admin:
		return rights.Admin()
	}
	return false
}

// proof is the cached result of checking credentials. A connection keeps its last one, because checking signatures or
// unsealing a key takes longer than most requests do. Whether the key is still valid is checked against the state for
// each request.
type proof struct {
	tlsIdentity   *credential.TLSIdentity // that has checked
	authorization []byte                  // of a key
	by            access.Caller
	root          dfs.Path
	peer          credential.Identity // of a certificate
}

// proofKey is the key of an *atomic.Pointer[proof] in the context of a connection.
type proofKey struct{}

// Connected is for http.Server.ConnContext.
func (g *Guard) Connected(ctx context.Context) context.Context {
	return context.WithValue(ctx, proofKey{}, new(atomic.Pointer[proof]))
}

// prove fills in the caller from the proof of the connection, or has check make a new one.
func prove(k *Keyring, r *http.Request, caller *Caller, authorization string, check func(*proof) error) error {
	last := r.Context().Value(proofKey{}).(*atomic.Pointer[proof])
	p := last.Load()
	if p == nil || p.tlsIdentity != k.TLSIdentity || subtle.ConstantTimeCompare(p.authorization, []byte(authorization)) != 1 {
		p = &proof{tlsIdentity: k.TLSIdentity, authorization: []byte(authorization)}
		if err := check(p); err != nil {
			return err
		}
		last.Store(p)
	}
	caller.By, caller.Root, caller.Peer = p.by, p.root, p.peer
	return nil
}

// byCertificate authenticates a client certificate: a DataNode's by the key that it has enrolled in the state, and
// all others by their CA.
func (g *Guard) byCertificate(k *Keyring, r *http.Request, route *protocol.Route, caller *Caller) error {
	chain := r.TLS.PeerCertificates
	err := prove(k, r, caller, "", func(p *proof) (err error) {
		if p.peer, _ = credential.Claimed(chain); p.peer.Role == dfs.RoleDataNode {
			p.by.Key = dfs.Anonymous
			return nil
		}
		p.peer, err = k.TLSIdentity.Verify(chain, credential.Identity{})
		return err
	})
	if err != nil || caller.Peer.Role != dfs.RoleDataNode {
		return err
	}
	who, key := credential.Claimed(chain)
	if k.Enrolled(who.ID, key) {
		return nil
	}
	// A NameNode that waits to join has no state, and DataNodes are asked whether they reach it.
	if _, known := k.Policy.Node(who.ID); !known && *route == protocol.Identity {
		if _, err := k.TLSIdentity.Verify(chain, who); err == nil {
			return nil
		}
	}
	// This NameNode may only be behind.
	if err = g.confirmLeadership(r.Context()); err == nil && g.Keyring().Enrolled(who.ID, key) {
		return nil
	}
	caller.Peer = credential.Identity{}
	return cmp.Or(err, dfs.Errorf(dfs.Unauthenticated, "the cluster does not know this key of DataNode %s: it was locked out, or has not enrolled", who.ID))
}

// byKey is the one place where the key of a user is checked.
func (g *Guard) byKey(k *Keyring, r *http.Request, caller *Caller) error {
	authorization := r.Header.Get(protocol.HeaderAuthorization)
	scheme, text, _ := strings.Cut(authorization, " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return dfs.Errorf(dfs.Unauthenticated, "the header Authorization needs the word Bearer, and a key behind it")
	}
	return prove(k, r, caller, authorization, func(p *proof) error {
		shown, err := credential.ParseKey(text)
		if err != nil {
			return dfs.Errorf(dfs.Unauthenticated, "the key cannot be used: %w", err)
		}
		caller.By.Key = shown.ID // for the audit log, should it be refused
		known, login, err := g.findKey(r.Context(), shown)
		if err != nil {
			return err
		}
		now := g.Keyring() // k may lack the secret that has encrypted this key
		if _, has := now.Secret(known.Secret.By); !has {
			if err := g.confirmLeadership(r.Context()); err != nil {
				return err // the leader may have sealed it anew
			}
		}
		right, err := now.Open(known) // the genuine key, to compare the shown one with
		p.by = access.Caller{Key: known.ID, Generation: known.Generation}
		if login != nil {
			right = right.Temporary(login.ID, login.Generation)
			p.by = login.Caller()
		}
		if err != nil || !right.Secret.Equal(shown.Secret) {
			return cmp.Or(err, access.Unknown(shown.ID))
		}
		if !known.Root.IsRoot() {
			p.root = known.Root
		}
		return nil
	})
}

// findKey looks a key up, or a login with its key. One that is newer than this NameNode's state is
// left to the leader.
func (g *Guard) findKey(ctx context.Context, shown credential.Key) (known *access.Key, login *access.Temporary, err error) {
	behind := false
	look := func(s *fsm.State) {
		known, login = s.Key(shown.ID), nil
		if t := s.Temporary(string(shown.ID)); t != nil && t.Login {
			known, login = s.Key(t.Key), t
		}
		behind = s.AppliedIndex() < shown.Generation // a key's Generation is a log index
	}
	if g.Machine.Read(look); behind {
		if err := g.confirmLeadership(ctx); err != nil {
			return nil, nil, err
		}
		g.Machine.Read(look)
	}
	if known == nil && dfs.IsTemporaryID(string(shown.ID)) {
		return nil, nil, access.Ended(string(shown.ID))
	}
	if known == nil || known.User != nil && login == nil { // a user's secret only serves to derive others
		return nil, nil, access.Unknown(shown.ID)
	}
	return known, login, nil
}
