// Package storage is what the replicated state knows of stored data: which chunks there are, which
// DataNodes hold them, and what may be deleted. It has the steps that change chunks, uploads
// (package upload) and DataNodes (package fleet) together. It knows no paths and no files: to this
// package, a file is only a reference on each of its chunks.
//
// Terms:
//
//   - Garbage is a known chunk that no file and no open upload uses, and that a DataNode still holds.
//   - An orphan is a replica that a DataNode has reported, of a chunk that the state does not know.
//   - A replica is unconfirmed while only a client's commit has named it, and its DataNode has not reported it.
//   - To seal a chunk is to make it the next chunk of an upload's file. To seal a stripe is to accept its parity.
//   - A pool is a run of chunk IDs that are reserved in advance for files of one chunk.
//   - A restore or a recovery gives up the cluster's history after some point. Chunk IDs that this history may
//     have issued are lost. Orphans with a lost or unissued ID are kept aside: only an operator deletes them.
//   - A stripe is data chunks and the parity chunks computed from them. Both kinds are its shards.
//   - A chunk is promised while it is allocated to an open upload, and no DataNode holds it.
//   - To settle a chunk is to turn it into garbage, or forget it, if nothing uses it any more.
//   - A level is a feature level of the state (package fsm). A clock is its time, in Unix milliseconds.
//
// Files:
//
//   - chunkmap.go: the tables, and when a chunk becomes garbage
//   - upload.go, pool.go: how chunks are allocated and sealed; check.go: the checks before that
//   - content.go: compressed and deduplicated chunks
//   - report.go: what DataNodes say they hold; sweep.go: how a forgotten DataNode is removed
//   - stripe.go, replacestripe.go: chunks that parity protects; striperecord.go: their records
//   - backups.go, backupmarks.go, garbageage.go: which garbage the namespace backups may refer to
//   - lost.go, adopt.go: chunks and stripes of a history that was given up
//   - reader.go, unused.go: what may be asked without changing anything
//   - snapshot.go, validate.go: the records, and what is checked when they are read
package storage
