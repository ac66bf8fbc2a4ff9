package member

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	momentInterval = 100 * time.Millisecond // between two samples of the applied index
	maxMoments     = 4096                   // samples; beyond that, every other one is dropped
	requestDelay   = 2 * time.Second        // how long a request may take to reach this NameNode
)

// recollection tells since what time this NameNode remembers the results of all requests. The state knows that
// only as a log index, but a client that retries gives the age of its request as a time. So recollection samples
// the applied index with the clock, to convert one into the other. An entry is applied here only after it was
// proposed, so the resulting time is never too early, even on a NameNode that lags behind or has just started.
type recollection struct {
	mu      sync.Mutex
	moments []moment // the oldest first
}

// moment says that nothing beyond index had been applied at a time.
type moment struct {
	index uint64
	at    time.Time
}

// record adds a moment, unless the applied index has not changed. It drops the moments before oldest, the log index
// up to which the state has forgotten the results of requests.
func (r *recollection) record(now moment, oldest uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.moments); n > 0 && r.moments[n-1].index == now.index {
		return
	}
	r.moments = slices.DeleteFunc(r.moments, func(m moment) bool { return m.index < oldest })
	r.moments = append(r.moments, now)
	if len(r.moments) > maxMoments { // keep every second moment; since can then only return a later time, which is safe
		for i := range len(r.moments) / 2 {
			r.moments[i] = r.moments[2*i]
		}
		r.moments = r.moments[:len(r.moments)/2]
	}
}

// since returns the time of the first moment at which the log index oldest had been applied. The results of all
// requests that were first sent after that time are remembered. It returns false if there is no such moment yet.
func (r *recollection) since(oldest uint64) (time.Time, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i, _ := slices.BinarySearchFunc(r.moments, oldest, func(m moment, index uint64) int {
		return cmp.Compare(m.index, index)
	})
	if i == len(r.moments) {
		return time.Time{}, false
	}
	return r.moments[i].at, true
}

// Recollect samples the applied index regularly, for CheckAge, until ctx ends.
func (p *Proposer) Recollect(ctx context.Context) {
	ticker := time.NewTicker(momentInterval)
	defer ticker.Stop()
	for {
		p.recordMoment()
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (p *Proposer) recordMoment() {
	var oldest uint64
	var now moment
	p.Read(func(s *fsm.State) {
		oldest, _ = s.Memory()
		now = moment{s.AppliedIndex(), time.Now()}
	})
	p.recollection.record(now, oldest)
}

// CheckAge rejects a retried request that is so old that the result of an earlier attempt may have been
// forgotten. Carrying it out could apply it twice. text is the age that the client states, in milliseconds; ""
// skips the check.
func (p *Proposer) CheckAge(request dfs.RequestID, text string) error {
	if text == "" || request == "" {
		return nil
	}
	age, err := strconv.ParseUint(text, 10, 31) // 31 bits of milliseconds are about 25 days
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "%.40q is not the age of a request: milliseconds are needed", text)
	}
	firstSent := time.Now().Add(-time.Duration(age)*time.Millisecond - requestDelay)
	var oldest uint64
	var noneForgotten, resultKnown bool
	p.Read(func(s *fsm.State) {
		oldest, noneForgotten = s.Memory()
		resultKnown = s.Remembers(request)
	})
	since, sampled := p.recollection.since(oldest)
	recentEnough := sampled && firstSent.After(since) // the result of an earlier attempt would still be known
	if noneForgotten || resultKnown || recentEnough {
		return nil
	}
	return Final{dfs.Errorf(dfs.UnknownOutcome,
		"the request was first sent %g s ago, and after so many changes it is not known any more whether it was done: look before you try again",
		float64(age)/1000)}
}
