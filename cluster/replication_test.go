package cluster

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestReturningMemberCatchesUpAtOnce, however long raft would pause after so many failures.
func TestReturningMemberCatchesUpAtOnce(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		late := others(nodes, leader)[0]
		for _, absence := range []time.Duration{12 * time.Second, 25 * time.Second} {
			late.crash()
			time.Sleep(absence)
			apply(t, nodes, absence.String())
			began := time.Now()
			awaitEntry(t, late.start(), absence.String())
			if took := time.Since(began); took > time.Second {
				t.Errorf("after %s away it got its entries in %s", absence, took)
			}
		}
	})
}
