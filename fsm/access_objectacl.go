package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// The ACL of an object is the attribute dfs.AttrACL, so it belongs to the version and follows it. The ACL that a
// caller sends is only a request. To settle it is to validate it, to fill in the owner, and to drop it if it is
// not to be stored.

// aclCommand is a command that brings attributes. From level 6 on, settleACL rewrites them between
// permit and apply.
type aclCommand interface{ settleACL(*transaction) error }

// settleEdit settles and authorizes an ACL, if there is one, among the attributes to be set on an existing file.
func (tx *transaction) settleEdit(attributes *dfs.Attributes, t Target) error {
	if _, wished := attributes.Get(dfs.AttrACL); wished {
		if n, path, err := tx.present(t); err == nil { // also a deleted file, which may get a name again
			key := t.Path.Name()
			if !path.IsZero() {
				key = tx.tree.KeyOf(n.Parent, n)
			}
			path = cmp.Or(path, t.Path)
			if err := tx.settleACL(attributes, path, n); err != nil {
				return err
			}
			return tx.authorizeSharing(*attributes, path.Parent(), key, n)
		}
	}
	return nil
}

// settleWrite settles and authorizes the ACL of a file or an object that is being uploaded.
func (tx *transaction) settleWrite(path dfs.Path, conditions *dfs.Conditions) error {
	if conditions == nil {
		return nil
	}
	_, wished := conditions.Attributes.Get(dfs.AttrACL)
	bucket, key := path.Parent(), path.Name()
	switch {
	case !wished && (tx.buckets.ObjectACLs == 0 || conditions.Object == nil):
		return nil // a file that comes another way is the bucket owner's
	case conditions.Object != nil:
		bucket, key = path, conditions.Object.Key
		path, _ = dfs.SplitKey(bucket, key)
	}
	if err := tx.settleACL(&conditions.Attributes, path, nil); err != nil {
		return err
	}
	return tx.authorizeSharing(conditions.Attributes, bucket, key, nil)
}

// authorizeSharing authorizes an ACL that comes with content, if it grants something to others than the writer.
// The record n is nil for a new object.
func (tx *transaction) authorizeSharing(settled dfs.Attributes, bucket dfs.Path, key string, n *tree.Inode) error {
	text, _ := settled.Get(dfs.AttrACL)
	writer := string(tx.acting.Key())
	acl, err := iam.ParseACL(text)
	if err != nil || acl.OnlyFor(writer) {
		return err
	}
	q := tx.acting.objectRequest(iam.PutObjectACL, dfs.RightWrite, bucket, key, n)
	// Below level 13, or if the ACL shares only with the owner of the innermost bucket, no allow is needed.
	if tx.level < dfs.Level012 || len(q.Above) > 0 && acl.OnlyFor(writer, q.Above[len(q.Above)-1].Bucket.Owner) {
		return tx.acting.undenied(q)
	}
	if n == nil {
		q.Right, q.Brings = dfs.RightAdd, iam.PutObjectACL // the ACL comes with a write
	}
	return tx.acting.authorize(q)
}

// settleACL replaces the requested ACL in attributes with the ACL to store, if any, for an object at or in path.
// Old is the existing record, whose owner is kept; nil for a new object.
func (tx *transaction) settleACL(attributes *dfs.Attributes, path dfs.Path, old *tree.Inode) error {
	text, wished := attributes.Get(dfs.AttrACL)
	if !wished && tx.buckets.ObjectACLs == 0 {
		return nil
	}
	*attributes = attributes.Without(dfs.AttrACL)
	acl, err := iam.ParseACL(text)
	scopes, bucket, writer := tx.scopesOf(path), new(iam.Bucket), string(tx.acting.Key())
	if len(scopes) > 0 {
		bucket = scopes[len(scopes)-1].Bucket
	}
	block := access.BlockOf(scopes)
	switch {
	// Three results: the ACL is validated below, it is dropped silently, or it is refused. A bucket without object
	// ACLs drops a private ACL, and any ACL of a new object unless its ownership is OwnerEnforced.
	case bucket.ObjectACLs(), block.BlockPublicAcls && acl.Public(): // checkACL refuses the blocked one
	case err == nil && acl.OnlyFor(bucket.Owner, writer), old == nil && bucket.Ownership != iam.OwnerEnforced:
		return nil // it is not kept, so turning ACLs on later publishes nothing
	default:
		return cmp.Or(err, dfs.Errorf(dfs.ACLsDisabled, "the objects of this bucket have no ACLs; use a policy, or give it the ownership %s", iam.ObjectWriter))
	}
	if err := cmp.Or(err, tx.checkACL(acl, block, path)); err != nil {
		return err
	}
	if acl.Owner = writer; old != nil {
		text, _ := old.Attributes().Get(dfs.AttrACL)
		before, _ := iam.ParseACL(text) // what is no ACL has no owner
		acl.Owner = before.Owner
	} else if writer == bucket.Owner || bucket.Ownership == iam.OwnerPreferred && acl.Canned == iam.BucketOwnerFullControl {
		acl.Owner = "" // stands for the owner of the bucket
	}
	if old == nil && acl.Owner == "" && acl.Canned == iam.Private {
		return nil // which is what no attribute says
	}
	settled, err := dfs.NewAttributes(map[string]string{dfs.AttrACL: acl.String()})
	if err == nil {
		*attributes, err = attributes.Change(settled, nil)
	}
	return err
}
