// Package gateway is what the protocols in the packages below it have in common. A protocol translates
// another protocol into calls of package client. It keeps no state and judges nobody: each call is
// made with the key of whoever asks, and the NameNodes decide.
//
//   - gateway.go: the cluster, TLS, metrics and the audit log of one process
//   - users.go: from a key to a client
//   - signers.go: from an access key ID to its secrets, and to calls on its behalf
//   - lookups.go: the budget for names that are not known yet
//   - fingerprints.go: keys that name the secret of another cluster
//   - health.go: whether the gateway can serve
//   - quorum.go: when requests no longer wait for a leader
//   - exchange.go: the HTTP server, and the bounds of one request
//   - status.go: the HTTP status of an error
//   - short.go: short answers in one write
//   - allowance.go: how transfers share the memory
//   - send.go: downloads, which hold little while their client is slow
//   - subscribe.go: responses that never end
//   - root.go: the directory that a protocol shows, and the room in it
//
// Lock order: Exchange.reading, then Exchange.writing. Both are held while waiting for the client,
// and the first also while waiting for the memory budget.
package gateway
