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
//     that has ended, no other change begins and its entries are not carried.
//   - The journal holds appends only, each entry after the one before it. All
//     else (deleting, storing what does not follow the last entry) is done by the
//     store behind, after everything was carried there and the journal was
//     emptied. So to carry the journal again, from its beginning, never brings
//     back what was deleted.
//   - A process appends only to a journal that it has emptied itself: Open carries
//     what the last one left.
//
// # A torn tail is not damage
//
// A record is written only after the fdatasync of the one before. So any record,
// however broken, that is followed by the header of another one was durable: then
// Open refuses. Only what nothing follows was perhaps never acknowledged. To make
// this rare, a mark, a header without entries, is written behind a record once it is
// durable, without an fdatasync of its own; the next record takes its place.
//
// Two more things narrow that gap. A journal at rest is emptied, and the first sector
// says how far the store behind may reach, so a journal that has lost carried records
// is noticed. What remains: a record of the last second before a power failure is taken
// for torn if exactly that record is damaged. The other members still have it.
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
