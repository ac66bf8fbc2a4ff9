package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A storage policy is an attribute of a directory. It sets the redundancy (replicas or an erasure code) and other
// storage settings of all below it. For each setting, the nearest directory that has it wins.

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
	return s.policyIn(directory)
}

func (s *tables) policyIn(directory uint64) (policy dfs.StoragePolicy, known bool) {
	for dir, ok := s.tree.DirectoryByID(directory); ok; dir, ok = s.tree.DirectoryByID(dir.Parent) {
		policy = policy.Over(s.ownPolicy(dir))
		if dir.ID == tree.Root {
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

// checkPolicy refuses to set attributes that include a malformed storage policy.
func (tx *transaction) checkPolicy(set dfs.Attributes) error {
	if tx.level < PolicyLevel {
		return nil
	}
	_, err := set.StoragePolicy()
	return err
}

// directoryRedundancy is the redundancy that holds in a directory.
type directoryRedundancy struct {
	dfs.Redundancy
	known bool // a path leads to the directory
	set   bool // a policy names it: it is not the default
}

// stronger tells whether r is preferred to other. A known redundancy comes first, then the one with more parity, and
// then the one with more data shards, which takes less space.
func (r directoryRedundancy) stronger(other directoryRedundancy) bool {
	if r.known != other.known {
		return r.known
	}
	return cmp.Or(cmp.Compare(r.Parity, other.Parity), cmp.Compare(r.Data, other.Data)) > 0
}

// policyCache finds the redundancies of many files, while no directory changes.
type policyCache struct {
	*tables
	byDirectory map[uint64]directoryRedundancy
}

const maxCachedPolicies = 1 << 16

func newPolicyCache(s *tables) policyCache {
	return policyCache{s, make(map[uint64]directoryRedundancy)}
}

// in returns the redundancy that holds in a directory, and caches it.
func (c policyCache) in(directory uint64) directoryRedundancy {
	r, cached := c.byDirectory[directory]
	if cached {
		return r
	}
	if len(c.byDirectory) == maxCachedPolicies {
		clear(c.byDirectory)
	}
	policy, known := c.policyIn(directory)
	r = directoryRedundancy{policy.Redundancy(), known, policy[dfs.SettingRedundancy] != ""}
	c.byDirectory[directory] = r
	return r
}

// home returns the directory whose policy holds for a record. Among hard links the strongest wins.
// Died is 0 for a record of the present, and else the epoch since which only snapshots show it.
func (c policyCache) home(n *tree.Inode, died tree.Epoch) uint64 {
	home := c.tree.HomeOf(n)
	switch {
	case died != 0 && !c.in(home).known: // only snapshots show it, and its directory is gone
		return c.tree.HomeOfPast(n)
	case died == 0 && n.Linked():
		for _, record := range c.tree.Records(n) {
			if c.in(record.Parent).stronger(c.in(home)) {
				home = record.Parent
			}
		}
	}
	return home
}
