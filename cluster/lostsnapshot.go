package cluster

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// sentSnapshots is the store as raft sees it. A leader's raft lists and opens snapshots only to send
// the newest to a member. If that one is damaged or gone, raft tries it again for ever, although the
// state is in memory (hashicorp/raft#522). So this store reports the loss, and the snapshotter
// writes a new one.
type sentSnapshots struct {
	raft.SnapshotStore
	leads      func() bool
	expected   func() uint64 // the index of the snapshot that raft has last written or installed
	unreadable chan error    // has the cause until the snapshotter takes it
}

// List is part of raft.SnapshotStore.
func (s sentSnapshots) List() ([]*raft.SnapshotMeta, error) {
	expected := s.expected()
	metas, err := s.SnapshotStore.List()
	switch {
	case err != nil:
		s.report(err)
	case len(metas) == 0:
		s.report(errors.New("there is none"))
	case metas[0].Index < expected:
		s.report(fmt.Errorf("the one of log entry %d is gone", expected))
	}
	return metas, err
}

// Open is part of raft.SnapshotStore.
func (s sentSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.SnapshotStore.Open(id)
	if err != nil && !s.isReplaced(id) {
		s.report(err)
	}
	return meta, content, err
}

// isReplaced tells whether there is a newer snapshot than id, as when one was written while Open verified id.
func (s sentSnapshots) isReplaced(id string) bool {
	metas, err := s.SnapshotStore.List()
	return err == nil && len(metas) > 0 && metas[0].ID != id
}

// report asks the snapshotter for a new snapshot, if this node leads.
func (s sentSnapshots) report(cause error) {
	if !s.leads() { // raft is starting, and falls back to an older snapshot by itself
		return
	}
	select {
	case s.unreadable <- cause:
	default: // an earlier report is still pending
	}
}
