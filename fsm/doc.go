// Package fsm is the replicated state machine: the namespace, the chunks, the
// open uploads, the nodes and the memory of requests.
//
// Every NameNode holds a Machine and feeds it the same log entries in the same order, so all hold
// the same State. This package has no raft.FSM. That is StateMachine in
// namenode/metadir/statemachine.go, which hands the committed entries to a Machine, and saves and
// restores its snapshots.
//
// # The steps of a commit
//
//  1. A handler on the leader builds a Command. It stamps into it whatever the NameNodes could not
//     derive alike, such as the DataNodes for a chunk. EncodeRequest adds the cluster's time, the
//     caller, and the request ID that the client keeps for all its retries.
//  2. The leader's proposer joins the commands that are waiting into one log entry (EncodeGroup).
//     Raft commits the entry once a majority has synced it.
//  3. Every NameNode calls Machine.ApplyGroup. For each command, that advances the state's clock to
//     the stamp, and looks the request ID up. A known ID gets its first result, and nothing else happens.
//  4. A new command must pass these checks, in this order: its feature level, the caller's key, the
//     lease of an exclusive mount, the caller's rights (permit), and the delegations of others.
//  5. The command's apply validates it against the state, and then changes the state.
//  6. The result is remembered under the request ID, and so is a rejection. The exception is
//     dfs.OverLimit, which a retry may overcome. On the leader, the result goes to the waiting handler.
//
// # What holds at any time
//
//   - Only Apply changes the state, and it uses no clock, no randomness, no I/O and no map order.
//   - A command is all or nothing. There is no rollback: apply validates everything before its first
//     change. A rejection is a typed error, the same on every NameNode.
//   - No reader sees the state between two commands of one entry.
//   - A request ID takes effect once. The last request.Max results are part of the state and of its
//     snapshots, so every leader knows them. The leader answers a retry whose result may have been
//     forgotten with dfs.UnknownOutcome.
//   - An entry keeps its meaning for ever. New behaviour depends on the feature level, which is part
//     of the state, and never on the version of the binary.
//   - A Machine that cannot decode an entry halts. It applies nothing more, and writes no snapshot.
//
// # Why the simple ways fail
//
// To validate in the handler and apply blindly races with the entries that are ahead in the log: one
// of them may delete the directory, or revoke the caller's right.
//
// To retry without a request ID applies a change twice. A leader can fail after the commit and before
// its response, and the client cannot tell that from a request that never arrived. To remember the
// results on the leader alone forgets them in just that failover.
//
// To read the clock in Apply, or to skip an entry that cannot be decoded, makes the NameNodes differ
// without an error. The next failover would then change what users see.
//
// # Terms
//
//   - A key is a user's identity, with grants (rights on paths). An object's key is its S3 name.
//   - A level is a feature level (level.go). dfs.Level011 and dfs.Level012 are named after the releases
//     0.11 and 0.12, and are the levels 12 and 13.
//   - A tail is optional fields that a later level has added at the end of a command (codec.Tail).
//   - A late upload is begun with dfs.Conditions, which some messages call terms. Its path is resolved
//     at the commit, and not at the beginning.
//   - A pool is chunk IDs that are reserved in advance for small files (content_pool.go).
//   - A record is a tree.Inode. A slot is the place of an object's key in the tree.
//   - An alias is the name in the tree of an object whose key cannot be its name.
//   - A layout is one arrangement of a file's content in chunks. An extent is a range of a file that
//     is read from one chunk.
//   - The operator is the caller with the key "". The grant all-users lets a key pass every Unix mode.
//   - A sealed secret is encrypted under the cluster's secret. A sealed chunk was named by a commit.
//   - The clock is the state's time, in Unix milliseconds.
//   - An implicit directory was made only as a parent, and can be pruned once it is empty.
//   - A pin keeps an open file readable after it is deleted. It belongs to a session, which is a lease.
//   - Something is private if it has an owner and its mode excludes others. It is closed to a caller
//     whom that mode shuts out (access_private.go).
//   - A bucket is a directory that S3 addresses. It may have an owner and settings, and lie inside another.
//
// # Idioms
//
//   - cmp.Or(a, b, c) of errors runs all the checks, and returns the first error.
//   - A comparison with a level keeps the old behaviour for the entries that were written below it.
//   - In a method code, x is a codec.Coder: the same calls write the fields or read them.
//   - A variable q is an access.Request: one S3 action on one resource, to be authorized.
//
// # Files
//
// state.go has the replicated data, in type tables. Its parts with rules of their own are the
// packages tree, storage (with chunk, upload and fleet), lease, event, access and request.
// Three types work on the tables, which know none of them:
//
//   - State answers read-only queries (query.go, references.go; stored.go has their terms).
//     View is a State as one caller may see and change it (view.go, access_permit.go).
//   - transaction is one command being applied. It owns the caller's rights, the checks of
//     conditions, and the events (transaction.go).
//   - snapshotCodec writes, reads and validates files.json and nodes.json (snapshot.go,
//     validate.go). Package document has their syntax, and package snapshot their frame.
//
// A command's methods are code (encodes and decodes it), permit (authorizes the caller; without it the
// command is for admins) and apply. Some have tailLevel (the level that their optional fields need),
// grows (they may be refused when memory is short) and settleACL (access_objectacl.go).
//
// machine.go has Apply. command.go numbers the commands for ever; entry.go and the packages envelope
// and codec encode them. A command's struct, encoding, permit and apply are in one file.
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
