// Package fsm is the replicated state machine: the namespace, the chunks, the
// open uploads, the nodes and the memory of requests.
//
// Every NameNode holds a Machine and feeds it the same log entries in the same
// order, so all hold the same State. Apply therefore uses no clock, no
// randomness, no I/O and no map order; time and placement are stamped into a
// command by the leader that proposes it. A command that makes no sense in the
// present state is refused with a typed error, the same on every NameNode.
//
// state.go has the replicated data, in type tables. Its parts with rules of their own are the
// packages tree, storage (with chunk, upload and fleet), lease, event, access, request and
// roster. Three types work on the tables, which know none of them:
//
//   - State answers read-only queries (query.go, references.go; stored.go has their terms).
//     View is a State as one caller may see and change it (view.go, permit.go).
//   - transaction is one command being applied. It owns the caller's rights, the checks of
//     conditions, and the events (transaction.go). What each command does is in namespace.go,
//     write.go, edit.go, link.go, compact.go, upload.go, pool.go, copy.go, trash.go,
//     objects.go, leases.go, access.go, node.go and member.go.
//     Policies and ACLs: policies.go and policypermit.go ask, bucketaccess.go, objectacl.go and
//     credentials.go change; notify.go queues events for webhooks. delegations.go leases subtrees
//     to mounts, and footprints.go keeps the commands of others out of them.
//   - snapshotCodec writes, reads and validates files.json and nodes.json (snapshot.go,
//     validate.go). Package document has their syntax, and package snapshot their frame.
//
// machine.go has Apply, which authorizes a command, runs its transaction, and makes it take effect
// exactly once for a request ID. command.go numbers the commands for ever, with their fields as
// they stand in the log; entry.go and the packages envelope and codec encode them.
//
// A file of one chunk with three replicas takes about 160 bytes of memory: 80 for
// the inode, 16 for its name, 17 for its place in the tree, 43 for its chunk.
// Remembered answers take some 35 MB on top. Why it is kept that way is told in
// docs/decisions/0011-compact-namespace.md. BenchmarkMillionFiles measures it.
//
// The bytes of commands and snapshots are described in docs/disk-formats.md.
package fsm
