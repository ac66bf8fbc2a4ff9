package gateway

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A lookup asks the NameNodes for the secrets of an access key ID. Each lookup goes into the audit log of a
// NameNode under the name of the gateway, and an unauthenticated caller must not be able to flood that log. So
// lookups of IDs that the gateway does not know are rate limited. Only a lookup that finds nothing (a miss) spends
// a token of that budget.

const (
	maxLookups   = 64 // of unknown keys, at once
	lookupWait   = 20 * time.Second
	missesPerSec = 10
	missBurst    = 256
)

var errTooManyLookups = dfs.Errorf(dfs.OverLimit, "this gateway is asked for too many keys that it does not know yet; try again")

func newLookupBudget() *rate.Limiter { return rate.NewLimiter(missesPerSec, missBurst) }

// admitLookup waits until an unknown access key ID may be looked up, or fails if the budget is spent. The caller
// must pass the result of its lookup to done.
func (g *Gateway) admitLookup(name string) (done func(error), _ error) {
	budget := g.keyMisses
	if dfs.IsTemporaryID(name) {
		// New temporary credentials come all the time. With a budget of their own, a program that keeps
		// trying a wrong key cannot lock them out.
		budget = g.temporaryMisses
	}
	ctx, cancel := context.WithTimeout(g.ctx, lookupWait)
	defer cancel()
	if g.lookupSlots.Acquire(ctx, 1) != nil {
		return nil, errTooManyLookups
	}
	if budget.Tokens() < 1 {
		g.lookupSlots.Release(1)
		return nil, errTooManyLookups
	}
	return func(err error) {
		if dfs.Hidden(err) { // a miss
			budget.Reserve() // spends a token, even if concurrent lookups have emptied the budget
		}
		g.lookupSlots.Release(1)
	}, nil
}

// staysMissing tells whether an access key ID that was recently not found can be refused without another lookup. A
// program with a wrong key may go on trying, and must neither spend the budget nor be told to try again. A
// temporary credential never comes back, so its miss is remembered for signersTTL. A key may be created at any
// moment, so its miss counts only for a second, and only while less than half of the budget is left.
func (g *Gateway) staysMissing(accessKey string) bool {
	at, missed := g.missed.Get(accessKey)
	if !missed {
		return false
	}
	if dfs.IsTemporaryID(accessKey) {
		return time.Since(at) < signersTTL
	}
	return time.Since(at) < time.Second && g.keyMisses.Tokens() < missBurst/2
}
