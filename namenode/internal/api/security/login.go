package security

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/federation"
)

// This file serves sign-in through OpenID Connect, with an authorization code from a browser or with a provider's
// token. Both ways end in logIn, which maps the verified claims to a key and issues a temporary credential.

// loginTries is how often a login is proposed, if concurrent logins keep taking the key name that it has chosen.
const loginTries = 3

func (s *Security) loginOptions(c *api.Request) (api.Reply, error) {
	reply := protocol.LoginOptions{DashboardURL: s.DashboardURL, Providers: []string{}}
	for _, p := range s.allProviders() {
		if p.ClientID != "" && c.Mode == dfs.ModeSecured {
			reply.Providers = append(reply.Providers, p.Name)
		}
	}
	return api.OK(reply), nil
}

// loginStep wraps a handler for callers who have no credentials yet. It counts failed logins, and gives the audit
// log the reason of a rejection.
func (s *Security) loginStep(serve api.Handler) api.Handler {
	return func(c *api.Request) (reply api.Reply, err error) {
		err = s.admitLogin(c)
		if err == nil {
			reply, err = serve(c)
		}
		if err != nil {
			c.Reason = dfs.MessageOf(err)
		}
		if code := dfs.CodeOf(err); code == dfs.Unauthenticated || code == dfs.TooLate {
			s.Guard.CountBadLogin()
		}
		return reply, err
	}
}

// admitLogin refuses a login in a cluster that is not secured, and a login without TLS unless the request is local.
// It then waits until the state is current.
func (s *Security) admitLogin(c *api.Request) error {
	switch {
	case c.Mode != dfs.ModeSecured:
		return dfs.Errorf(dfs.Conflict, "signing in needs a secured cluster; see docs/security.md")
	case c.TLS == nil && edge.CheckLocal(c.Request, s.Guard.Hosts) != nil:
		return dfs.Errorf(dfs.Invalid, "signing in needs TLS: use https://")
	}
	return s.State.ReadIndex(c.Context()) // a new leader may not have applied the latest provider or rule
}

// loginProvider returns the named provider, which must be one at which people sign in, and the redirect URI. It also
// validates ttlSeconds, so that a bad lifetime is refused before the provider is contacted.
func (s *Security) loginProvider(name, dashboardURL string, ttlSeconds int64) (*access.Provider, string, error) {
	p, err := s.provider(name)
	if err != nil || p.ClientID == "" {
		return nil, "", dfs.Errorf(dfs.NotFound, "there is no identity provider %.40q at which people sign in", name)
	}
	_, badTTL := chooseTTL(ttlSeconds, defaultLoginTTL, p.MaxTTL())
	base, badURL := dfs.ParseDashboardURL(dashboardURL)
	return p, base + protocol.CallbackPath, cmp.Or(badTTL, badURL)
}

// beginLogin returns the provider's URL at which a browser signs in.
func (s *Security) beginLogin(c *api.Request) (api.Reply, error) {
	var request protocol.AuthorizeRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	p, redirect, err := s.loginProvider(request.Provider, request.DashboardURL, request.TTLSeconds)
	badState := dfs.CheckClaimValue("the state", request.State)
	badNonce := dfs.CheckClaimValue("the nonce", request.Nonce)
	badChallenge := dfs.CheckClaimValue("the challenge", request.Challenge)
	if err := cmp.Or(err, badState, badNonce, badChallenge); err != nil {
		return api.Reply{}, err
	}
	url, err := s.providers.Of(p).AuthorizationURL(c.Context(), redirect, request.State, request.Nonce, request.Challenge)
	return api.OK(protocol.AuthorizeReply{URL: url}), err
}

