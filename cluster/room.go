package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster/raftdir"
	"github.com/dfs-go/dfs-go/cluster/raftport"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	roomInterval   = time.Second
	handoverPeriod = 30 * time.Second // from letting another member lead to doing it again
	handoverRetry  = 2 * time.Second  // after an attempt that failed
)

// spaceWatch owns the reaction to a full disk: it checks the free space every
// second, and has a leader without any transfer the leadership.
type spaceWatch struct {
	state          *raftState
	leader         *leadership
	port           *raftport.Port
	dir            *raftdir.Dir
	logger         hclog.Logger
	beforeHandOver func() error // for tests; may be nil

	alone atomic.Bool // the disk is full, and nobody else could be found to lead
}

// Room returns nil while this member has room for more log. Otherwise it says
// what to do: Unavailable while another member is about to take over the
// leadership, NoSpace when there is no other.
func (w *spaceWatch) Room() error {
	switch {
	case !w.dir.Full():
		return nil
	case w.alone.Load():
		return dfs.Errorf(dfs.NoSpace, "the disk of NameNode %s is full, and no other can lead: free some space on the disk of its meta-dir", w.state.id)
	}
	return dfs.Errorf(dfs.Unavailable, "the disk of NameNode %s is full; another will lead in a moment", w.state.id)
}

// watchRoom looks after the room until ctx ends.
func (w *spaceWatch) watchRoom(ctx context.Context) {
	var next time.Time // attempt to hand over, at the earliest
	for dfs.Sleep(ctx, roomInterval) == nil {
		before := w.dir.Full()
		now := w.dir.LookForRoom()
		switch {
		case now && !before:
			w.logger.Error("the disk of the meta-dir is full; free some space")
		case before && !now:
			w.logger.Info("the disk of the meta-dir has free space again")
			next = time.Time{} // a disk that fills up anew is another matter
		}
		if !now {
			w.alone.Store(false)
		}
		if !now || !w.leader.IsLeader() {
			continue
		}
		// Handed to another that is full, it would only come back.
		if !w.othersHaveRoom(ctx) {
			w.alone.Store(true)
			continue
		}
		w.alone.Store(false)
		if time.Now().Before(next) {
			continue
		}
		next = time.Now().Add(handoverPeriod)
		if err := w.handOver(ctx); err != nil {
			next = time.Now().Add(handoverRetry)
			w.logger.Warn("the disk is full, and leadership could not be transferred; trying again", "error", err)
		}
	}
}

// handOver lets whoever is fit for it lead.
func (w *spaceWatch) handOver(ctx context.Context) error {
	if w.beforeHandOver != nil {
		if err := w.beforeHandOver(); err != nil {
			return err
		}
	}
	return w.leader.Transfer(ctx, "")
}

// othersHaveRoom tells whether another voter that can be reached has room.
func (w *spaceWatch) othersHaveRoom(ctx context.Context) bool {
	for _, answer := range w.port.ProbeAll(ctx, w.state.otherVoters("")) {
		if answer.Err == nil && !answer.Info.Full {
			return true
		}
	}
	return false
}
