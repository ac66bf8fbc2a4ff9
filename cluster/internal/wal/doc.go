// Package wal puts a journal in front of a raft.LogStore whose transactions are
// expensive. An append is one write and one fdatasync of the journal. A background
// goroutine, the mover, copies the accumulated entries in one transaction to that
// LogStore, "the store behind" (Log.base). To carry entries means to copy them there:
// a checkpoint. Entries that are not carried yet are pending.
//
// # What holds at any time
//
//   - An entry is in the journal or in the store behind, mostly in both. It is
//     durable in one of them before StoreLogs returns, and readable from memory
//     until it is in the store behind.
//   - StartLogs returns before the fdatasync, which goes on in the background. Until
//     the fdatasync has ended, no other change begins and its entries are not carried.
//   - The journal holds only appends of consecutive entries. Any other change (a deletion,
//     or entries that do not follow the last one) goes directly to the store behind,
//     after all entries were carried and the journal was emptied. So replaying the
//     journal from its beginning never brings back a deleted entry.
//   - A process appends only to a journal that it has emptied itself: Open carries
//     the entries that the previous process left.
//
// # A torn tail is not damage
//
// A record is written only after the fdatasync of the previous record. So a broken record
// that is followed by a valid header was once durable: it is damaged, and Open refuses the
// journal. A broken record that nothing follows may never have been acknowledged, and is
// dropped as torn. So that a durable record is seldom the last, a mark (a header without
// entries) is written after it. The mark is not synced, and the next record overwrites it.
//
// Two more measures keep damage from passing for a torn tail. An idle journal is emptied.
// And the journal's head holds a limit: the last index that the store behind may hold
// without a record in the journal. So Open notices if the journal has lost carried records.
//
// One case remains: if a power failure loses the mark of the last record, and exactly that
// record is damaged, it is taken for torn. The other members still have its entries.
//
// # What each crash leaves
//
//	while the first journal is made   it is made again: the store does not name one yet
//	while a record is written         the record is whole or dropped; it was not acknowledged
//	after the fdatasync               the record is there, with or without its mark
//	while the mover writes            the store has all or nothing; Open carries the rest
//	                                  and compares what both have
//	while the journal is emptied      one sector, with a generation that all checksums cover,
//	                                  is old or new; if it is torn, Open refuses
//	before a deletion                 the entries are still there; nobody was told otherwise
//	during Open                       all of this again
//
// A failed write or fdatasync is final: the kernel may show pages that never reached the
// disk. Only a write that finds the disk full is repeated, at the same place.
//
// # Lock order
//
//	Log.changes   one change at a time; held while the journal is written and synced
//	Log.carrying  one transaction of the store behind at a time
//	Log.mu        the pending entries; never held while writing
//
// Files: record.go (the format), scan.go (reading a journal that may be torn or
// damaged), file.go (writing it), log.go (the raft.LogStore), background.go
// (StartLogs), carry.go (the mover), open.go (what the last process left).
package wal
