package tree

// HomeOfPast returns the directory whose settings apply to a record that only snapshots show. That is the deepest
// of the record's former ancestors that still has a path, or else its parent.
func (t *Tree) HomeOfPast(n *Inode) uint64 {
	for at := n; at != nil; at = t.history.directoryIn(&t.index, at.Parent, n.born) {
		if _, reachable := t.PathOf(at.Parent); reachable {
			return at.Parent
		}
	}
	return n.Parent
}

// onlyOwnReplication is shared by all files that have nothing else that is rare.
var onlyOwnReplication = &rare{more: &more{ownReplication: true}}

// OwnReplication tells whether a user has chosen the replication of the file. Storage policies leave it alone.
func (n *Inode) OwnReplication() bool { return n.getMore().ownReplication }

// SetOwnReplication sets OwnReplication for a file that is not in a tree.
func (n *Inode) SetOwnReplication(own bool) {
	if m := n.getMore(); m.ownReplication != own {
		m.ownReplication = own
		n.setMore(m)
	}
}

// RecordKey names a record of the present or the past.
type RecordKey struct {
	Parent uint64
	Name   string
	Died   Epoch // 0 in the present
}

// FileRecords calls fn with each record of a regular file, present and past, until it returns false.
func (t *Tree) FileRecords(fn func(RecordKey, *Inode) bool) {
	going := true
	visit := func(f timedRecord) bool {
		if f.isObject() && !f.IsDeleteMarker() {
			going = fn(RecordKey{f.Parent, f.Name, f.died}, f.Inode)
		}
		return going
	}
	t.Scan(func(n *Inode) bool { return visit(timedRecord{Inode: n}) }) // died stays 0, as RecordKey wants
	if going {
		t.history.past.Scan(visit)
	}
}

// FileRecord returns the record of a regular file that has this key, or nil.
func (t *Tree) FileRecord(key RecordKey) *Inode {
	n := t.Child(key.Parent, key.Name)
	if key.Died != 0 {
		f, _ := t.history.past.Get(timedRecord{&Inode{Parent: key.Parent, Name: key.Name}, key.Died})
		n = f.Inode
	}
	if !n.isObject() || n.IsDeleteMarker() {
		return nil
	}
	return n
}

// Replicate sets the replication of the FileRecord with this key, under all its names if it is a present file. Its
// times and its version stay.
func (t *Tree) Replicate(key RecordKey, replication uint8) {
	old := t.FileRecord(key)
	changed := *old
	changed.Replication = replication
	if key.Died != 0 {
		t.history.past.Set(timedRecord{&changed, key.Died})
		return
	}
	t.updateAll(t.Records(old), &changed)
}
