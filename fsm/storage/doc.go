// Package storage is what the replicated state knows of stored data: which chunks there are, which
// DataNodes hold them, and what may be deleted. It has the steps that change chunks, uploads
// (package upload) and DataNodes (package fleet) together. It knows no paths and no files: a file
// is a reference to it.
//
//   - chunkmap.go: what there is, and when a chunk becomes garbage
//   - upload.go, pool.go: how chunks are allocated and sealed; check.go: what is refused before
//   - report.go: what DataNodes say they hold; sweep.go: how a forgotten one is removed
//   - stripe.go: chunks that parity protects; striperecord.go: their records
//   - backups.go, backupmarks.go: which garbage the namespace backups may refer to
//   - lost.go: chunks of a history that was given up
//   - reader.go, unused.go: what may be asked without changing anything
//   - snapshot.go, validate.go: the records, and what is checked when they are read
package storage
