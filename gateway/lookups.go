package gateway

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Each lookup goes into the audit log of a NameNode under the name of the gateway, and a stranger is
// not to flush that log. So the lookups of names that the gateway does not know have a budget, which
// only those spend that find nothing.

const (
	maxLookups    = 64 // of unknown keys, at once
	lookupWait    = 20 * time.Second
	missesPerSec  = 10
	missesAtFirst = 256
)

var errTooManyLookups = dfs.Errorf(dfs.OverLimit, "this gateway is asked for too many keys that it does not know yet; try again")

func newLookupBudget() *rate.Limiter { return rate.NewLimiter(missesPerSec, missesAtFirst) }

// admitLookup waits for the turn of a name. The caller tells done how its lookup has ended.
func (g *Gateway) admitLookup(name string) (done func(error), _ error) {
	budget := g.unknownNames
	if dfs.IsTemporaryID(name) { // new ones come all the time, and must not wait for a program with a wrong key
		budget = g.unknownTemporary
	}
	ctx, cancel := context.WithTimeout(g.ctx, lookupWait)
	defer cancel()
	if g.strange.Acquire(ctx, 1) != nil {
		return nil, errTooManyLookups
	}
	if budget.Tokens() < 1 {
		g.strange.Release(1)
		return nil, errTooManyLookups
	}
	return func(err error) {
		if dfs.Hidden(err) {
			budget.Reserve() // lookups that ran side by side may leave a debt
		}
		g.strange.Release(1)
	}, nil
}

// staysMissing tells whether an access key ID that was not found needs no further lookup. Its program
// may go on trying, and must neither spend the budget nor be told to try again. A temporary credential
// never comes back. A key may be made at any moment, so it is looked up while the budget is ample.
func (g *Gateway) staysMissing(accessKey string) bool {
	at, missed := g.missed.Get(accessKey)
	if !missed {
		return false
	}
	if dfs.IsTemporaryID(accessKey) {
		return time.Since(at) < signersFor
	}
	return time.Since(at) < time.Second && g.unknownNames.Tokens() < missesAtFirst/2
}
