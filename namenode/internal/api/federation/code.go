package federation

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// oauth returns the library's configuration for the authorization code flow. The secret is "" for a public client, and
// when the configuration only serves to build the authorization URL.
func (r *Remote) oauth(found *metadata, redirectURI, secret string) *oauth2.Config {
	scopes := []string{oidc.ScopeOpenID, oidc.ScopeProfile}
	if r.settings.NameClaim == "email" || r.settings.GroupsClaim == "email" {
		scopes = append(scopes, oidc.ScopeEmail)
	}
	for _, scope := range r.settings.Scopes {
		if !slices.Contains(scopes, scope) {
			scopes = append(scopes, scope)
		}
	}
	// Choose how the client authenticates. Left to detect that, the library would send a refused code a second time.
	style := oauth2.AuthStyleInHeader
	onlyPost := slices.Contains(found.AuthMethods, "client_secret_post") && !slices.Contains(found.AuthMethods, "client_secret_basic")
	if secret == "" || onlyPost {
		style = oauth2.AuthStyleInParams
	}
	return &oauth2.Config{
		ClientID: r.settings.ClientID, ClientSecret: secret, RedirectURL: redirectURI, Scopes: scopes,
		Endpoint: oauth2.Endpoint{AuthURL: found.AuthURL, TokenURL: found.TokenURL, AuthStyle: style},
	}
}

// AuthorizationURL returns where a browser signs in. The challenge is one of PKCE, with the method S256.
func (r *Remote) AuthorizationURL(ctx context.Context, redirectURI, state, nonce, challenge string) (string, error) {
	found, _, err := r.known(ctx)
	if err != nil {
		return "", err
	}
	// Check that the provider is up now, because a browser that is sent to a dead one shows no helpful page.
	if r.Problem() != "" { // only a successful refresh clears the problem
		err = r.refresh(ctx, r.mayRetry)
	} else {
		err = r.ping(ctx)
	}
	if err != nil {
		return "", err
	}
	endpoint, err := url.Parse(found.AuthURL)
	if err == nil {
		err = checkEndpoint(endpoint, isPlain(&r.settings)) // the page navigates to it
	}
	if err != nil {
		return "", r.unreachable(fmt.Errorf("its authorization endpoint: %w", err))
	}
	return r.oauth(found, redirectURI, "").AuthCodeURL(state, oidc.Nonce(nonce),
		oauth2.SetAuthURLParam("code_challenge", challenge), oauth2.SetAuthURLParam("code_challenge_method", "S256")), nil
}

// Code is an authorization code with all that its redemption needs.
type Code struct {
	Code, Verifier, Nonce     string
	RedirectURI, ClientSecret string

	// These two let Redeem skip the UserInfo request when its response would change nothing.
	GroupsUnused bool                      // no rule names a group
	HasKey       func(subject string) bool // a user who has a key needs no name; may be nil
}

// Redeem exchanges a code for an ID token, and verifies that (OpenID Connect Core 1.0, section 3.1.3.7).
func (r *Remote) Redeem(ctx context.Context, code Code) (Verified, error) {
	found, _, err := r.known(ctx)
	if err != nil {
		return Verified{}, err
	}
	done, err := r.await()
	if err != nil {
		return Verified{}, err
	}
	defer done()
	config := r.oauth(found, code.RedirectURI, code.ClientSecret)
	tokens, err := config.Exchange(oidc.ClientContext(ctx, r.client), code.Code, oauth2.VerifierOption(code.Verifier))
	if err != nil {
		return Verified{}, r.exchangeFailed(ctx, err, code.Code)
	}
	raw, _ := tokens.Extra("id_token").(string)
	if raw == "" {
		return Verified{}, r.unreachable(errors.New("it has sent no ID token"))
	}
	token, claims, err := r.verify(ctx, raw, waitForRefetch) // the code is spent, so wait for new signing keys if need be
	if err != nil {
		return Verified{}, err
	}
	if subtle.ConstantTimeCompare([]byte(token.Nonce), []byte(code.Nonce)) != 1 {
		return Verified{}, invalid("its nonce is that of another login")
	}
	if issuedTo := claims.text("azp"); issuedTo != "" && issuedTo != r.settings.ClientID {
		return Verified{}, invalid("it was issued to the client %.80q", issuedTo)
	}
	forPolicies := r.forPolicies(claims) // from the token alone, because not every login asks UserInfo
	if found.UserInfoURL != "" {
		if err := r.complete(ctx, code, found.UserInfoURL, tokens.AccessToken, claims); err != nil {
			return Verified{}, err
		}
	}
	v, err := r.identify(claims)
	if err != nil {
		return Verified{}, err
	}
	v.Issued = issuedAt(r.now())
	v.Live = true
	v.GroupsUnknown = r.hasOverage(claims) // the user is in too many groups for a token
	v.GroupsOmitted = !v.GroupsUnknown && r.lacks(claims, r.settings.GroupsClaim)
	v.Profile.ForPolicies = forPolicies
	return v, nil
}

// complete adds the claims of the UserInfo endpoint at address to claims, if the ID token lacks the groups or the name
// of a new user. If the request fails, the login fails only if it needs the groups.
func (r *Remote) complete(ctx context.Context, code Code, address, accessToken string, claims claimSet) error {
	needsGroups := !code.GroupsUnused && r.lacks(claims, r.settings.GroupsClaim) && !r.hasOverage(claims)
	needsName := r.lacks(claims, r.settings.NameClaim)
	if needsName && code.HasKey != nil {
		needsName = !code.HasKey(claims.text("sub"))
	}
	if !needsGroups && !needsName {
		return nil
	}
	body, err := r.get(ctx, address, accessToken)
	switch {
	case err == nil:
		return r.addUserInfo(ctx, body, claims)
	case needsGroups:
		return r.failed(ctx, err)
	}
	return nil
}

// exchangeFailed returns the error for a failed exchange of a code: dfs.Unauthenticated if the provider has refused
// the code, and dfs.Unreachable if the provider itself has failed. The message never contains the code.
func (r *Remote) exchangeFailed(ctx context.Context, err error, code string) error {
	var rejection *oauth2.RetrieveError
	if !errors.As(err, &rejection) {
		return r.failed(ctx, err)
	}
	if status := rejection.Response.StatusCode; status >= http.StatusInternalServerError || rejection.ErrorCode == "" {
		return r.failed(ctx, fmt.Errorf("its token endpoint responds with status %d", status))
	}
	description := strings.ReplaceAll(rejection.ErrorDescription, code, "...")
	return dfs.Errorf(dfs.Unauthenticated, "identity provider %s refuses the login: %.40q %.200q", r.settings.Name, rejection.ErrorCode, description)
}

// addUserInfo adds the claims that an ID token lacks. They count only for the same subject (section 5.3.2).
func (r *Remote) addUserInfo(ctx context.Context, body []byte, claims claimSet) (err error) {
	if !json.Valid(body) { // some clients are registered for a signed response
		token := strings.TrimSpace(string(body))
		if body, err = r.verifySignature(ctx, token, failFast); err != nil {
			return err
		}
	}
	var more claimSet
	if err := json.Unmarshal(body, &more); err != nil {
		return r.unreachable(errors.New("its UserInfo is no JSON object"))
	}
	if more.text("sub") != claims.text("sub") {
		return invalid("UserInfo is about another subject")
	}
	claims.add(more)
	return nil
}
