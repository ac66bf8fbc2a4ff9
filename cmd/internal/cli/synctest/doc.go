// Package synctest tests dfs sync against other programs: rsync as the reference for its
// behaviour, and PostgreSQL as a reader of what it has copied. A round-trip test also copies a file server's tree
// into a cluster and out again in every way, including each kind of restore. The package has only tests.
//
// For a longer run of the comparison with rsync, or to repeat one seed:
//
//	go test -run Rsync ./cmd/internal/cli/synctest -seeds 1-500
//
// The round trip has a fresh seed each time, and needs root. -trip-seed repeats one.
package synctest
