// Package snapshot is the frame of a snapshot: the names of its two documents, the header that
// both begin with, and the tar stream that holds them. What else they say belongs to package fsm
// and its tables; how it is spelt, to package document.
//
//   - header.go: the formats, and how a snapshot of a later version is recognised
//   - archive.go: both documents in one stream
package snapshot
