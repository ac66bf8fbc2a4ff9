// Package downloads remembers, in the memory of a leader, which chunks it has located for readers.
// A download outlasts the replacement of its file by that: its chunks are held back from garbage
// collection, and its reader gets new access tokens for them.
package downloads
