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

// A move, a link, a copy or a restore must not bring anything to a path that the caller could not set there, such
// as tags, an ACL or lifecycle rules. A single file is judged by the attributes that it has. A tree is not, because
// it may be too large to examine. Nor is a file with hard links, because it can be changed later under another
// name. So these two are refused wherever a policy denies setting tags or ACLs, whatever attributes they have.

// checkDisplaced authorizes replacing an object that has the same S3 key as the arriving file, although the file's
// path is free (see tree.Tree.Displaced). That needs the right to write, and not only the right to add.
func (tx *transaction) checkDisplaced(at tree.Location, file *tree.Inode, path string) error {
	old, rest := tx.tree.Displaced(at, file)
	if old == nil {
		return nil
	}
	dirPrefix := path[1 : strings.LastIndexByte(path, '/')+1] // "a/b/" for "/a/b/c"
	key := dirPrefix + rest
	return tx.acting.authorizeObject(iam.PutObject, dfs.RightWrite, dfs.Root, key, old)
}

// checkMoved authorizes what n brings along when it is renamed or restored.
func (tx *transaction) checkMoved(n *tree.Inode, from, to dfs.Path) error {
	switch {
	case tx.level < GrantsLevel || from == to:
		return nil
	case n.Linked(): // it has hard links
		return tx.checkAnyAttributes(n, to)
	case n.Directory:
		return cmp.Or(tx.acting.authorizeBucketsOf(n, from, to), tx.acting.authorizeRulesOf(n, to), tx.checkAnyAttributes(n, to))
	}
	return tx.checkOwnAttributes(n, to)
}

// checkLinked authorizes the attributes of a file under its old name and its new one. From is the zero Path for a
// file without a name.
func (tx *transaction) checkLinked(n *tree.Inode, from, to dfs.Path) error {
	if from.IsZero() {
		return tx.checkOwnAttributes(n, to)
	}
	return cmp.Or(tx.checkAnyAttributes(n, from), tx.checkAnyAttributes(n, to))
}

// checkOwnAttributes authorizes the tags and the ACL of a file as if the caller set them at path.
func (tx *transaction) checkOwnAttributes(n *tree.Inode, path dfs.Path) error {
	rejection := tx.acting.authorizeTagsOf(n, path)
	text, _ := n.Attributes().Get(dfs.AttrACL)
	switch acl, err := iam.ParseACL(text); {
	case err != nil: // a malformed ACL grants nothing
		return rejection
	case acl.Public() && access.BlockOf(tx.scopesOf(path)).BlockPublicAcls:
		return dfs.Errorf(dfs.Forbidden, "the file has a public ACL, which a public access block forbids at %s; copy it, since a copy has no ACL", path)
	}
	return cmp.Or(rejection, tx.authorizeSharing(n.Attributes(), path.Parent(), path.Name(), nil))
}

// checkAnyAttributes is checkOwnAttributes for a tree, or a file with several names.
func (tx *transaction) checkAnyAttributes(n *tree.Inode, path dfs.Path) error {
	if err := tx.acting.authorizeAnyTags(n, path); err != nil {
		return err
	}
	// ACLs matter only if there are files, and a bucket above the path has object ACLs.
	if tx.buckets.ObjectACLs == 0 || !tx.holdsFiles(n) {
		return nil
	}
	scopes := tx.scopesOf(path)
	if !slices.ContainsFunc(scopes, func(s access.Scope) bool { return s.Bucket.ObjectACLs() }) {
		return nil
	}
	if block := access.BlockOf(scopes); block.BlockPublicAcls && !block.IgnorePublicAcls {
		return dfs.Errorf(dfs.Forbidden, "a directory or a hard link could bring a public ACL to %s, where a public access block forbids that; copy it, or set IgnorePublicAcls too", path)
	}
	writer := string(tx.acting.Key())
	return tx.acting.authorizeAny(iam.PutObjectACL, n, path, func(file dfs.Attributes) bool {
		text, _ := file.Get(dfs.AttrACL)
		acl, err := iam.ParseACL(text)
		return err == nil && !acl.OnlyFor(writer)
	})
}

