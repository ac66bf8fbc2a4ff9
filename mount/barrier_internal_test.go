//go:build linux

package mount

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
)

// countFunc stands in for the kernel's count of unanswered requests.
type countFunc func() int

func (count countFunc) ReadFile(string) ([]byte, error) { return fmt.Appendln(nil, count()), nil }

func (countFunc) Close() error { return nil }

func TestTheBarrierWaitsForEachRequestThatIsNotServed(t *testing.T) {
	const givesUp = 1 + barrierRounds*barrierPolls
	// The request that waits is being served. Each kernel gets the number of the poll, from 1 on.
	for _, c := range []struct {
		name   string
		kernel func(b *barrier, own *backlog, poll int) (unanswered int)
		polls  int
	}{
		{"nothing is on its way", func(*barrier, *backlog, int) int { return 1 }, 1},
		{"a page is answered", func(_ *barrier, _ *backlog, poll int) int { return max(4-poll, 1) }, 3},
		{"a request arrives, and blocks", func(b *barrier, _ *backlog, poll int) int {
			if poll == 2 {
				b.enter()
			}
			return 2
		}, 3},
		{"requests that come and go hide no page", func(b *barrier, _ *backlog, poll int) int {
			b.enter()
			if poll > 1 {
				b.leave()
			}
			return 2
		}, givesUp},
		{"a page of the file waits for its turn", func(b *barrier, own *backlog, poll int) int {
			switch poll {
			case 1:
				own.add(new(mappedWrite))
				b.enter()
			case 5:
				own.setOverdue()
			}
			return 2
		}, 5},
		{"a busy program pauses only for want of a response", func(b *barrier, _ *backlog, _ int) int {
			if !b.responses.TryRLock() {
				return 1
			}
			b.responses.RUnlock()
			return 2
		}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, own, polls := &barrier{log: hclog.NewNullLogger()}, new(backlog), 0
			b.connection = countFunc(func() int {
				polls++
				return c.kernel(b, own, polls)
			})
			b.enter()
			b.await(own)
			b.respond()
			if polls != c.polls {
				t.Errorf("%s: the barrier has asked %d times; want %d", c.name, polls, c.polls)
			}
		})
	}
}
