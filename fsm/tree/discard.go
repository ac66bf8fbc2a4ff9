package tree

import "github.com/dfs-go/dfs-go/internal/dfs"

// MaxDirectRelease is how many chunks of a deleted file are released at once; a larger
// file goes through the trash, so that no step takes long.
const MaxDirectRelease = 1024

// Release is told the chunks that a file does not refer to any more.
type Release func([]dfs.ChunkID)

// Delete removes a file or a directory; one that is not empty only when recursive.
func (t *Tree) Delete(path dfs.Path, recursive bool, release Release) error {
	if path.IsRoot() {
		return dfs.Errorf(dfs.Invalid, "the root cannot be deleted; delete what is in it")
	}
	n, err := t.Lookup(path)
	if err != nil {
		return err
	}
	if n.Directory && !recursive && t.firstChild(n.ID) != nil {
		return dfs.Errorf(dfs.NotEmpty, "%s is not empty; delete it recursively to delete all that is in it", path)
	}
	t.Discard(n, release)
	return nil
}

// Discard takes n out of the namespace at once; what takes long is left to
// Purge.
func (t *Tree) Discard(n *Inode, release Release) {
	light := !n.Directory && len(n.Chunks()) <= MaxDirectRelease
	if light || n.Directory && t.firstChild(n.ID) == nil {
		release(n.Chunks())
		t.unlink(n)
		return
	}
	t.moveToTrash(n)
}

// Trashed tells whether there is anything to Purge.
func (t *Tree) Trashed() bool { return t.firstChild(Trash) != nil }

// Purge works off at most limit names and chunks of the trash.
func (t *Tree) Purge(limit int, release Release) {
	for work := 0; work < limit; {
		n := t.firstChild(Trash)
		if n == nil {
			return
		}
		below := t.firstChild(n.ID)
		switch {
		case below == nil:
			work += t.purgeLeaf(n, limit-work, release)
		case below.Directory: // up it comes, so that no depth makes a step long
			t.moveToTrash(below)
			work++
		default:
			work += t.purgeLeaf(below, limit-work, release)
		}
	}
}

// purgeLeaf removes an empty directory or a file with at most limit chunks; of
// a larger file it releases that many. It returns the work done, at least 1.
func (t *Tree) purgeLeaf(n *Inode, limit int, release Release) int {
	chunks := n.Chunks()
	if rest := len(chunks) - limit; rest > 0 {
		release(chunks[rest:])
		shorter := *n
		shorter.SetChunks(chunks[:rest:rest])
		t.Put(&shorter)
		return limit
	}
	release(chunks)
	t.unlink(n)
	return 1 + len(chunks)
}
