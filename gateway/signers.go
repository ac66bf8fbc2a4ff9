package gateway

import (
	"context"
	"crypto/subtle"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// The gateway makes the requests of S3 with its own credential, on behalf of the key that has signed.
// The NameNodes check that key each time, so a removed key stops working even while its secret is cached here.

const (
	// signersTTL is how long the secrets of an access key ID are used while signatures match.
	signersTTL = time.Minute
	// mismatchTTL is how old the cached secrets may be when a signature matches none of them. So the new secret of
	// a renewed key may fail for this long. The old secret stops working at once, since each call shows it to the
	// NameNodes.
	mismatchTTL = time.Second
)

// Signer is who has signed a request of S3. The zero Signer is nobody.
type Signer struct {
	Key    string // its name
	secret string
	behalf string // names the key in calls that are made for it: a protocol.Behalf without a context
	token  string // the session token of a temporary credential
	person audit.Person
}

// HasToken tells whether a request has the signer's session token. A permanent key has the token "".
func (s Signer) HasToken(token string) bool {
	return subtle.ConstantTimeCompare([]byte(s.token), []byte(token)) == 1
}

// signers is the cached result of a lookup: one Signer for each secret of an access key ID.
type signers struct {
	all []Signer
	at  time.Time
}

// FindSigner calls matches with each secret of an access key ID, which may have several, and returns the signer of
// the first match. Errors: dfs.NotFound when the ID has no secret, and those of any call.
func (g *Gateway) FindSigner(accessKey string, matches func(secret string) bool) (_ Signer, found bool, _ error) {
	// If no cached secret matches, the key may have been renewed. So try again with fresher secrets.
	for _, maxAge := range []time.Duration{signersTTL, mismatchTTL} {
		all, err := g.signersOf(accessKey, maxAge)
		if err != nil {
			return Signer{}, false, err
		}
		for _, signer := range all {
			if matches(signer.secret) {
				return signer, true, nil
			}
		}
	}
	return Signer{}, false, nil
}

// ForgetSigner drops the cached secrets of an access key ID that the NameNodes have refused.
func (g *Gateway) ForgetSigner(accessKey string) { g.signers.Remove(accessKey) }

// ExpectSigner marks the access key ID of a newly issued credential as known. Its first use at this gateway then
// works even if unauthenticated callers have spent the budget for lookups.
func (g *Gateway) ExpectSigner(accessKey string) { g.signers.Add(accessKey, signers{}) }

// signersOf returns the signers of an access key ID. It looks them up unless the cached ones are younger than maxAge.
func (g *Gateway) signersOf(accessKey string, maxAge time.Duration) ([]Signer, error) {
	cached, known := g.signers.Get(accessKey)
	if known && time.Since(cached.at) < maxAge {
		return cached.all, nil
	}
	if err := dfs.CheckAccessKeyID(accessKey); err != nil {
		return nil, dfs.Errorf(dfs.NotFound, "%w", err)
	}
	if g.staysMissing(accessKey) { // it was not found a moment ago
		return nil, dfs.Errorf(dfs.NotFound, "there is no key or credential %s", accessKey)
	}
	accessKey = strings.Clone(accessKey) // so that the caches do not keep the request's whole header in memory
	all, err, _ := g.lookups.Do(accessKey, func() (any, error) {
		all, err := g.askSigners(accessKey, known)
		if err == nil {
			g.signers.Add(accessKey, signers{all, time.Now()})
		} else if dfs.CodeOf(err) == dfs.NotFound {
			g.signers.Remove(accessKey)
			g.missed.Add(accessKey, time.Now())
		}
		return all, err
	})
	return all.([]Signer), err
}

// askSigners asks the NameNodes for the signers of an access key ID. Unless the ID is known, that is, in the cache,
// the lookup is rate limited.
func (g *Gateway) askSigners(accessKey string, known bool) (all []Signer, err error) {
	if !known {
		done, rejection := g.admitLookup(accessKey)
		if rejection != nil {
			return nil, rejection
		}
		defer func() { done(err) }()
	}
	found, err := admin.New(g.Own.Client).Signers(g.ctx, accessKey)
	for _, s := range found {
		person := audit.Person{Credential: s.Credential, Issuer: s.Issuer, Sub: s.Subject, SessionName: s.SessionName}
		all = append(all, Signer{Key: s.Key, secret: s.Secret, behalf: s.OnBehalf, token: s.Token, person: person})
	}
	return withShortSecret(all), err
}

// withShortSecret adds a signer for the short secret, which 'dfs admin key show --short' prints. A key has one full
// secret for each fingerprint of the cluster, the current one first. All yield the same short secret, so it is added
// once. A temporary credential gets none, because its short secret would work without the session token.
func withShortSecret(all []Signer) []Signer {
	for i, signer := range all {
		key, err := credential.ParseKey(signer.secret)
		temporary := signer.person.Credential != ""
		if err == nil && !temporary {
			signer.secret = key.S3Secret()
			return slices.Insert(all, i+1, signer) // before the secrets with old fingerprints, which few clients have
		}
	}
	return all
}

// nobody makes a call with the gateway's client count as anonymous.
var nobody = protocol.Behalf{Key: dfs.Anonymous}.String()

// ActFor returns the user for a signer, and the context that each call of that user must have. The user shares the
// gateway's own client, so a call with any other context may have the rights of the gateway. Facts is an
// iam.Context: the properties of the request that conditions of policies may test.
func (g *Gateway) ActFor(ctx context.Context, signer Signer, facts string) (context.Context, User) {
	switch {
	case signer.behalf != "":
		return dfs.OnBehalf(ctx, signer.behalf+facts), User{Client: g.Own.Client, Name: signer.Key, Person: signer.person}
	case g.mode != dfs.ModeSecured: // unsigned, in a cluster that requires no key
		return ctx, g.Anonymous
	}
	return dfs.OnBehalf(ctx, nobody+facts), User{Client: g.Own.Client}
}

// Vouch returns the context and the user for the calls of a user from Login, or of Anonymous. It tells policies the
// remote address, and whether the connection is encrypted: the calls are made as with ActFor. Only a gateway with
// the secret or an admin key can vouch for a connection. Any other gateway goes on with the user's own key.
func (g *Gateway) Vouch(ctx context.Context, user User, password, remote string, encrypted bool) (context.Context, User, error) {
	switch {
	case g.Keyless():
		return ctx, user, nil
	case !g.trusted && user.Name == "":
		return ctx, user, nil
	case !g.trusted: // the user acts on its own behalf, which says only that the call comes through a gateway
		self := protocol.Behalf{Key: dfs.KeyID(user.Name)}
		return dfs.OnBehalf(ctx, self.String()), user, nil
	}
	facts := string(iam.Connection(remote, encrypted))
	if user.Name == "" {
		ctx, user = g.ActFor(ctx, Signer{}, facts)
		return ctx, user, nil
	}
	presented, err := credential.ParseKey(credential.Clean(password))
	if err != nil {
		return ctx, user, err
	}
	// Find the signer by the secret alone. The password also names the generation of that secret, but the user
	// could have edited that number. The signer carries the true generation.
	signer, found, err := g.FindSigner(string(presented.ID), func(text string) bool {
		known, err := credential.ParseKey(text)
		return err == nil && known.Secret.Equal(presented.Secret)
	})
	if !found { // go on with the user's own key, and leave it to the NameNodes to reject that key
		if dfs.CodeOf(err) == dfs.NotFound {
			err = nil
		}
		return ctx, user, err
	}
	ctx, user = g.ActFor(ctx, signer, facts)
	return ctx, user, nil
}
