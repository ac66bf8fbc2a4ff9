package fsm

import (
	"math"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A folder is an empty object whose key ends in a slash. Without versioning, its directory stands for
// it. A directory has no versions and no lock, so in a versioned bucket it is an empty file with the
// name dfs.AliasPrefix inside the directory. From dfs.FoldersLevel on, listings by path leave that file
// out, watchers see a change of it as one of its directory, and it is deleted with its directory.

// folderIn returns the hidden file of a directory, also in a snapshot, or nil.
func (s *tables) folderIn(dir string) *tree.Inode {
	path, err := dfs.ParsePath(strings.TrimSuffix(dir, "/") + "/" + dfs.AliasPrefix)
	if err != nil || s.level < dfs.FoldersLevel {
		return nil
	}
	n, err := s.tree.Resolve(path)
	if err != nil || !n.IsFolder() {
		return nil
	}
	return n.Inode
}

func (s *tables) isFolderFile(e Entry) bool {
	dir, named := strings.CutSuffix(e.Path, "/"+dfs.AliasPrefix)
	return named && s.folderIn(dir) != nil
}

// page is tree.Tree.Page without the hidden file.
func (s *tables) page(path dfs.Path, after string, limit int) ([]Entry, bool, error) {
	oneMore := min(limit, math.MaxInt-1) + 1 // in case the hidden file is among the entries
	entries, more, err := s.tree.Page(path, after, oneMore)
	entries = slices.DeleteFunc(entries, s.isFolderFile)
	return entries[:min(limit, len(entries))], more || len(entries) > limit, err
}

// foldingFolders wraps the visitor of a walk. The result skips each hidden file, and shows that file's attributes on
// its directory. So a backup or a copy keeps the folder, in the form that it has without versioning.
func (s *tables) foldingFolders(visit func(Entry) bool) func(Entry) bool {
	return func(e Entry) bool {
		if !e.Directory {
			return s.isFolderFile(e) || visit(e)
		}
		if folder := s.folderIn(e.Path); folder != nil {
			own := folder.Attributes().Without(dfs.AttrMTime).Without(dfs.AttrACL)
			// Settings such as lifecycle rules do nothing on a file, but would take effect on a directory.
			if both, err := e.Attributes.Change(own, nil); err == nil && !own.HasSettings() {
				e.Attributes = both
			}
			e.Implicit = false
		}
		return visit(e)
	}
}

// emptyFolder returns the directory at path if it holds only its hidden file, has no snapshots, and is not itself a
// versioned bucket. Otherwise it returns nil.
func (s *tables) emptyFolder(path dfs.Path) *tree.Inode {
	dir, err := s.tree.Lookup(path)
	if err != nil || !dir.Directory || path.IsRoot() || s.folderIn(path.String()) == nil {
		return nil
	}
	_, more, _ := s.tree.Page(path, "", 1) // it is a directory
	isBucket := s.tree.Versioned(dir.ID) != s.tree.Versioned(dir.Parent)
	if more || len(s.tree.Snapshots(dir.ID)) > 0 || isBucket {
		return nil
	}
	return dir
}

// removeFolder deletes the hidden file of an emptyFolder, which leaves a delete marker, and returns
// the directory as it is then.
func (tx *transaction) removeFolder(path dfs.Path) (*tree.Inode, error) {
	hidden, _ := path.Join(dfs.AliasPrefix) // folderIn has found it there
	tx.remove(tx.folderIn(path.String()), hidden, forGood)
	return tx.tree.Directory(path)
}
