// Package peer builds and sends every HTTP request to a daemon, for clients, NameNodes and DataNodes alike.
//
// Each component that calls daemons makes one Client. Begin builds a request for a protocol.Route and a target
// daemon, with the address, the identity headers and a stall timeout. The caller adds its own headers and body, and
// Send sends the request. Ask does all of that for a request and a response in JSON.
//
// Requests go over package transport. way.go chooses the connection pool: it decides when TLS is used, and whom the
// certificate must name. Exchange.Send signs requests to DataNodes with their access tokens, and checks the
// signatures of the responses.
//
// stall.go tells a slow transfer from a dead one: a context that a StallGuard watches ends when
// nothing has moved for a while, however long the whole takes.
//
// chunk.go is how a DataNode reads a chunk from another. The caller verifies the bytes.
//
// Start reading at Client.Begin.
package peer
