// Package nodes serves the requests of DataNodes and NameNodes, and those of operators about them.
//
// Table has the handlers for DataNodes. Start with datanodes_heartbeat.go.
//
//   - datanodes_history.go: DataNodes that have followed a leader which this one does not succeed
//   - datanodes_operators.go: how operators list DataNodes, and have them drained, moved and forgotten
//
// Members has those for NameNodes. Start with members.go.
//
//   - members_announce.go: a NameNode that says where it is
//   - members_change.go: what operators do: join, remove, transfer, readdress
//   - members_servers.go: what the leader tells servers, and how it lets them in
//   - members_seat.go: which process acts as a member
//   - members_upgrade.go: what the daemons support, and the level that follows from it
//
// Inspection has those that look inside a daemon, and need no leader. A DataNode knows no keys, so
// inspection_relay.go asks it in the client's place.
//
// The package has no lock of its own. A join and a removal hold member.Self.Resizing.
package nodes
