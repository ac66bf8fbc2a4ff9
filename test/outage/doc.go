// Package outage crosses every protocol with every failure that a cluster cannot hide, on real
// servers. A client must see an error or the right result, the source of a move must survive,
// and after the recovery everything must work without a restart of a gateway, mount or client.
//
//   - outage_test.go: the test, and the failures
//   - operations_test.go: the operations, and what must hold after each
//   - protocols_test.go, gateways_test.go: the clients
package outage