func (s *tables) holdsFiles(n *tree.Inode) bool {
	inside, _ := s.tree.Usage(n)
	return !n.Directory || inside.Files > 0
}

// authorizeAny authorizes an action, such as setting tags, for the files of n as if n were at path. If a policy
// denies the action, n is refused whatever attributes its files have. If the action is neither denied nor allowed,
// n passes only if none of its files needs the action; the function needs tells that from a file's attributes.
func (v View) authorizeAny(action string, n *tree.Inode, path dfs.Path, needs func(file dfs.Attributes) bool) error {
	if !v.state.holdsFiles(n) {
		return nil
	}
	q := v.requestTree(action, dfs.RightAdd, path, n)
	if err := v.undenied(q); err != nil || v.state.level < dfs.Level012 {
		return err
	}
	q.Brings = action
	if v.Allows(q) || !v.state.mayHold(n, needs) {
		return nil
	}
	return v.rejection(q)
}

func (v View) authorizeAnyTags(n *tree.Inode, path dfs.Path) error {
	return v.authorizeAny(iam.PutObjectTagging, n, path, func(file dfs.Attributes) bool {
		_, tagged := file.Get(dfs.AttrTags)
		return tagged
	})
}

// mayHold tells whether a tree may hold a file that matches. It also says yes if the tree is too large to search,
// or has a file with hard links, whose attributes can be changed under another name.
func (s *tables) mayHold(top *tree.Inode, matches func(file dfs.Attributes) bool) bool {
	queue := []*tree.Inode{top}
	for i := 0; i < len(queue); i++ {
		n := queue[i]
		isMatch := !n.Directory && matches(n.Attributes())
		if isMatch || n.Linked() || len(queue) > maxRestoreSearch {
			return true
		}
		s.tree.Children(n.ID, "", func(child *tree.Inode) bool {
			queue = append(queue, child)
			return len(queue) <= maxRestoreSearch
		})
	}
	return false
}

// authorizeTagsOf is authorizeTags for a file or a tree that comes to a path.
func (v View) authorizeTagsOf(n *tree.Inode, to dfs.Path) error {
	if n.Directory {
		return v.authorizeAnyTags(n, to)
	}
	return v.authorizeTagsAt(n.Attributes(), to)
}

// authorizeRulesOf keeps a tree from bringing lifecycle rules to where a policy denies setting any.
func (v View) authorizeRulesOf(top *tree.Inode, to dfs.Path) error {
	rejection := v.authorizeSettings(to, "", dfs.AttrLifecycle) // nil if the caller may change lifecycle rules there
	hasRules := func(dir *tree.Inode) bool {
		_, has := dir.Attributes().Get(dfs.AttrLifecycle)
		return has
	}
	if rejection == nil || hasRules(top) {
		return rejection
	}
	if found, known := v.state.tree.SearchBelow(top, maxRestoreSearch, hasRules); found || !known {
		return rejection
	}
	return nil
}

// authorizeBucketsOf keeps a tree from bringing access settings or object lock into a directory that the
// caller does not own.
func (v View) authorizeBucketsOf(top *tree.Inode, from, to dfs.Path) error {
	if from.Parent() == to.Parent() || v.May(dfs.RightOwn, to) {
		return nil
	}
	if !v.state.holdsAccessSettings(top) && !v.state.tree.HoldsObjectLock(top) {
		return nil
	}
	return dfs.Errorf(dfs.Forbidden, "key %s may not do this: %s is or holds a bucket with access settings or object lock; copy it, or ask for the grant own:%s", v.Key(), from, to)
}

// holdsAccessSettings tells whether top, or a directory below it, is a bucket with access settings.
func (s *tables) holdsAccessSettings(top *tree.Inode) bool {
	return tree.Holds(&s.tree, top, s.buckets.All, s.buckets.Len(), func(dir uint64) bool {
		b := s.buckets.Get(dir)
		return b != nil && b.Bytes() > 0
	})
}
