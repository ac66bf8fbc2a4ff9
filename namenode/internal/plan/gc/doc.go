// Package gc finds what no file and no upload uses any more, and decides
// which DataNodes are to give it up. It knows no network, no Raft and no clock:
// it is given the state and the time, and returns what to do.
//
// # The steps from a deleted file to free space
//
//  1. The state machine counts the references to each chunk (fsm/storage/chunkmap.go). When no file, upload
//     or stripe uses a chunk any more, the chunk becomes garbage, and is marked with that log index.
//     A file in the trash or in a snapshot still uses its chunks.
//  2. Each second the leader notes its applied index in a Grace. Garbage is old enough once its index
//     was noted reclaim-grace ago, by the leader's monotonic clock. A new leader begins that time anew.
//  3. The leader has the state record each new namespace backup, confirms that it still leads, and
//     calls Plan with a copy of the state.
//  4. Plan passes over what a Hold keeps: chunks that a recent backup may refer to, or that a download
//     may still need. A DataNode with less than a fifth of its space free gives those up as well, the
//     chunks of the newest backup last.
//  5. The command queue delivers the rest to the DataNodes, as delete commands (package commands).
//  6. Each DataNode reports the replicas as gone. The state forgets a chunk with its last replica.
//
// An orphan is a replica of a chunk that the state does not know, as on a disk that was away while the
// chunk was deleted. It takes the same steps, counted from its first report.
//
// # What holds at any time
//
//   - Garbage stays garbage: a history issues each ID once, and no command brings a reference back.
//     So a delete command is right however late it runs, and whichever leader has sent it.
//   - A DataNode is told to delete only what it has itself reported, and only while its reports and the
//     state agree.
//   - An orphan whose ID was never issued is not deleted. It comes from a history that this state
//     lacks, and a recovery may want it back.
//   - Nothing is planned while the leader has proof that the NameNodes were rolled back. Decision 0010
//     says what else protects the chunks then.
//
// # Why the simple ways fail
//
// To delete the chunks with their file breaks each download that is under way, and forgets the
// replicas on DataNodes that are down. It also makes every namespace backup useless at the first
// deletion, because a backup holds only the IDs of chunks.
//
// To delete whatever a DataNode holds and the state lacks destroys the newest files as soon as a
// NameNode starts from an old state.
//
// To measure the grace by the time in the log trusts the clock of an earlier leader. One that was
// behind would make fresh garbage look old.
//
// # Files
//
//   - plan.go: Plan chooses replicas of garbage, and orphans, that are old enough
//   - grace.go: Grace tells what is old enough, by the caller's own clock
//   - hold.go: Hold tells what stays for longer, while a DataNode has space
//   - command.go: Command lists the chunks that a DataNode is to delete
package gc
