// Package edge is what every port of a daemon does before it knows who calls.
//
//   - local.go: a daemon without a secret answers only its own machine, and no web page
//   - listener.go: TLS and plain connections share a port, and are told apart by their
//     first byte
//   - certfile.go: a certificate from files is read again, so that a renewal needs no restart
//   - proxy.go: whose forwarded headers count
//   - gather.go: a long answer in TLS goes out several records at a time
//   - cork.go: a short answer in plain HTTP goes out in one write
//   - server.go: headers of every response, and the bounds of HTTP/2
package edge
