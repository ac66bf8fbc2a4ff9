// Package credential holds what proves who somebody is in a secured cluster: the secret
// that all NameNodes share, the certificates that are made from it, and the strings that
// DataNodes and users are given. A user gets a Key. A separate DataNode gets a Join, which comments
// call a join string and messages call a DataNode token.
//
//   - secret.go: the secret, and the keys that are derived from it
//   - text.go, file.go: how secrets are written down and read
//   - token.go: the token with which a machine joins as a server
//   - authority.go: the CA that follows from a secret, and what it certifies
//   - tlsidentity.go: one side of a connection: what it presents, and which CAs it trusts
//   - follow.go: the operator's side, which follows the secret file through rotations
//   - seal.go: how the secrets of users are encrypted in the replicated state
//
// Nothing here asks a clock whether a certificate is valid: daemons whose clocks are
// wrong, or that were off for years, have to find each other again. The replicated state
// says who is locked out.
//
// A value that holds a secret prints as a word, whatever the format, so that it gets into
// no log by accident. Its method Text returns the real text.
package credential
