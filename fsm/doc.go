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
//     View is a State as one caller may see and change it (view.go, permit.go).
//   - transaction is one command being applied. It owns the caller's rights, the checks of
//     conditions, and the events (transaction.go).
//   - snapshotCodec writes, reads and validates files.json and nodes.json (snapshot.go,
//     validate.go). Package document has their syntax, and package snapshot their frame.
//
// machine.go has Apply, which authorizes a command, runs its transaction, and makes it take effect
// exactly once for a request ID. command.go numbers the commands for ever, with their fields as
// they stand in the log; entry.go and the packages envelope and codec encode them.
//
// The files by topic:
//
//   - The log: machine.go, command.go, entry.go, level.go, foresight.go, transaction.go, target.go,
//     clock.go, bounds.go.
//   - The state and its queries: state.go, query.go, stored.go, references.go, view.go, export.go,
//     snapshot.go, validate.go, deprecated.go.
//   - The namespace: namespace.go, link.go, copy.go, arrival.go, trash.go, expendable.go, trashpurge.go.
//   - The content of files: write.go, edit.go, upload.go, pool.go, compact.go, dedup.go.
//   - Storage policies: policy.go, copypolicy.go, reconcile.go, ownreplication.go, stripe.go,
//     savings.go.
//   - Access: permit.go, access.go, credentials.go, identity.go, workloads.go, preflight.go,
//     preflights3.go. Unlike policy.go, policies.go is about access policies, as are
//     policypermit.go, sessionpolicy.go, origins.go, bucketaccess.go and objectacl.go.
//     selfservice.go extends grants into the snapshots of directories above them.
//   - S3 objects: objects.go, objectquery.go, objectpermit.go, objectlock.go, folders.go,
//     multipart.go, saves.go, notify.go, reads.go, listen.go.
//   - Mounts and locks: nodes.go (the commands by inode), posix.go, leases.go, sessions.go,
//     exclusive.go, invalidations.go, delegations.go, footprints.go, revocation.go.
//   - The cluster: node.go (DataNodes), member.go (NameNodes), servers.go, maintenance.go,
//     config.go, encryption.go.
//   - Backups and recovery: backups.go, scheduled.go, archived.go, restorable.go, renew.go.
//
// A file of one chunk with three replicas takes about 160 bytes of memory: 80 for
// the inode, 16 for its name, 17 for its place in the tree, 43 for its chunk.
// Remembered answers take some 35 MB on top. Why it is kept that way is told in
// docs/decisions/0011-compact-namespace.md. BenchmarkMillionFiles measures it.
//
// The bytes of commands and snapshots are described in docs/disk-formats.md.
package fsm
