package tree

import (
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Snapshots returns the snapshots of a directory, the oldest first. It leaves out the undo snapshots, which the
// leader takes of the root and which are hidden (undo.go).
func (t *Tree) Snapshots(dir uint64) []*Snapshot { return t.history.of(dir, ordinarySnapshots) }

// RecordSnapshots enters the path of each snapshot that shows a file into found, by the snapshot's ID.
// The path is for people, like that of a Holding.
func (t *Tree) RecordSnapshots(h Holding, found map[uint64]string) {
	note := func(s Snapshot) {
		if s.Name != "" && found[s.id] == "" { // one without a name belongs to a running copy
			dir, _ := t.whereabouts(s.dir)
			found[s.id] = dir + "/" + dfs.SnapshotDir + "/" + s.Name
		}
	}
	if h.Died != 0 { // a record of the past
		t.history.showing(&t.index, h.Parent, h.born, h.Died, note)
		return
	}
	for _, record := range t.Records(h.Inode) {
		t.history.showing(&t.index, record.Parent, record.born, t.history.epoch, note)
	}
}

// TakeSnapshot keeps a directory as it is, in the same time whatever its size.
func (t *Tree) TakeSnapshot(path dfs.Path, name string, now int64) error {
	return t.takeSnapshot(path, &Snapshot{Name: name, Taken: now}, func(string) bool { return true })
}

// TakeScheduledSnapshot is like TakeSnapshot, but only scheduled snapshots count toward MaxSnapshots, so that other
// snapshots cannot block the schedule.
func (t *Tree) TakeScheduledSnapshot(path dfs.Path, name string, now int64) error {
	return t.takeSnapshot(path, &Snapshot{Name: name, Taken: now}, dfs.IsScheduledSnapshot)
}

func (t *Tree) countSnapshots(dir uint64, undo bool, counts func(name string) bool) (count int) {
	for _, s := range t.history.of(dir, undo) {
		if counts(s.Name) {
			count++
		}
	}
	return count
}

// takeSnapshot adds s to the directory at path. counts says which existing snapshots count toward MaxSnapshots.
func (t *Tree) takeSnapshot(path dfs.Path, s *Snapshot, counts func(name string) bool) error {
	name := s.Name
	dir, err := t.Directory(path)
	switch nameErr := dfs.CheckName(name); {
	case nameErr != nil:
		return dfs.Errorf(dfs.Invalid, "%.80q cannot name a snapshot, which is called like a file: %w", name, nameErr)
	case err != nil:
		return err
	case t.Child(dir.ID, dfs.SnapshotDir) != nil:
		return dfs.Errorf(dfs.Conflict, "something in %s is called %s and would hide the snapshots; rename it first", path, dfs.SnapshotDir)
	case t.history.named(dir.ID, name) != nil:
		return dfs.Errorf(dfs.Exists, "%s has a snapshot %q already; choose another name", path, name)
	case t.countSnapshots(dir.ID, s.Undo, counts) >= MaxSnapshots:
		return dfs.Errorf(dfs.TooLarge, "%s has %d snapshots, which is as many as can be; remove one first", path, MaxSnapshots)
	}
	s.attributes = dir.Attributes()
	if err := t.addSnapshot(Present(dir), s); err != nil {
		return err
	}
	if !s.Undo { // undo snapshots appear in no total
		t.accounts.charge(&t.index, s.dir, dfs.Usage{Snapshots: 1})
	}
	return nil
}

// DeleteSnapshot ends a snapshot at once. Purge releases what only it has held.
func (t *Tree) DeleteSnapshot(path dfs.Path, name string) error {
	dir, err := t.Directory(path)
	if err != nil {
		return err
	}
	s := t.history.named(dir.ID, name)
	if s == nil {
		return NoSnapshot(path, name)
	}
	if !s.Undo {
		t.accounts.charge(&t.index, s.dir, dfs.Usage{Snapshots: -1})
	}
	t.history.drop(s)
	return nil
}

// NoSnapshot returns the rejection for a snapshot that the directory at path does not have.
func NoSnapshot(path dfs.Path, name string) error {
	return dfs.Errorf(dfs.NotFound, "%s has no snapshot %.80q; 'dfs snapshot ls' lists them", path, name)
}

// addSnapshot gives s an ID, and adds it to the history as a snapshot of the directory top. If top is itself in a
// snapshot, s shows the same moment as that snapshot.
func (t *Tree) addSnapshot(top Ref, s *Snapshot) error {
	err := t.history.endEpoch(top, s)
	if err == nil {
		s.id = t.NewID()
		t.history.add(s)
	}
	return err
}
