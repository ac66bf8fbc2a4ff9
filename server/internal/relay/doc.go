// Package relay answers on the port of the NameNode of a server that has none, so that nobody
// needs to know which servers vote. It does one of four things with a request:
//
//   - One for the dashboard goes to a NameNode. The relay proves that it has the secret, so the
//     NameNode believes what it says of the browser's connection.
//   - A query that any NameNode can serve, such as the status or the metrics, goes to one with
//     the rights of the caller, and no more.
//   - It answers /health and /ready itself.
//   - All others get the response of a follower: a redirect to the leader.
//
// relay.go is the server, routes.go chooses among these, upstream.go reaches the NameNodes, and
// certificate.go is how the relay proves that it belongs to the cluster.
package relay
