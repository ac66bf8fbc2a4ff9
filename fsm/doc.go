// Package fsm is the replicated state machine: the namespace, the chunks, the
// open uploads, the nodes and the memory of requests.
//
// Every NameNode holds a Machine and feeds it the same log entries in the same
// order, so all hold the same State. Apply therefore uses no clock, no
// randomness, no I/O and no map order; time and placement are stamped into a
// command by the leader that proposes it. A command that makes no sense in the
// present state is refused with a typed error, the same on every NameNode.
//
// This package has no raft.FSM. That is StateMachine in namenode/metadir/statemachine.go, which
// hands the committed entries to a Machine, and saves and restores its snapshots.
//
// state.go has the replicated data, in type tables. Its parts with rules of their own are the
// packages tree, storage (with chunk, upload and fleet), lease, event, access, request and
// roster. Three types work on the tables, which know none of them:
//
//   - State answers read-only queries (query.go, references.go; stored.go has their terms).
//     View is a State as one caller may see and change it (view.go, access_permit.go).
//   - transaction is one command being applied. It owns the caller's rights, the checks of
//     conditions, and the events (transaction.go).
//   - snapshotCodec writes, reads and validates files.json and nodes.json (snapshot.go,
//     validate.go). Package document has their syntax, and package snapshot their frame.
//
// machine.go has Apply, which authorizes a command, runs its transaction, and makes it take effect
// exactly once for a request ID. command.go numbers the commands for ever; entry.go and the packages
// envelope and codec encode them. A command's struct, encoding, permit and apply are in one file.
//
// The files by topic:
//
//   - The log: machine.go, command.go, entry.go, level.go, foresight.go, transaction.go, target.go,
//     clock.go, bounds.go.
//   - The state and its queries: state.go, query.go, stored.go, references.go, view.go, export.go,
//     snapshot.go, validate.go.
//   - namespace*.go: directories, names, copies, snapshots, the trash, and who deleted what.
//   - content_*.go: uploads, edits, compaction and dedup.
//   - storage_*.go: storage policies and stripes.
//   - access_*.go: keys, sign-in, grants, and the policies and ACLs of S3.
//   - s3_*.go: objects, versions, object lock, multipart uploads and their events.
//   - mount_*.go: the commands by inode, sessions, locks and delegations.
//   - cluster_*.go: DataNodes, NameNodes, servers and settings.
//   - backup_*.go: snapshot schedules, off-site copies, namespace backups and recovery.
//
// A file of one chunk with three replicas takes about 160 bytes of memory: 80 for
// the inode, 16 for its name, 17 for its place in the tree, 43 for its chunk.
// Remembered answers take some 35 MB on top. Why it is kept that way is told in
// docs/decisions/0011-compact-namespace.md. BenchmarkMillionFiles measures it.
//
// The method code of each command gives its bytes; docs/dev/disk-formats.md describes entries and snapshots.
package fsm
