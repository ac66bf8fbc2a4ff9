// Package synctest tests dfs sync against other programs: rsync as the reference for its
// behaviour, and PostgreSQL as a reader of what it has copied. It also takes the tree of a file server
// in and out by every way, among them each kind of restore. It has only tests.
//
// For a longer run of the comparison with rsync, or to repeat one seed:
//
//	go test -run Rsync ./cmd/internal/cli/synctest -seeds 1-500
//
// The round trip has a fresh seed each time, and needs root. -trip-seed repeats one.
package synctest
