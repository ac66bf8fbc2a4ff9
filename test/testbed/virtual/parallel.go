package virtual

import "testing"

// Parallel is t.Parallel and Run. A test with a cluster spends most of its real time in fsync.
func Parallel(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Parallel()
	Run(t, test)
}
