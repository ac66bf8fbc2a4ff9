//go:build linux

package faults

import (
	"os"
	"testing"

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

func TestMain(m *testing.M) { os.Exit(faults.Main(m)) }

// slowRounds is the rounds of a scenario in which one takes about a minute, not seconds.
func slowRounds(t *testing.T, fallback int) int {
	t.Helper()
	return faults.Count(t, "DFS_FAULT_SLOW_ROUNDS", faults.Count(t, "DFS_FAULT_ROUNDS", fallback))
}
