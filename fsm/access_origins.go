package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// This file keeps a bucket policy's deny in force for data that has left its path, in a snapshot or in the trash.
// It also gives a bucket its settings back when it is copied from a snapshot to its old path. A scope is a
// directory with bucket settings, with its path (see scopesOf).

// scopesAt returns the buckets whose policies apply at a path. For a path in a snapshot, those are the buckets that
// are above its original path now, and the buckets with a deny that were above it when the snapshot was taken.
func (s *tables) scopesAt(path dfs.Path) []access.Scope {
	original := originalOf(path)
	scopes := s.scopesOf(original)
	if s.level < dfs.OriginsLevel || !s.buckets.Denies() {
		return scopes
	}
	if path == original { // it is in no snapshot
		return scopes
	}
	// Climb from the path to the root. dirs[i] is the directory that the first i+1 names of the path lead to.
	dirs := s.tree.Way(path)
	for depth := len(path.Names()); depth > 0; depth-- {
		if depth <= len(dirs) {
			if dir := dirs[depth-1]; dir.InSnapshot() && s.buckets.Get(dir.ID) != nil {
				scopes = s.withFormerScope(scopes, originalOf(path), dir.ID)
			}
		}
		path = path.Parent()
	}
	return scopes
}

// withFormerScope adds to scopes the bucket with the inode dir, which used to be at a path. It adds nothing unless
// the bucket's policy has a deny.
func (s *tables) withFormerScope(scopes []access.Scope, at dfs.Path, dir uint64) []access.Scope {
	scope := access.Scope{Dir: at, Bucket: s.buckets.Get(dir)}
	if scope.Bucket == nil || !scope.Bucket.Policy.HasDeny() || slices.Contains(scopes, scope) {
		return scopes
	}
	return append(scopes, scope)
}

// denyingBelow returns the buckets below a directory whose policies have a deny. For a directory in a snapshot,
// those are the buckets below its original path now, and the buckets that the snapshot holds.
func (s *tables) denyingBelow(dir dfs.Path) (found []*iam.Bucket) {
	prefix := strings.TrimSuffix(originalOf(dir).String(), "/") + "/"
	top, err := s.tree.ResolveDirectory(dir)
	searchSnapshot := err == nil && top.InSnapshot() && s.level >= dfs.OriginsLevel
	for id, b := range s.buckets.Denying {
		path, hasPath := s.tree.PathOf(id)
		belowNow := hasPath && strings.HasPrefix(path, prefix)
		if belowNow {
			found = append(found, b)
			continue
		}
		if !searchSnapshot || id == top.ID {
			continue
		}
		if _, belowInSnapshot := s.tree.WayTo(top, id); belowInSnapshot {
			found = append(found, b)
		}
	}
	return found
}

// authorizeOrigin refuses to restore a trash item, whose record is n, if a policy denies the caller reading it where
// it came from. Otherwise a restore could take data out of the reach of a deny. Other buckets may be at the old path
// by now, so the buckets in which the item lay are asked too.
func (v View) authorizeOrigin(item *tree.Trashed, n *tree.Inode, to dfs.Path) error {
	if v.state.level < dfs.OriginsLevel {
		return nil
	}
	q := v.requestTree(iam.GetObject, dfs.RightRead, item.Path, n)
	presentBuckets := len(q.Above)
	origin := item.Origin() // the inodes of the directories that were above the item, from the top
	for dir := item.Path.Parent(); !dir.IsRoot(); dir = dir.Parent() {
		if depth := len(dir.Names()); depth <= len(origin) {
			q.Above = v.state.withFormerScope(q.Above, dir, origin[depth-1])
		}
	}
	samePolicies := len(q.Above) == presentBuckets
	name := item.Path.Name()
	key := n.KeyUnder(name)
	uploadBucket, _ := multipartOn(item.Path)
	switch {
	case !uploadBucket.IsZero(): // the item was part of a multipart upload, which may be for any key
		return v.undenied(forAnyKey(*q, uploadBucket))
	case key != name: // the name was an alias, so ask about the object's key
		q.Name = strings.TrimSuffix(q.Name, name) + key
	case to == item.Path && samePolicies: // the item goes back to its place, and escapes no deny
		return nil
	}
	return v.undenied(q)
}

// revival is settings that the copy of a bucket gets back from its original. It has either access settings or a
// versioning configuration, so a bucket with both has two revivals.
type revival struct {
	original, copied uint64           // the inodes of the directory and of its copy
	access           *iam.Bucket      // the owner, the policy and so on; or nil
	versioning       dfs.BucketConfig // used if access is nil
}

// revivals returns the settings for the buckets that a complete copy job brings from a snapshot back to their own
// paths. They get the settings that they had last. A bucket that is copied anywhere else becomes a plain
// directory.
func (tx *transaction) revivals(c *Copy, job uint64) (all []revival, err error) {
	if tx.level < dfs.OriginsLevel || c.To != originalOf(c.From) {
		return nil, nil
	}
	versioned := 0
	for id, config := range tx.tree.VersionedBuckets {
		versioned++
		if copied := tx.tree.CopyOf(job, id); copied != 0 {
			all = append(all, revival{original: id, copied: copied, versioning: config})
		}
	}
	if versioned+len(all) > tree.MaxBuckets { // each revival so far adds a versioned bucket
		return nil, dfs.Errorf(dfs.TooLarge, "%s holds versioned buckets, and at most %d can be; delete some first", c.From, tree.MaxBuckets)
	}
	for id, b := range tx.buckets.All {
		if copied := tx.tree.CopyOf(job, id); copied != 0 {
			all = append(all, revival{original: id, copied: copied, access: b})
			err = cmp.Or(err, tx.buckets.Admit(nil, b))
		}
	}
	if len(all) > 0 && tx.mayOnlyAdd(c.To) {
		return nil, dfs.Errorf(dfs.Forbidden, "key %s may only add at %s, and this would restore the settings of a bucket; copy it to another path", tx.acting.Key(), c.To)
	}
	return all, err
}

// revive gives a copied bucket its settings. CORS rules are attributes, so the copy has those of the snapshot, which
// may be outdated. They are dropped unless the original directory still has the same rules.
func (tx *transaction) revive(r revival) {
	dir, _ := tx.tree.DirectoryByID(r.copied)
	if r.access != nil {
		tx.buckets.Set(dir.ID, r.access)
	} else {
		_ = tx.tree.SetBucket(dir, dfs.Root, r.versioning) // fails only if it nests with another versioned bucket
	}
	original, _ := tx.tree.DirectoryByID(r.original)
	copiedRules, _ := dir.Attributes().Get(dfs.AttrCORS)
	latestRules, _ := attributesOf(original).Get(dfs.AttrCORS)
	if copiedRules != latestRules {
		tx.setAttributes(dir, dir.Attributes().Without(dfs.AttrCORS))
	}
}
