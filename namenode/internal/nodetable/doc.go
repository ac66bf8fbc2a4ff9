// Package nodetable answers the calls of DataNodes, and those about them. What it needs
// of a NameNode is in Config, and what only a leader knows in Leadership; it knows
// neither a NameNode nor Raft.
//
//   - nodetable.go: what the handlers need, and the table of their routes
//   - heartbeat.go: who reports, and what comes of it
//   - history.go: DataNodes that have believed a leader which this one does not succeed
//   - operators.go: how operators see DataNodes, and have them emptied, moved and forgotten
//
// Histories.mu is taken before the state.
package nodetable
