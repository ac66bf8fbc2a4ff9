// Package nodes serves the requests of DataNodes and NameNodes, and those of operators about them.
//
// Table has the handlers for DataNodes. Start with datanodes_heartbeat.go.
//
//   - datanodes_history.go: DataNodes that have followed a newer leader, which reveals an outdated or restored state
//   - datanodes_operators.go: how operators list DataNodes, and have them drained, moved and forgotten
//
// Members has the handlers for NameNodes. Start with members.go.
//
//   - members_announce.go: how a NameNode announces its addresses to the leader
//   - members_change.go: what operators do: join, remove, transfer, readdress
//   - members_servers.go: what the leader tells servers ('dfs server' processes), and how they join the Raft group
//   - members_seat.go: which process may act under a member's ID (holds its "seat")
//   - members_upgrade.go: what the daemons support, and the feature level that follows from it
//
// Inspection has the handlers that look inside a daemon, and need no leader. A DataNode cannot check users' keys,
// so inspection_relay.go sends it the request on the client's behalf.
//
// A witness is another daemon that the leader asks to dial an address. An inventory is a DataNode's full list of
// chunks, sent in pages. The "state" is the replicated state machine.
//
// Three values identify a daemon and its history. The instance is a random ID of its directory. The incarnation
// grows with each start. The cluster's generation grows with each restore or recovery, and outranks the Raft term.
//
// The package has no lock of its own. A join and a removal hold member.Self.Resizing.
package nodes
