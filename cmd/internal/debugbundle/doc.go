// Package debugbundle writes the archive of 'dfs debug bundle': what all daemons of a cluster say
// of themselves, at a time when some of them may say nothing. It asks through client/admin.
//
// Where to start: Write.
package debugbundle
