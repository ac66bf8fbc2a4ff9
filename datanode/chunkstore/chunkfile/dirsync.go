package chunkfile

import "sync"

// syncGroup lets concurrent writers of one directory share an fsync. The first caller leads a round: it waits
// for the previous fsync to end, and then runs the next one. Callers that arrive before that fsync begins have
// already renamed their files, so it serves them too.
type syncGroup struct {
	mu      sync.Mutex
	running *syncRound // the latest that has begun; guarded by mu
	next    *syncRound // has not begun; guarded by mu
}

type syncRound struct {
	done chan struct{}
	err  error // set before done is closed
}

// do returns after an fsync that began after the call.
func (g *syncGroup) do(fsync func() error) error {
	g.mu.Lock()
	round, previous := g.next, g.running
	leads := round == nil
	if leads {
		round = &syncRound{done: make(chan struct{})}
		g.next = round
	}
	g.mu.Unlock()
	if leads {
		g.lead(round, previous, fsync)
	}
	<-round.done
	return round.err
}

func (g *syncGroup) lead(round, previous *syncRound, fsync func() error) {
	if previous != nil {
		<-previous.done
	}
	g.mu.Lock()
	g.running, g.next = round, nil // later callers may have renamed too late for this fsync
	g.mu.Unlock()
	round.err = fsync()
	close(round.done)
}