// loginWithCode redeems the authorization code that the browser has brought back, and signs the user in.
func (s *Security) loginWithCode(c *api.Request) (api.Reply, error) {
	var request protocol.CodeRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	p, redirect, err := s.loginProvider(request.Provider, request.DashboardURL, request.TTLSeconds)
	badNonce := dfs.CheckClaimValue("the nonce", request.Nonce)
	badVerifier := dfs.CheckClaimValue("the verifier", request.Verifier)
	if err := cmp.Or(err, badNonce, badVerifier); err != nil {
		return api.Reply{}, err
	}
	c.Person.Issuer = p.Issuer
	if request.Issuer != "" && request.Issuer != p.Issuer { // a provider must not get another's code
		return api.Reply{}, dfs.Errorf(dfs.Unauthenticated, "the code is from the issuer %.200q, and not from that of provider %s", request.Issuer, p.Name)
	}
	secret, err := s.Guard.Keyring().OpenText(providerLabel(p.Name), p.ClientSecret)
	if err != nil {
		return api.Reply{}, dfs.Errorf(dfs.Conflict, "%w; an operator must repeat 'dfs admin oidc set %s'", err, p.Name)
	}
	verified, err := s.providers.Of(p).Redeem(c.Context(), federation.Code{
		Code: request.Code, Verifier: request.Verifier, Nonce: request.Nonce, RedirectURI: redirect, ClientSecret: secret,
		GroupsUnused: !namesGroups(p),
		HasKey: func(subject string) bool {
			_, old, _ := s.userFor(p, federation.Verified{Subject: subject}) // logIn calls it again, and reports errors
			return old != nil
		},
	})
	if err != nil {
		return api.Reply{}, err
	}
	const fullLogin = true
	return s.logIn(c, p, verified, protocol.Session{TTLSeconds: request.TTLSeconds}, fullLogin)
}

// loginWithToken verifies a provider's token, and issues a credential: a full one with Login, else one for S3 only.
func (s *Security) loginWithToken(c *api.Request) (api.Reply, error) {
	var request protocol.JWTRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if request.Login && request.Policy != "" {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "a session policy is for credentials that open S3 only")
	}
	// A caller that has credentials of its own and asks for S3 only is a gateway, which acts for its client.
	fromGateway := !request.Login && c.By.Key != dfs.Anonymous
	if fromGateway {
		err := s.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
			if v.Admin() {
				return nil
			}
			return dfs.Errorf(dfs.Forbidden, "a gateway with key %s serves no federated users; it needs the grant admin", v.Key())
		})
		if err != nil {
			return api.Reply{}, err
		}
	}
	p, err := federation.Choose(s.allProviders(), request.Token)
	if err != nil {
		return api.Reply{}, err
	}
	c.Person.Issuer = p.Issuer
	verified, err := s.providers.Of(p).Verify(c.Context(), request.Token)
	if err != nil {
		return api.Reply{}, err
	}
	return s.logIn(c, p, verified, request.Session, request.Login)
}

// namesGroups tells whether any rule of a provider matches by group.
func namesGroups(p *access.Provider) bool {
	return slices.ContainsFunc(p.Rules, func(rule access.Rule) bool { return rule.Group != "" })
}

// userFor returns the user's key as it would be after a login with these claims, and the key as it is now. old is
// nil for a new user.
func (s *Security) userFor(p *access.Provider, claims federation.Verified) (next access.Key, old *access.Key, err error) {
	s.State.Read(func(state *fsm.State) {
		next, err = state.UserFor(p, claims.Claims)
		old = state.Key(next.ID)
	})
	// UserFor forbids a user who is not disabled only if the groups are unknown. The caveat explains why they are.
	refusedForGroups := dfs.CodeOf(err) == dfs.Forbidden && !next.Disabled
	if refusedForGroups && claims.Caveat != "" {
		err = dfs.Errorf(dfs.Forbidden, "%s", claims.Caveat)
	}
	return next, old, err
}

