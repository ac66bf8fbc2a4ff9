// Package logsink keeps a log that nobody reads from holding up whoever writes
// to it. A Sink takes lines into a bounded memory and never blocks; a goroutine
// of its own hands them to the real output. While that takes none (its reader
// stands still, has ended, or the disk is full) the oldest lines make room for
// the newest, and how many are missing is said in their place as soon as
// somebody reads again. It also remembers its latest lines, for a debug bundle.
//
// Where to start: Sink.Write and Sink.run.
package logsink
