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

// scopesAt is scopesOf for any path. What lies in a snapshot is bound by the buckets that are at its
// original path now, and by those in which it lay.
func (s *tables) scopesAt(path dfs.Path) []access.Scope {
	original := originalOf(path)
	scopes := s.scopesOf(original)
	if s.level < dfs.OriginsLevel || !s.buckets.Denies() {
		return scopes
	}
	if path == original {
		return scopes
	}
	way := s.tree.Way(path)
	for depth := len(path.Names()); depth > 0; depth-- {
		if depth <= len(way) && way[depth-1].InSnapshot() && s.buckets.Get(way[depth-1].ID) != nil {
			scopes = s.withFormerScope(scopes, originalOf(path), way[depth-1].ID)
		}
		path = path.Parent()
	}
	return scopes
}

// withFormerScope adds the bucket that was at a path, if it denies something and is not among the scopes.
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
	above := strings.TrimSuffix(originalOf(dir).String(), "/") + "/"
	top, err := s.tree.ResolveDirectory(dir)
	inSnapshot := err == nil && top.InSnapshot() && s.level >= dfs.OriginsLevel
	for id, b := range s.buckets.Denying {
		path, there := s.tree.PathOf(id)
		below := there && strings.HasPrefix(path, above)
		if !below && inSnapshot && id != top.ID {
			_, below = s.tree.WayTo(top, id)
		}
		if below {
			found = append(found, b)
		}
	}
	return found
}

// authorizeOrigin keeps n, which is in the trash, from being restored out of the reach of a deny. Its old
// path may mean something else by now, and in the trash it has lost the name that told its key.
func (v View) authorizeOrigin(item *tree.Trashed, n *tree.Inode, to dfs.Path) error {
	if v.state.level < dfs.OriginsLevel {
		return nil
	}
	q := v.requestTree(iam.GetObject, dfs.RightRead, item.Path, n)
	present := len(q.Above) // the buckets above its old path now; the loop adds those that it lay in
	for dir := item.Path.Parent(); !dir.IsRoot(); dir = dir.Parent() {
		if depth := len(dir.Names()); depth <= len(item.Origin()) {
			q.Above = v.state.withFormerScope(q.Above, dir, item.Origin()[depth-1])
		}
	}
	key := n.KeyUnder(item.Path.Name())
	switch bucket, _ := multipartOn(item.Path); {
	case !bucket.IsZero(): // part of a multipart upload, which may be for any key
		return v.undenied(forAnyKey(*q, bucket))
	case key != item.Path.Name(): // it had an alias, so ask about its key
		q.Name = strings.TrimSuffix(q.Name, item.Path.Name()) + key
	case to == item.Path && len(q.Above) == present: // it goes back under the same policies
		return nil
	}
	return v.undenied(q)
}

// revival is the settings of a bucket in a snapshot, for its copy.
type revival struct {
	original, copied uint64      // the inodes of the directory and of its copy
	access           *iam.Bucket // nil for one that sets versioning
	versioning       dfs.BucketConfig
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
	if versioned+len(all) > tree.MaxBuckets {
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

// revive gives a copied bucket its settings. It drops the CORS rules that came from the snapshot, unless the
// original directory still has the same rules.
func (tx *transaction) revive(r revival) {
	dir, _ := tx.tree.DirectoryByID(r.copied)
	if r.access != nil {
		tx.buckets.Set(dir.ID, r.access)
	} else {
		_ = tx.tree.SetBucket(dir, dfs.Root, r.versioning) // fails only if it nests with another versioned bucket
	}
	original, _ := tx.tree.DirectoryByID(r.original)
	rules, _ := dir.Attributes().Get(dfs.AttrCORS)
	if now, _ := attributesOf(original).Get(dfs.AttrCORS); now != rules {
		tx.setAttributes(dir, dir.Attributes().Without(dfs.AttrCORS))
	}
}
