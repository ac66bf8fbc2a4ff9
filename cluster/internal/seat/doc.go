// Package seat decides which process may act as a member of the Raft group. That right is the
// member's "seat", and one process holds it at a time. Two that act as one member, such as a member
// and its copy, or an old process and its successor, would each forget what the
// other has acknowledged and voted for (docs/decisions/0005-identity-and-formation.md).
//
// A Table is told of everybody who claims to be a member, and of what each member
// acknowledges. It dials and closes connections only through the callbacks of its Config.
//
// Table.mu is the only lock. Config.Address, TermLed, HangUp and Spawn are called
// under it, and must not call back into the Table.
package seat
