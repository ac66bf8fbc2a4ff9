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
	if _, requested := attributes.Get(dfs.AttrACL); !requested {
		return nil
	}
	n, path, err := tx.present(t)
	if err != nil {
		return nil // the command's apply reports it
	}
	var key string
	if path.IsZero() { // the file is deleted, but its ACL matters, because it may get a name again
		path, key = t.Path, t.Path.Name()
	} else {
		key = tx.tree.KeyOf(n.Parent, n)
	}
	if err := tx.settleACL(attributes, path, n); err != nil {
		return err
	}
	return tx.authorizeSharing(*attributes, path.Parent(), key, n)
}

// settleWrite settles and authorizes the ACL of a file or an object that is being uploaded. The path is that
// of the file, or that of the bucket for a write by key.
func (tx *transaction) settleWrite(path dfs.Path, conditions *dfs.Conditions) error {
	if conditions == nil {
		return nil
	}
	_, requested := conditions.Attributes.Get(dfs.AttrACL)
	byKey := conditions.Object != nil
	// Without a requested ACL, only a write by key may need one, to record the writer as the object's owner. A file
	// that is written by path belongs to the bucket's owner.
	mayNeedOwner := byKey && tx.buckets.ObjectACLs != 0
	if !requested && !mayNeedOwner {
		return nil
	}
	base, key := path.Parent(), path.Name()
	if byKey {
		base, key = path, conditions.Object.Key
		path, _ = dfs.SplitKey(base, key) // the object's directory, which settleACL accepts in place of a file's path
	}
	if err := tx.settleACL(&conditions.Attributes, path, nil); err != nil {
		return err
	}
	return tx.authorizeSharing(conditions.Attributes, base, key, nil)
}

// authorizeSharing authorizes an ACL that comes with content, if it grants something to others than the writer.
// The key is relative to base, which is a bucket or the file's parent directory. The record n is nil for a new object.
func (tx *transaction) authorizeSharing(settled dfs.Attributes, base dfs.Path, key string, n *tree.Inode) error {
	text, _ := settled.Get(dfs.AttrACL)
	writer := string(tx.acting.Key())
	acl, err := iam.ParseACL(text)
	if err != nil {
		return err
	}
	if acl.OnlyFor(writer) {
		return nil
	}
	q := tx.acting.objectRequest(iam.PutObjectACL, dfs.RightWrite, base, key, n)
	// Below level 13, or if the ACL shares only with the owner of the innermost bucket, no allow is needed.
	onlyWithBucketOwner := len(q.Above) > 0 && acl.OnlyFor(writer, q.Above[len(q.Above)-1].Bucket.Owner)
	if tx.level < dfs.Level012 || onlyWithBucketOwner {
		return tx.acting.undenied(q)
	}
	if n == nil {
		// The ACL comes with the put of a new object, so a grant or a bucket ACL that allows the put covers the ACL too.
		q.Right, q.Brings = dfs.RightAdd, iam.PutObjectACL
	}
	return tx.acting.authorize(q)
}

// settleACL replaces the requested ACL in attributes with the ACL to store, if any. The path is that of the object or
// of its directory. The record old is the existing object, whose owner is kept; it is nil for a new object.
func (tx *transaction) settleACL(attributes *dfs.Attributes, path dfs.Path, old *tree.Inode) error {
	text, requested := attributes.Get(dfs.AttrACL)
	if !requested && tx.buckets.ObjectACLs == 0 { // no bucket of the cluster has object ACLs
		return nil
	}
	*attributes = attributes.Without(dfs.AttrACL)
	acl, parseErr := iam.ParseACL(text)
	writer := string(tx.acting.Key())
	scopes := tx.scopesOf(path)
	bucket := new(iam.Bucket)
	if len(scopes) > 0 {
		bucket = scopes[len(scopes)-1].Bucket
	}
	block := access.BlockOf(scopes)
	// A blocked ACL skips the next branch, so that checkACL reports the block even in a bucket without object ACLs.
	blocked := block.BlockPublicAcls && acl.Public()
	if !bucket.ObjectACLs() && !blocked {
		// A bucket without object ACLs stores none, so turning ACLs on later publishes nothing. It either drops
		// the ACL silently, or refuses it.
		private := parseErr == nil && acl.OnlyFor(bucket.Owner, writer)
		// An upload does not fail for an ACL that comes with it, unless the bucket's ownership says to refuse ACLs. An
		// edit asks for the ACL itself, so it must not appear to succeed.
		tolerated := old == nil && bucket.Ownership != iam.OwnerEnforced
		if private || tolerated {
			return nil
		}
		return cmp.Or(parseErr, dfs.Errorf(dfs.ACLsDisabled, "the objects of this bucket have no ACLs; use a policy, or give it the ownership %s", iam.ObjectWriter))
	}
	if err := cmp.Or(parseErr, tx.checkACL(acl, block, path)); err != nil {
		return err
	}
	givenAway := bucket.Ownership == iam.OwnerPreferred && acl.Canned == iam.BucketOwnerFullControl
	switch {
	case old != nil:
		oldText, _ := old.Attributes().Get(dfs.AttrACL)
		oldACL, _ := iam.ParseACL(oldText) // a malformed ACL has no owner
		acl.Owner = oldACL.Owner
	case writer == bucket.Owner || givenAway:
		acl.Owner = "" // stands for the owner of the bucket
	default:
		acl.Owner = writer
	}
	isDefault := acl.Owner == "" && acl.Canned == iam.Private // the same as having no ACL attribute
	if old == nil && isDefault {
		return nil
	}
	settled, err := dfs.NewAttributes(map[string]string{dfs.AttrACL: acl.String()})
	if err == nil {
		*attributes, err = attributes.Change(settled, nil)
	}
	return err
}
