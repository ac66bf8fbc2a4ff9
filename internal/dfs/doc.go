// Package dfs is the vocabulary of the system: the identifiers, paths,
// checksums, error codes and limits that every other package speaks of.
//
// A key is the identity of a user, with its secret and its grants, except where an S3 object's key is meant. A level
// is a feature level of the cluster; the constant Level012 is level 13, named after release 0.12. "The log" of the
// NameNodes is their Raft log, and "the state" is what their state machine builds from it.
//
// Text from outside (a path, a chunk ID, a node ID) is parsed here, once, at
// the edge; the rest of the code takes the parsed types and trusts them. The
// package imports only the standard library and nothing of this module.
package dfs
