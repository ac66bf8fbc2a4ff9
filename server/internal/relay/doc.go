// Package relay serves the NameNode port on a server that runs no NameNode, so that nobody
// needs to know which servers vote. It does one of four things with a request:
//
//   - A request for the dashboard is proxied to a NameNode. The relay proves that it has the cluster
//     secret, so the NameNode trusts the relay's X-Forwarded headers about the browser's connection.
//   - A query that any NameNode can serve, such as the status or the metrics, is proxied with
//     the rights of the caller, and no more.
//   - It answers /health and /ready itself.
//   - All others get the response of a follower: a redirect to the leader.
//
// relay.go is the server, routes.go chooses among these, upstream.go reaches the NameNodes, and
// certificate.go is how the relay proves that it belongs to the cluster.
package relay
