// Package nodes answers the calls of NameNodes, and those about them: who leads, who is
// let in, moved and removed, and what all daemons support. What it needs of a NameNode is
// in Config, and what only a leader knows in Leadership.
//
//   - members.go: what the handlers need, the table of their routes, and who is a member
//   - announce.go: a NameNode that says where it is
//   - change.go: what operators do: join, remove, transfer, readdress
//   - servers.go: what the leader tells servers, and how it lets them in and replaces them
//   - seat.go: which process acts as a member
//   - upgrade.go: what the daemons support, and the level that follows from it
package nodes
