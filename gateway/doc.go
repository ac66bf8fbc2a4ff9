// Package gateway is the code that the protocols in the packages below it (S3, WebDAV, SFTP) share. A protocol
// translates its requests into calls of package client. It keeps no state and authorizes nobody: each call is
// made with the key of the user who sent the request, and the NameNodes decide.
//
//   - gateway.go: the cluster, TLS, metrics and the audit log of one process
//   - users.go: from a key to a client
//   - signers.go: from an access key ID to its secrets, and to calls on its behalf
//   - lookups.go: the rate limit on lookups of unknown access key IDs
//   - fingerprints.go: keys that name the secret of another cluster
//   - health.go: whether the gateway can serve
//   - encryption.go: whether the cluster requires encryption at rest
//   - requests.go: counts of requests, for the cluster's history
//   - quorum.go: when requests no longer wait for a leader
//   - exchange.go: the HTTP server, and the bounds of one request
//   - status.go: the HTTP status of an error
//   - short.go: short responses in one write
//   - allowance.go: how transfers share the memory
//   - send.go: downloads, which hold little memory while their client is slow
//   - subscribe.go: responses that never end
//   - root.go: the directory that a protocol shows, and its free space
//
// Lock order: Exchange.reading, then Exchange.writing. Both are held while waiting for the client,
// and the first also while waiting for the memory budget.
package gateway
