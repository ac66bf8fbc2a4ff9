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
// The NameNodes check that key each time, so a secret that is cached here outlives no removal.

const (
	// signersFor is how long the secrets of an access key ID are used while signatures match.
	signersFor = time.Minute
	// revealedFor is how old the cached secrets may be when a signature matches none of them. So the new secret of
	// a renewed key may fail for this long. The old secret stops working at once, since each call shows it to the
	// NameNodes.
	revealedFor = time.Second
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

// FindSigner returns the signer whose secret the function signs accepts. An access key ID may have several secrets,
// and FindSigner tries each. Errors: dfs.NotFound when the ID has no secret, and those of any call.
func (g *Gateway) FindSigner(accessKey string, signs func(secret string) bool) (_ Signer, found bool, _ error) {
	for _, age := range []time.Duration{signersFor, revealedFor} { // a key may have been renewed
		all, err := g.signersOf(accessKey, age)
		if err != nil {
			return Signer{}, false, err
		}
		for _, signer := range all {
			if signs(signer.secret) {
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

func (g *Gateway) signersOf(accessKey string, maxAge time.Duration) ([]Signer, error) {
	last, known := g.signers.Get(accessKey)
	if known && time.Since(last.at) < maxAge {
		return last.all, nil
	}
	if err := dfs.CheckAccessKeyID(accessKey); err != nil {
		return nil, dfs.Errorf(dfs.NotFound, "%w", err)
	}
	if g.staysMissing(accessKey) { // it was not found a moment ago
		return nil, dfs.Errorf(dfs.NotFound, "there is no key or credential %s", accessKey)
	}
	accessKey = strings.Clone(accessKey)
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

func (g *Gateway) askSigners(accessKey string, known bool) (all []Signer, err error) {
	if !known {
		done, rejection := g.admitLookup(accessKey) // limits the rate of lookups of unknown IDs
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

// withShortSecret adds a signer for the secret that 'dfs admin key show --short' prints. That short secret is the
// same for all forms of the key, so it is added once. A temporary credential gets none: the short secret would be
// its S3 secret, usable without the session token.
func withShortSecret(all []Signer) []Signer {
	for i, signer := range all {
		if key, err := credential.ParseKey(signer.secret); err == nil && signer.person.Credential == "" {
			signer.secret = key.S3Secret()
			return slices.Insert(all, i+1, signer) // before the forms of earlier rotations, which few clients have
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

// Vouch is ActFor for a user whom Login has returned for a password, or for Anonymous: policies then see
// the remote address, and whether the connection is encrypted. Only a gateway with the secret or an admin
// key can vouch. Any other goes on with the user's own key, and only says that it is a gateway.
func (g *Gateway) Vouch(ctx context.Context, user User, password, remote string, encrypted bool) (context.Context, User, error) {
	if g.Keyless() || !g.trusted && user.Name == "" {
		return ctx, user, nil
	}
	if !g.trusted {
		return dfs.OnBehalf(ctx, protocol.Behalf{Key: dfs.KeyID(user.Name)}.String()), user, nil
	}
	facts := string(iam.Connection(remote, encrypted))
	if user.Name == "" {
		ctx, user = g.ActFor(ctx, Signer{}, facts)
		return ctx, user, nil
	}
	shown, err := credential.ParseKey(credential.Clean(password))
	if err != nil {
		return ctx, user, err
	}
	// Match by the secret alone. The generation in the password proves nothing, while the signer that has
	// this secret carries the right generation.
	signer, found, err := g.FindSigner(string(shown.ID), func(text string) bool {
		known, err := credential.ParseKey(text)
		return err == nil && known.Secret.Equal(shown.Secret)
	})
	if !found { // with its own key, the user gets the NameNodes' rejection
		if dfs.CodeOf(err) == dfs.NotFound {
			err = nil
		}
		return ctx, user, err
	}
	ctx, user = g.ActFor(ctx, signer, facts)
	return ctx, user, nil
}
