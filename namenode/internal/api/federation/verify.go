package federation

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	jose "github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// clockSkew is how far the clock of a provider may be ahead.
const clockSkew = time.Minute

// The values of the argument patient. It says what to do when an unknown signature calls for fetching the keys again,
// but the rate limit does not allow that yet.
const (
	waitForRefetch = true  // wait until the limit allows it
	failFast       = false // go on with the known keys
)

// algorithms are asymmetric only: with a symmetric one, whoever can verify can also sign.
var algorithms = []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.EdDSA}

// Verified is what a valid token says.
type Verified struct {
	access.Claims
	Raw json.RawMessage // all claims
	// Caveat says why the claim for groups does not count, unless it is simply missing.
	Caveat string
	// GroupsOmitted says that the provider was asked, and has sent no claim for groups. The user then has none.
	GroupsOmitted bool
}

func invalid(format string, args ...any) error {
	return dfs.Errorf(dfs.Unauthenticated, "the token is not valid: "+format, args...)
}

// peek reads the registered claims of a token without verifying it.
func peek(token string) (claims jwt.Claims, _ error) {
	if len(token) > dfs.MaxJWT {
		return claims, dfs.Errorf(dfs.TooLarge, "a token has at most %d bytes, not %d", dfs.MaxJWT, len(token))
	}
	var allowed []jose.SignatureAlgorithm
	for _, name := range algorithms {
		allowed = append(allowed, jose.SignatureAlgorithm(name))
	}
	parsed, err := jwt.ParseSigned(token, allowed)
	var unexpected *jose.ErrUnexpectedSignatureAlgorithm
	switch {
	case errors.As(err, &unexpected):
		return claims, invalid("its algorithm is %.20q, and must be an asymmetric one such as RS256", unexpected.Got)
	case err != nil:
		return claims, invalid("it is not a signed JWT")
	case parsed.UnsafeClaimsWithoutVerification(&claims) != nil:
		return claims, invalid("its claims are malformed")
	}
	return claims, nil
}

// Choose returns the provider whose issuer and audience a token claims.
func Choose(providers []*access.Provider, token string) (*access.Provider, error) {
	claims, err := peek(token)
	if err != nil {
		return nil, err
	}
	for _, p := range providers {
		if p.Issuer == claims.Issuer && claims.Audience.Contains(p.TokenAudience()) {
			return p, nil
		}
	}
	return nil, invalid("no identity provider has the issuer %.200q and an audience among %.80q", claims.Issuer, firstFew(claims.Audience))
}

func firstFew(texts []string) []string { return texts[:min(len(texts), 4)] }

// Verify returns what a token says, if the provider has signed it for this cluster and it is current.
func (r *Remote) Verify(ctx context.Context, token string) (Verified, error) {
	verified, claims, err := r.verify(ctx, token, failFast)
	if err != nil {
		return Verified{}, err
	}
	// The claims of a user's newest token count. A token from the future would override those that are issued later.
	if verified.IssuedAt.After(r.now().Add(clockSkew)) {
		return Verified{}, invalid("it was issued at %s; compare the clocks", verified.IssuedAt.UTC().Format(time.RFC3339))
	}
	v, err := r.identify(claims)
	if err != nil {
		return Verified{}, err
	}
	v.Issued = issuedAt(verified.IssuedAt)
	// A provider with a client ID also serves logins, which may learn the groups from UserInfo. So a token without
	// groups does not show that its user has none.
	v.GroupsUnknown = r.settings.ClientID != "" && r.lacks(claims, r.settings.GroupsClaim)
	v.Profile.ForPolicies = r.forPolicies(claims)
	return v, nil
}

// issuedAt returns an access.Claims.Issued: Unix milliseconds, rounded down to whole seconds as in tokens.
func issuedAt(t time.Time) uint64 {
	return uint64(max(0, t.Unix())) * 1000
}

