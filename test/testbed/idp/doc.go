// Package idp is a small OpenID Connect provider on loopback, for tests. It signs any claims, and
// checks redirect URI, client secret and PKCE as a real one does.
package idp
