// Package fsm is the replicated state machine: the namespace, the chunks, the
// open uploads, the nodes and the memory of requests.
//
// Every NameNode holds a Machine and feeds it the same log entries in the same
// order, so all hold the same State. Apply therefore uses no clock, no
// randomness, no I/O and no map order; time and placement are stamped into a
// command by the leader that proposes it. A command that makes no sense in the
// present state is refused with a typed error, the same on every NameNode.
//
// Where to start:
//
//   - command.go: what can be asked of the machine, numbered for ever, with the fields of
//     each as they stand in the log; entry.go and the packages envelope and codec are how
//   - machine.go: Apply, the clock, and exactly-once through request IDs
//   - state.go: what there is. Parts with rules of their own are the packages tree,
//     storage (with chunk, upload and fleet), lease, event, access, request and roster
//   - namespace.go, upload.go, pool.go, node.go, member.go: what each command does
//   - write.go, copy.go, trash.go, leases.go: likewise; target.go and events.go serve them all
//   - references.go: who holds a chunk; permit.go, view.go: what a caller may do and see
//   - query.go: what may be asked without changing anything; stored.go: in which terms
//   - snapshot.go, validate.go: files.json and nodes.json, which package
//     document below writes and reads; package snapshot has their frame
//
// A file of one chunk with three replicas takes about 160 bytes of memory: 80 for
// the inode, 16 for its name, 17 for its place in the tree, 43 for its chunk.
// Remembered answers take some 35 MB on top. Why it is kept that way is told in
// docs/decisions/0011-compact-namespace.md. BenchmarkMillionFiles measures it.
//
// The bytes of commands and snapshots are described in docs/disk-formats.md.
package fsm
