package raftport

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// TestTerms: the term of others grows as fast as elections can make it, and no
// faster.
func TestTerms(t *testing.T) {
	own, now, asked := uint64(10), time.Unix(1e9, 0), 0
	terms := newTerms()
	terms.current, terms.now = func() uint64 { return own }, func() time.Time { return now }
	var told func(uint64)
	terms.ask = func(_ string, f func(uint64)) { asked, told = asked+1, f }
	good := func(term uint64) {
		t.Helper()
		if err := terms.check(term, nil); err != nil {
			t.Error(err)
		}
	}
	bad := func(term uint64) {
		t.Helper()
		wantCode(t, terms.check(term, nil), dfs.Invalid)
	}
	good(1)
	good(10 + maxTermJump)
	bad(11 + maxTermJump)
	bad(1<<64 - 1)
	if asked != 1 {
		t.Errorf("the members were asked %d times within a second", asked)
	}
	own = 10 + maxTermJump // it was believed
	bad(11 + maxTermJump)  // in the same hour
	now = now.Add(termPeriod)
	good(11 + maxTermJump)
	good(10 + 2*maxTermJump)
	const far = 1 << 40
	bad(far)
	if asked != 2 {
		t.Errorf("the members were asked %d times", asked)
	}
	told(far - 3)
	good(far)
	bad(far + maxTermJump)
	told(1<<64 - 2)
	bad(1<<64 - 1) // whatever they say

	for _, c := range []struct {
		said    []uint64
		members int
		want    uint64
	}{{nil, 3, 0}, {[]uint64{9}, 3, 0}, {[]uint64{9, 3}, 3, 3}, {[]uint64{3, 9, 8}, 3, 8}, {[]uint64{9}, 1, 9}, {[]uint64{9, 9}, 4, 0}, {[]uint64{9, 1, 9}, 4, 1}} {
		if got := majorityTerm(c.said, c.members); got != c.want {
			t.Errorf("of %d members %v say their term, and most have reached %d", c.members, c.said, got)
		}
	}
}
