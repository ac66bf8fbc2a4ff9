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
	away    atomic.Bool
	lookout *disk.Disk // runs the tasks that look for the directory, since the volume is closed
	told    string     // the last reason for staying out of service that was logged
}

// ReattachDirs takes the directories back into service whose disks have been mounted since they
// were found missing. It is to be called every few seconds, and returns when they are loaded or ctx ends.
func (s *Store) ReattachDirs(ctx context.Context) {
	for _, v := range s.listed() {
		if v.Serves() || s.Ready() != nil || s.managing.Acquire(ctx, 1) != nil {
			continue
		}
		if err := s.reattach(ctx, v); err != nil && ctx.Err() == nil && err.Error() != v.absence.told {
			v.absence.told = err.Error()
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
	if !old.absence.away.Load() {
		return errors.New("it has failed; to try it again, unmount and mount its disk, or use 'dfs admin disk add'")
	}
	if len(s.volumes()) == MaxDirs {
		return fmt.Errorf("this DataNode has attached %d data directories since its start, which is the limit; restart it", MaxDirs)
	}
	v := newVolume(old.Dir, s.config, s.catalog)
	content, err := s.loadReturned(ctx, v, old)
	if err != nil {
		v.Close(v.segments.Close)
		old.absence.away.Store(ctx.Err() != nil || disk.IsShortage(err)) // try again only if the disk is not at fault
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
	v.refreshInventory(1) // rewrites the inventory file if it lacks even one chunk file
	s.SweepPairs(true)    // a returned shard may share a disk with its partner
	s.wakeDrain()
	s.Hurry()
	return nil
}

// lookFor says why the directory of a volume is not there, or cannot be used by this process.
func (s *Store) lookFor(old *volume) error {
	if old.absence.lookout == nil {
		old.absence.lookout = disk.New(disk.Config{Dir: old.Dir, Hook: s.config.Hook, Logger: s.log})
	}
	lookout := old.absence.lookout
	if !lookout.Responds() {
		return errors.New("its disk does not respond")
	}
	return lookout.Within(disk.HangTimeout, "look for the directory", func() error {
		if err := s.admitDir(old.Dir); err != nil {
			return err
		}
		if err := lookout.Before(disk.OpStat, old.Dir); err != nil {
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

// checkReturned refuses any other directory than that of a volume. It also refuses one that knows a
// newer leader or secret than this process, because its identity is about to be overwritten.
func (s *Store) checkReturned(old *volume, document IdentityDocument) error {
	mine := s.Identity()
	otherCluster := document.ClusterID != "" && mine.ClusterID != "" && document.ClusterID != mine.ClusterID
	joinedLater := mine.ClusterID == "" && document.ClusterID != ""
	switch {
	case document.Instance != mine.Instance || document.Volume != old.id || otherCluster:
		return errors.New("another directory has replaced it")
	case mine.Era().Before(document.Era()) || mine.TrustRevision() < document.TrustRevision() || joinedLater:
		return errors.New("it is newer than the directories in service; if that lasts, restart this DataNode")
	}
	return nil
}

// loadReturned makes v the successor of a volume, as a start would, and reads what it has.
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
		if err := s.admitDir(v.Dir); err != nil { // lookFor may have admitted the mount point
			return err
		}
		document, err := v.lookAt()
		if err != nil {
			return err
		}
		if err := s.checkReturned(old, document); err != nil {
			return err
		}
		if err := v.prepare(false); err != nil {
			return err
		}
		if err := s.catchUp(v); err != nil && disk.Scarcity(err) == "" { // else a probe writes it later
			return err
		}
		defer v.earlyPacked.Store(nil)
		content, err = v.examineAll(ctx, t.Moved)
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
			v.addSpare(found{id, e})
		}
		return true
	})
	return nil
}
