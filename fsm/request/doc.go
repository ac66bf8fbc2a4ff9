// Package request remembers the responses to the latest changes, so that a request which is sent
// again takes effect once (Ongaro, "Consensus: Bridging Theory and Practice", section 6.3).
//
//   - response.go: what is remembered of a request
//   - memory.go: the order in which responses are forgotten; table.go: how they are found
//   - snapshot.go: their records in files.json
package request
