package chunkstore

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A directory that is out of service is in one of two states:
//
//	failed  it was lost through errors, and is still there. It is left alone, or a dying disk would
//	        come and go.
//	away    it was found missing or locked, or AddDir has asked for it.
//
// A failed directory becomes away when its disk is unmounted. When a directory that is away appears again, it
// is loaded as a new volume, which replaces the old one. If loading fails, the directory counts as failed
// again.

// absence is the state of a volume that is out of service. Store.managing guards all but away.
type absence struct {
	away         atomic.Bool // false: the directory has failed
	searcher     *disk.Disk  // runs the tasks that look for the directory, since the volume's own Disk is closed
	loggedReason string      // the last reason for staying out of service that was logged
}

// ReattachDirs takes the directories back into service whose disks have been mounted since they
// were found missing. It is to be called every few seconds, and returns when they are loaded or ctx ends.
func (s *Store) ReattachDirs(ctx context.Context) {
	for _, v := range s.listed() {
		if v.Serves() || s.Ready() != nil {
			continue
		}
		if s.managing.Acquire(ctx, 1) != nil {
			continue
		}
		err := s.reattach(ctx, v)
		failed := err != nil && ctx.Err() == nil
		if failed && err.Error() != v.absence.loggedReason {
			v.absence.loggedReason = err.Error()
			v.Log.Warn("the data directory stays out of service", "why", err)
		}
		s.managing.Release(1)
	}
}

// reattach replaces a volume that is out of service, if its directory has returned. Otherwise the error says
// why the volume stays out of service. The caller holds managing.
func (s *Store) reattach(ctx context.Context, old *volume) error {
	if old.retired.Load() {
		return nil
	}
	select {
	case <-old.Close(old.segments.Close): // from then on its disk can be unmounted
	default: // a task of the old volume still hangs
		return errors.New("its disk does not respond")
	}
	if err := s.lookFor(old); err != nil {
		old.absence.away.Store(true)
		return err
	}
	if !old.absence.away.Load() { // the directory is there, but it has failed and has not been away since
		return errors.New("it has failed; to try it again, unmount and mount its disk, or use 'dfs admin disk add'")
	}
	if len(s.volumes()) == MaxDirs {
		return fmt.Errorf("this DataNode has attached %d data directories since its start, which is the limit; restart it", MaxDirs)
	}
	v := newVolume(old.Dir, s.config, s.catalog)
	content, err := s.loadReturned(ctx, v, old)
	if err != nil {
		v.Close(v.segments.Close)
		tryAgain := ctx.Err() != nil || disk.IsShortage(err) // the disk is not at fault
		old.absence.away.Store(tryAgain)
		return err
	}
	v.compacting.Lock() // compaction would discard what is not held yet
	defer v.compacting.Unlock()
	s.replace(old, v)
	s.recordKinds()
	if err := s.holdReturned(ctx, content); err != nil {
		v.lose(err)
		v.absence.away.Store(true)
		return err
	}
	v.Log.Info("the data directory is back in service", "chunks", s.tally(v.Index).Count, "second_copies", len(v.spare.spares))
	v.refreshInventory(anyUnlistedFile)
	s.SweepPairs(markUnchecked) // a returned shard may share a disk with its partner
	s.wakeDrain()
	s.Hurry()
	return nil
}

// lookFor returns nil if the directory of a volume is there and this process may use it, and else the reason why not.
func (s *Store) lookFor(old *volume) error {
	if old.absence.searcher == nil {
		old.absence.searcher = disk.New(disk.Config{Dir: old.Dir, Hook: s.config.Hook, Logger: s.log})
	}
	searcher := old.absence.searcher
	if !searcher.Responds() {
		return errors.New("its disk does not respond")
	}
	return searcher.Within(disk.HangTimeout, "look for the directory", func() error {
		if err := s.admitDir(old.Dir); err != nil {
			return err
		}
		if err := searcher.Before(disk.OpStat, old.Dir); err != nil { // a hook by which tests inject faults
			return err
		}
		document, err := ReadIdentity(old.Dir)
		if disk.IsMissing(err) {
			return errors.New("it is missing or empty: its disk may not be mounted")
		}
		if err != nil {
			return err
		}
		return s.checkReturned(old, document)
	})
}

func (s *Store) admitDir(dir string) error {
	if s.config.Admit == nil {
		return nil
	}
	return s.config.Admit(dir)
}

// checkReturned fails unless document is the identity of the volume old. It also fails if the document knows a
// newer leader, secret or cluster ID than this process, because the document is about to be overwritten.
func (s *Store) checkReturned(old *volume, document IdentityDocument) error {
	mine := s.Identity()
	otherCluster := document.ClusterID != "" && mine.ClusterID != "" && document.ClusterID != mine.ClusterID
	newerLeader := mine.Era().Before(document.Era())
	newerTrust := mine.TrustRevision() < document.TrustRevision()
	joinedLater := mine.ClusterID == "" && document.ClusterID != ""
	switch {
	case document.Instance != mine.Instance || document.Volume != old.id || otherCluster:
		return errors.New("another directory has replaced it")
	case newerLeader || newerTrust || joinedLater:
		return errors.New("it is newer than the directories in service; if that lasts, restart this DataNode")
	}
	return nil
}

// loadReturned gives v the identity and settings of old, then locks, prepares and reads the directory as a start
// would. It returns the chunks that it has found, which are not held yet.
func (s *Store) loadReturned(ctx context.Context, v, old *volume) (volumeContent, error) {
	mine := s.Identity()
	v.Index = uint8(len(s.volumes()))
	v.id = old.id
	v.instance = mine.Instance
	v.files.Incarnation = mine.Incarnation
	v.setKind(old.givenKind)
	v.SetDraining(old.Draining())
	var content volumeContent
	err := v.NewTask("read the directory").Run(disk.LoadTimeout, func(t *disk.Task) error {
		// Repeat the checks of lookFor, which may have seen the bare mount point, and did not hold the lock.
		if err := s.admitDir(v.Dir); err != nil {
			return err
		}
		document, err := v.lockAndIdentify()
		if err != nil {
			return err
		}
		if err := s.checkReturned(old, document); err != nil {
			return err
		}
		if err := v.prepare(asOldDir); err != nil {
			return err
		}
		// A full or read-only disk (Scarcity) may return without the current identity: a later probe writes it.
		if err := s.catchUp(v); err != nil && disk.Scarcity(err) == "" {
			return err
		}
		defer v.earlyPacked.Store(nil) // examine sets it, but only the loading after Open needs it
		content, err = v.examine(ctx, t.Moved)
		return err
	}, nil)
	if err != nil {
		return volumeContent{}, err // the task may still be running
	}
	return content, nil
}

// holdReturned puts the chunks of a volume into the catalog, which reports them. Those that are held
// already become spares.
func (s *Store) holdReturned(ctx context.Context, content volumeContent) error {
	v := content.volume
	kept, err := s.inventoryOf(ctx, []volumeContent{content})
	if err != nil {
		return err
	}
	s.quarantined.Add(int64(len(content.lost)))
	kept.Ascend(0, func(id dfs.ChunkID, e inventory.Entry) bool {
		if !s.addIfUnknown(id, e, v.Disk) {
			v.addSpare(chunkCopy{id, e})
		}
		return true
	})
	return nil
}