// verify checks a token. If no known key fits its signature, the keys are fetched again, which is rate-limited. With
// patient set, verify waits until the limit allows that fetch.
func (r *Remote) verify(ctx context.Context, token string, patient bool) (*oidc.IDToken, claimSet, error) {
	// The library checks issuer and audience, too. Doing it first spares requests, and names the cause.
	stated, err := peek(token)
	switch {
	case err != nil:
		return nil, nil, err
	case stated.Issuer != r.settings.Issuer:
		return nil, nil, invalid("its issuer is %.200q, not %q", stated.Issuer, r.settings.Issuer)
	case !stated.Audience.Contains(r.settings.TokenAudience()):
		return nil, nil, invalid("its audience is %.80q, not %q", firstFew(stated.Audience), r.settings.TokenAudience())
	case stated.Expiry == nil:
		return nil, nil, invalid("it has no expiry")
	case stated.NotBefore != nil && stated.NotBefore.Time().After(r.now().Add(clockSkew)):
		return nil, nil, invalid("it may not be used before %s; compare the clocks", stated.NotBefore.Time().UTC().Format(time.RFC3339))
	}
	keys := &keySet{remote: r, patient: patient}
	config := &oidc.Config{ClientID: r.settings.TokenAudience(), SupportedSigningAlgs: algorithms, Now: r.now}
	verified, err := oidc.NewVerifier(r.settings.Issuer, keys, config).Verify(ctx, token)
	var expired *oidc.TokenExpiredError
	switch {
	case keys.err != nil:
		return nil, nil, keys.err
	case errors.As(err, &expired):
		return nil, nil, dfs.Errorf(dfs.TooLate, "the token expired at %s", expired.Expiry.UTC().Format(time.RFC3339))
	case err != nil:
		return nil, nil, invalid("%.200s", dfs.Printable(err.Error()))
	}
	var claims claimSet
	if err := verified.Claims(&claims); err != nil {
		return nil, nil, invalid("its claims are malformed")
	}
	return verified, claims, nil
}

// keySet is the oidc.KeySet of one verification. It replaces the library's key set, which fetches the keys after
// every bad signature. It saves its error in err, because the library keeps only the text.
type keySet struct {
	remote  *Remote
	patient bool // see Remote.verify
	err     error
}

// VerifySignature implements oidc.KeySet.
func (s *keySet) VerifySignature(ctx context.Context, token string) (payload []byte, _ error) {
	payload, s.err = s.remote.verifySignature(ctx, token, s.patient)
	return payload, s.err
}

// verifySignature returns the payload of a token that a key of the provider has signed. If no key fits, it fetches the
// keys once more, unless they are fixed in settings.JWKS.
func (r *Remote) verifySignature(ctx context.Context, token string, patient bool) ([]byte, error) {
	mayRefetch := r.settings.JWKS == ""
	for {
		_, keys, err := r.known(ctx)
		if err != nil {
			return nil, err
		}
		set := &oidc.StaticKeySet{PublicKeys: keys}
		if payload, err := set.VerifySignature(ctx, token); err == nil {
			return payload, nil
		}
		if !mayRefetch {
			return nil, invalid("no signing key of provider %s has made its signature", r.settings.Name)
		}
		if err := r.refetch(ctx, patient); err != nil {
			return nil, err
		}
		mayRefetch = false
	}
}

// refetch looks for a new signing key, at most once in refetchInterval.
func (r *Remote) refetch(ctx context.Context, patient bool) error {
	if patient {
		missing := 1 - r.refetches.Tokens() // the part of refetchInterval until the limiter allows a fetch
		wait := time.Duration(missing * float64(refetchInterval))
		select {
		case <-time.After(wait + time.Millisecond): // a little longer, against rounding
		case <-ctx.Done():
			return r.unreachable(ctx.Err())
		}
	}
	return r.refresh(ctx, r.refetches.Allow)
}
