//go:build linux

package system

// knownFailures are faults of the product that await their fix. A violation whose line matches is
// logged, and does not fail the test. The commit that fixes one removes its row.
var knownFailures = []struct{ what, pattern string }{}
