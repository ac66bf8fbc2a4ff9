// Package writebuffer collects the changes of one file, which is read and written at any offset, and commits them.
// A mount uses a Buffer directly, and client.Draft wraps one.
//
// A buffer is shared if others may write to the file too (Options.Shared). Its owner is the one goroutine that
// changes it. Its log is the bytes that were written in ascending order; it has nothing to do with the Raft log.
// The staging is the open upload that takes the full chunks of the log. The layout says in which chunks the
// committed bytes lie; a window is one range of it.
//
// Start reading at buffer.go. The other files:
//
//   - store.go holds the changed bytes. What is written in ascending order goes to the DataNodes at once. All else
//     waits in a spool (spool.go), within the bounds of a Scratch. changes.go knows where each range is.
//   - read.go is for the owner of a Buffer, and reader.go for other goroutines. layout.go has what both know of
//     the committed file.
//   - commit.go replaces the content of a file that nobody else has changed. merge.go commits only the changed
//     ranges of a shared one, and save.go makes several commits one version.
//   - rejection.go keeps changes that the cluster has rejected, and late.go keeps a late commit from overwriting others.
package writebuffer
