// Package offsite makes, verifies, restores and prunes the restore points of an archive.
//
// It knows a cluster only as a Snapshot to read and a Destination to write; package site provides
// both. Package archive has the format, and package target the stores.
//
// A run adds one restore point, or point for short, and a runner is the process that makes runs. The base of a run
// is the newest point that it can read. A point lists pages, and a page lists entries: files and directories. A blob
// is a compressed piece of a chunk, and a pack is an object with many blobs. A checkpoint lists the blobs that an
// unfinished run has stored, and a note names damaged packs. A cold object must be thawed before it can be read.
//
// The deletion check stops a run or a prune if too many files have vanished. To mend a cluster is to store its lost
// chunks again, from the archive. A rehearsal is the dry run that a forced restore makes before it writes.
//
//   - run.go, send.go: a run, in three walks of one snapshot. index.go is what it knows of the archive.
//   - unused.go: the overwritten parts of chunks, which a run stores too
//   - census.go: the deletion check, for runs and prunes
//   - restore.go, local.go: a restore, and a local Destination; existing.go: what is in the place of a file
//   - parents.go: the permissions of directories that a restore needs, and does not bring
//   - rehearsal.go: which files a forced restore replaces without the trash
//   - mend.go: lost chunks of a cluster; finder.go finds their bytes, and lostchunk.go joins them
//   - sharing.go: which restored files share chunks
//   - omissions.go, versions.go: what a run cannot read; what a restore brings besides files
//   - verify.go, notes.go: finding and recording damage
//   - prune.go, history.go: which points stay
package offsite