// noRule returns the error for claims that give no grants, with the most specific explanation.
func (s *Security) noRule(p *access.Provider, claims federation.Verified) error {
	switch {
	case claims.Caveat != "":
		return dfs.Errorf(dfs.Forbidden, "no rule of provider %s matches subject %.100q: %s", p.Name, claims.Subject, claims.Caveat)
	case claims.GroupsUnknown:
		return dfs.Errorf(dfs.Forbidden, "no rule of provider %s matches subject %.100q, and the token has no claim %q; if the provider tells groups only through UserInfo, sign in with 'dfs login --oidc'",
			p.Name, claims.Subject, p.GroupsClaim)
	case claims.GroupsOmitted && namesGroups(p):
		return dfs.Errorf(dfs.Forbidden, "no rule of provider %s matches subject %.100q, and the provider has sent no claim %q: the user is in no group, or --scope or --groups-claim is wrong",
			p.Name, claims.Subject, p.GroupsClaim)
	}
	_, old, err := s.userFor(p, claims)
	staleToken := old != nil && !claims.Live && claims.Issued < old.GroupsAt
	if err == nil && staleToken {
		return dfs.Errorf(dfs.Forbidden, "the token is older than the last login of %s, whose groups no rule of provider %s matches; get a new token", old.ID, p.Name)
	}
	return dfs.Errorf(dfs.Forbidden, "no rule of provider %s matches subject %.100q or its groups %.60q; an operator adds one with 'dfs admin oidc grant %[1]s'",
		p.Name, claims.Subject, claims.Groups[:min(len(claims.Groups), 8)])
}

// logIn issues a temporary credential for verified claims. Unless fullLogin is set, the credential opens S3 only.
func (s *Security) logIn(c *api.Request, p *access.Provider, claims federation.Verified, session protocol.Session, fullLogin bool) (api.Reply, error) {
	c.Person.Sub = claims.Subject
	defaultTTL := defaultS3TTL
	if fullLogin {
		defaultTTL = defaultLoginTTL
	}
	wanted, err := s.newTemporary(session, defaultTTL, p.MaxTTL())
	if err != nil {
		return api.Reply{}, err
	}
	command := &fsm.LogIn{Provider: p.Name, Generation: p.Generation, Claims: claims.Claims, Credential: wanted, Login: fullLogin}
	command.Claims.Groups = p.NamedGroups(claims.Groups)
	var made fsm.Result
	for range loginTries {
		made, err = s.proposeLogin(c, p, claims, command)
		if dfs.CodeOf(err) != dfs.Conflict {
			break
		}
	}
	if err != nil {
		return api.Reply{}, err
	}
	if made.ID == 0 { // the claims give no grants
		return api.Reply{}, s.noRule(p, claims)
	}
	c.Reason = claims.Caveat // why the credential may have fewer rights than its holder expects
	reply, err := s.issued(c, made)
	reply.Audience = p.TokenAudience()
	return api.Created(reply), err
}

// proposeLogin fills in the user's key from the state, and proposes the command. A result with ID 0 means that the
// claims give no grants. Such a login is proposed only if it updates the groups of an existing user; otherwise it
// would change nothing, and is kept out of the log.
func (s *Security) proposeLogin(c *api.Request, p *access.Provider, claims federation.Verified, command *fsm.LogIn) (fsm.Result, error) {
	key, old, err := s.userFor(p, claims)
	hasGrants := len(key.Grants) > 0
	if old != nil || hasGrants { // the key exists, or is about to be created
		c.Subject = string(key.ID)
	}
	if err != nil {
		return fsm.Result{}, err
	}
	if !hasGrants && !changesGroups(old, &key) {
		return fsm.Result{}, nil
	}
	k := s.Guard.Keyring()
	_, usable := k.Secret(key.Secret.By)
	command.Key = key.ID
	command.Lost = !usable // a new key counts as lost; the command uses Secret only for a lost key
	if command.Secret, err = k.Seal(key.ID, credential.NewKeySecret()); err != nil {
		return fsm.Result{}, err
	}
	return s.State.Propose(c.Context(), command, fsm.RequestInfo{}) // a retry issues another credential, which does no harm
}

// changesGroups tells whether a login changes the groups of an existing user, or the time at which they were stated.
// old is nil for a new user.
func changesGroups(old, next *access.Key) bool {
	if old == nil {
		return false
	}
	return old.GroupsAt != next.GroupsAt || !slices.Equal(old.User.Groups, next.User.Groups)
}
