// Package peer is the one way out: every HTTP request to a daemon is made and sent
// here, by clients, NameNodes and DataNodes alike.
//
// A Client is made once by each who calls others. Begin makes a request of a
// protocol.Route and of who is meant: address, identity headers, and a limit for
// standstill. The caller adds what is particular, and Send sends it. Ask is all of
// that for requests whose body and answer are JSON.
//
// Requests go over package transport. way.go
// decides when that is inside TLS, and whom the certificate must name. Exchange.Send signs
// requests to DataNodes with their access tokens, and checks the signatures of the responses.
//
// stall.go tells a slow transfer from a dead one: a context that a StallGuard watches ends when
// nothing has moved for a while, however long the whole takes.
//
// chunk.go is how a DataNode reads a chunk from another. The caller verifies the bytes.
//
// Start reading at Client.Begin.
package peer
