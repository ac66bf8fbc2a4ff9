// Package renewal begins a new generation, or history, of a cluster from one stopped NameNode. Restore creates
// the NameNode's meta-dir from a backup. Recover continues from the NameNode's own log when the majority of its
// Raft group is lost.
//
// Both write a note, renewal.json, before they change anything, and remove it at the end. The daemon refuses a
// meta-dir that still has the note (RefuseHalfDone).
package renewal
