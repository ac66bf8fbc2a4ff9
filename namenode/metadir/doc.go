// Package metadir is the directory of one NameNode: whose it is, whether it is still
// the one that was opened, and the state machine that Raft applies its log to and whose
// snapshots lie there as plain documents, too.
//
// Lock order: the lock file, held against other processes from Open or Lock to Close, then Dir.mu,
// which is held while identity.json is written and synced.
package metadir
