// Package metadir manages the meta-dir, the directory of one NameNode. It records which NameNode owns the
// directory, and detects when the directory was moved or replaced. It also adapts the state machine to Raft, and
// writes each snapshot into the directory as plain JSON documents.
//
// Lock order: the lock file, held against other processes from Open or Lock to Close, then Dir.mu,
// which is held while identity.json is written and synced.
package metadir
