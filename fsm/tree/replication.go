package tree

// HomeOfPast is HomeOf for a record that only snapshots show: the deepest of its directories that
// a path still leads to, or else its own.
func (t *Tree) HomeOfPast(n *Inode) uint64 {
	for at := n; at != nil; at = t.history.directoryIn(&t.index, at.Parent, n.born) {
		if _, reachable := t.PathOf(at.Parent); reachable {
			return at.Parent
		}
	}
	return n.Parent
}
