// Package owner tells whose a directory is, by its identity.json and by what
// lies beside it, so that no daemon settles in the directory of another, or in
// one that holds the only copy of a namespace. It only reads.
package owner
