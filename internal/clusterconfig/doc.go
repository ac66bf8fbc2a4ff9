// Package clusterconfig says which settings belong to a cluster, and which value of each applies.
//
// A value has one of three sources: 'dfs admin config set', the local configuration of a node (its
// config file, variables and flags), or the default. The replicated state holds the first two as a
// Table. Where they disagree, the value that deletes least applies. A setting that has no such
// order is per server: a local value applies on its own machine.
//
// keys.go defines each setting, and validate.go checks a value from any source. table.go changes a Table,
// resolve.go reads one, and values.go has the result, which tasks read. sparing.go delays what a new value
// deletes, and words.go explains values. Nothing here does I/O.
package clusterconfig
