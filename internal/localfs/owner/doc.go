// Package owner finds out which daemon a local directory belongs to, from its identity.json and the files beside it.
// That keeps a daemon from starting in the directory of another, or in one that holds the only copy of a namespace.
// The package also opens local files without hanging on a FIFO or a device (read.go). It writes nothing.
package owner
