package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ownPolicy returns the storage policy of a directory itself. Before PolicyLevel the name of the
// attribute was the user's, so there may be a value that is no policy.
func (s *tables) ownPolicy(dir *tree.Inode) dfs.StoragePolicy {
	policy, err := dir.Attributes().StoragePolicy()
	if err != nil || s.level < PolicyLevel {
		return nil
	}
	return policy
}

// Policies calls fn with the storage policy of each directory on the way to a path, from the root on,
// and with how many names of the path lead to that directory. The path need not exist.
func (s *tables) Policies(path dfs.Path, fn func(depth int, own dfs.StoragePolicy)) {
	dir, _ := s.tree.DirectoryByID(tree.Root)
	names := path.Names()
	for depth := 0; dir != nil && dir.Directory; depth++ {
		if own := s.ownPolicy(dir); own != nil {
			fn(depth, own)
		}
		if depth == len(names) {
			return
		}
		dir = s.tree.Child(dir.ID, names[depth])
	}
}

// PolicyAt returns the storage policy that holds at a path, which need not exist.
func (s *State) PolicyAt(path dfs.Path) (policy dfs.StoragePolicy) {
	s.Policies(path, func(_ int, own dfs.StoragePolicy) { policy = own.Over(policy) })
	return policy
}

// PolicyIn returns the storage policy that holds in a directory. It is not known for one that is in
// the trash or was deleted.
func (s *State) PolicyIn(directory uint64) (policy dfs.StoragePolicy, known bool) {
	for dir, ok := s.tree.DirectoryByID(directory); ok; dir, ok = s.tree.DirectoryByID(dir.Parent) {
		if policy = policy.Over(s.ownPolicy(dir)); dir.ID == tree.Root {
			return policy, true
		}
	}
	return nil, false
}

// HasCodes tells whether some directory asks for an erasure code. It looks at all: ask a frozen state.
func (s *State) HasCodes() bool {
	for dir := range s.tree.Directories {
		if own := s.ownPolicy(dir); own != nil && own.Redundancy().Coded() {
			return true
		}
	}
	return false
}

// checkPolicy refuses attributes to be set among which is a malformed storage policy.
func (tx *transaction) checkPolicy(set dfs.Attributes) error {
	if tx.level < PolicyLevel {
		return nil
	}
	_, err := set.StoragePolicy()
	return err
}
