// Package request remembers what the last changes were answered, so that one which is sent
// again takes effect once (Ongaro, "Consensus: Bridging Theory and Practice", section 6.3).
//
//   - response.go: what is remembered of a request
//   - memory.go: the order in which answers are forgotten; table.go: how they are found
//   - snapshot.go: their records in files.json
package request
