// Package federation talks to OpenID Connect providers, and verifies what they have signed.
//
//   - providers.go: one Remote for each provider of the state
//   - fetch.go: its bounded requests, its metadata and its signing keys
//   - verify.go: the signatures, dates and audiences of tokens
//   - claims.go: what their claims say of a user
//   - code.go: the authorization code flow
//
// Errors are dfs.Unauthenticated for what proves nobody, dfs.TooLate for an expired token, and
// dfs.Unreachable for a provider that fails. None contains a token or a code.
//
// Lock order: Remote.fetching, which is held during requests, then Remote.mu. Providers.mu is a leaf.
package federation
