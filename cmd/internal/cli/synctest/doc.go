// Package synctest tests dfs sync against other programs: rsync as the reference for its
// behaviour, and PostgreSQL as a reader of what it has copied. It has only tests.
//
// For a longer run of the comparison with rsync, or to repeat one seed:
//
//	DFS_SYNC_SEEDS=1-500 go test -run Rsync ./cmd/internal/cli/synctest
package synctest
