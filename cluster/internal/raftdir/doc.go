// Package raftdir keeps what a member of the group must not forget, in its
// directory:
//
//	raft.db         the term, the vote, all but the newest entries    store.go, vote.go
//	raft.journal    the newest entries, in front of raft.db           journal.go, cluster/internal/wal
//	snapshots/      states of the state machine, as raft stores them  snapshots.go
//	incoming-*.tmp  snapshots that leaders are sending                incoming.go
//
// Open opens the directory of a member that is about to run, and refuses what is
// damaged, incomplete or replaced (dir.go). Raft reads and writes entries through
// Dir.Log, which caches them, and lets a snapshot take the place of entries that
// contradict it (log.go). space.go reserves disk space, so that terms and votes can
// still be written when others have filled the disk.
//
// Salvage, Look and Seed are for the directory of a member that does not run.
//
// All bytes of a snapshot pass through snapshots.go, on their way to the disk in
// Snapshots.Create and back in Snapshots.Open: whoever wants to compress them
// begins there, and with Arrival.Verify, which reads one before raft has it.
//
// # Lock order
//
//	votes.writing     held during a commit to raft.db; then votes.mu
//	Incoming.reading  held while Config.Verify reads a snapshot
//	Incoming.mu       held while asking for free space, and while closing a connection of raftport
//
// votes.mu and stats.mu are leaves. The locks of the log are in package wal.
package raftdir
