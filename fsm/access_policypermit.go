package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// This file authorizes the commands and queries that stand for more S3 actions than their right implies, such as
// deletes, moves, tags and bucket settings.

func (v View) isFile(path dfs.Path) bool {
	n, err := v.state.tree.Lookup(path)
	return err == nil && !n.Directory
}

// authorizeDelete authorizes deleting what is at a path, or moving it away.
func (v View) authorizeDelete(path dfs.Path) error {
	v = v.upTo(allButFile) // a private file can be deleted by others
	return v.rejection(v.refused(dfs.RightWrite, path, v.needsOfDelete))
}

// needsOfDelete returns the S3 requests that deleting a path stands for.
func (v View) needsOfDelete(right dfs.Right, path dfs.Path) (needs []need) {
	n := v.at(path)
	if n == nil && v.Rights.May(right, path) {
		return nil // nothing is deleted, as by a rename to a free name, so no policy can object
	}
	if n != nil && n.Directory {
		// No policy may deny deleting a bucket inside the directory.
		needs = append(needs, need{Request: v.requestTree(iam.DeleteBucket, right, path, n), denyOnly: true})
		if v.state.tree.HoldsVersions(n) { // the versions are deleted with their bucket
			needs = append(needs, need{Request: v.requestTree(iam.DeleteObjectVersion, right, path, n)})
		}
		isBucket := v.state.buckets.Get(n.ID) != nil || slices.Contains(v.BucketRoots(), path.Parent())
		if isBucket {
			needs = append(needs, need{Request: v.request(iam.DeleteBucket, right, path, "")})
			if inside, _ := v.state.tree.Usage(n); inside.Files+inside.Directories == 0 {
				return needs // an empty bucket needs no DeleteObject
			}
		}
	}
	return append(needs, need{Request: v.requestTree(iam.DeleteObject, right, path, n)})
}

// authorizeTransfer authorizes a move or copy of n or, if n is nil, of what is at the source. The caller must be
// allowed to get it at the source, so that data cannot escape a deny, and to put it at the target. A grant allows the
// put if it gives targetRight.
func (v View) authorizeTransfer(n *tree.Inode, source, target dfs.Path, targetRight dfs.Right) error {
	n = cmp.Or(n, v.at(source))
	get := v.requestTree(iam.GetObject, dfs.RightRead, source, n)
	put := v.requestTree(iam.PutObject, targetRight, target, n)
	if n != nil && !n.Directory { // for a file, the put is about the object that it would replace
		put = v.requestAt(iam.PutObject, targetRight, target, v.at(target))
	}
	return cmp.Or(v.authorize(get), v.authorize(put))
}

// These tables map an attribute of a directory, or of a file, to the S3 action that changes it.
var (
	directoryActions = map[string]string{
		dfs.AttrLifecycle:     iam.PutLifecycleConfiguration,
		dfs.AttrCORS:          iam.PutBucketCORS,
		dfs.AttrTags:          iam.PutBucketTagging,
		s3meta.AttrEncryption: iam.PutEncryptionConfiguration,
	}
	fileActions = map[string]string{dfs.AttrTags: iam.PutObjectTagging, dfs.AttrACL: iam.PutObjectACL}
)

// attributeActionsOf returns the S3 actions that a change of attributes stands for, each once. The result contains ""
// if any of the attributes has no action.
func attributeActionsOf(directory bool, set dfs.Attributes, remove []string) (actions []string) {
	actionOf := fileActions
	if directory {
		actionOf = directoryActions
	}
	for name := range set.All() {
		actions = append(actions, actionOf[name])
	}
	for _, name := range remove {
		action := actionOf[name]
		if action == iam.PutObjectTagging {
			action = iam.DeleteObjectTagging
		}
		if _, replaced := set.Get(name); !replaced {
			actions = append(actions, action)
		}
	}
	slices.Sort(actions)
	return slices.Compact(actions)
}

// authorizeUndenied authorizes the attributes that an edit sets on the file n. For most of them it is enough that no
// policy denies their action. Tags also need an allow, from level 13 on.
func (v View) authorizeUndenied(path dfs.Path, n *tree.Inode, set dfs.Attributes) error {
	for _, action := range attributeActionsOf(n.Directory, set, nil) {
		if action == "" {
			continue
		}
		q := v.requestAt(action, dfs.RightWrite, path, n)
		if v.Denies(q) {
			return v.rejection(q)
		}
		needsAllow := action == iam.PutObjectTagging && v.state.level >= dfs.Level012
		if needsAllow && !v.Allows(q) {
			return v.rejection(q)
		}
	}
	return nil
}

// authorizeSettings refuses to set or remove attributes of a directory where a policy denies that.
func (v View) authorizeSettings(path dfs.Path, set dfs.Attributes, remove ...string) (err error) {
	dir := v.at(path)
	for _, action := range attributeActionsOf(true, set, remove) {
		if action == "" {
			continue // an attribute without an S3 action
		}
		if action == iam.PutBucketTagging {
			isBucket := dir != nil && (v.state.buckets.Get(dir.ID) != nil || v.AboveBuckets(path.Parent()))
			if !isBucket {
				continue // policies say nothing about the tags of other directories
			}
		}
		var q *access.Request
		if action == iam.PutLifecycleConfiguration { // the rules also reach the buckets below
			q = v.requestTree(action, dfs.RightWrite, path, dir)
		} else {
			q = v.request(action, dfs.RightWrite, path, "")
		}
		err = cmp.Or(err, v.undenied(q))
	}
	return err
}

// authorizeImplicit authorizes a command that may make the directory at path implicit. Such a directory loses its
// attributes, and is pruned once it is empty. So no policy may deny removing its settings, or deleting it as a bucket.
func (v View) authorizeImplicit(path dfs.Path) error {
	dir := v.at(path)
	if dir == nil || !dir.Directory {
		return nil
	}
	deletion := v.request(iam.DeleteBucket, dfs.RightWrite, path, "")
	return cmp.Or(v.undenied(deletion), v.authorizeSettings(path, dir.Attributes()))
}

// authorizeFolder authorizes what a write or a delete of a key that ends in a slash does to the directory of that
// name. The directory may itself be a bucket, whose settings would change. Any other key passes.
func (v View) authorizeFolder(bucket dfs.Path, key string, set dfs.Attributes) error {
	dir, rest := dfs.SplitKey(bucket, key)
	if rest != "" {
		return nil
	}
	err := cmp.Or(v.authorizeImplicit(dir), v.authorizeSettings(dir, set))
	if isUploadDir(dir) && v.state.level >= dfs.OriginsLevel { // its attributes say who may read the parts
		err = cmp.Or(err, v.Authorize(dfs.RightWrite, dir))
	}
	return err
}

// authorizeTags authorizes the tags that come with an object.
func (v View) authorizeTags(attributes dfs.Attributes, bucket dfs.Path, key string) error {
	tags, _ := attributes.Get(dfs.AttrTags)
	if tags == "" {
		return nil
	}
	current := v.versionOf(&ObjectRef{Bucket: bucket, Key: key})
	q := v.objectRequest(iam.PutObjectTagging, dfs.RightAdd, bucket, key, current)
	q.NewTags = tags
	if v.state.level < dfs.Level012 {
		return v.undenied(q)
	}
	q.Brings = iam.PutObjectTagging // the tags come with a write
	return v.authorize(q)
}

// authorizeTagsAt is authorizeTags by path. A file that replaces an alias takes over its key.
func (v View) authorizeTagsAt(attributes dfs.Attributes, path dfs.Path) error {
	if _, tagged := attributes.Get(dfs.AttrTags); !tagged {
		return nil
	}
	key := path.Name()
	if old := v.at(path); old != nil && !old.Directory {
		key = v.state.tree.KeyOf(old.Parent, old)
	}
	return v.authorizeTags(attributes, path.Parent(), key)
}

// operation describes the S3 operation for which a gateway makes the request; it is zero for other requests.
func (v View) operation() iam.Meaning { return v.Context().Meaning() }

// authorizeOperation refuses the gateway's S3 operation on a bucket if a policy denies it, or the session policy does
// not allow it. It is for a caller who sees the bucket without having the right to read it.
func (v View) authorizeOperation(bucket dfs.Path) error {
	if action := v.operation().BucketRead; action != "" {
		q := v.request(action, dfs.RightRead, bucket, "")
		return cmp.Or(v.undenied(q), v.authorizeOfSession(q))
	}
	if v.Strict() && v.Context().Get(iam.Operation) == "HeadBucket" { // Strict: the caller has a session policy
		return v.authorizeOfSession(v.request(iam.ListBucket, dfs.RightRead, bucket, "/"))
	}
	return nil
}

// authorizeObject authorizes an S3 action on a key in a bucket. The record n is the version that the action is about,
// or nil.
func (v View) authorizeObject(action string, right dfs.Right, bucket dfs.Path, key string, n *tree.Inode) error {
	q := v.objectRequest(action, right, bucket, key, n)
	// An S3 operation that reads something other than the content, such as the tags, has an action of its own.
	if ownAction := v.operation().ObjectRead; ownAction != "" {
		switch action {
		case iam.GetObject:
			q.Action = ownAction
		case iam.GetObjectVersion:
			q.Action = iam.Versioned(ownAction)
		}
	}
	if v.Allows(q) {
		return nil
	}
	// A caller who may list the key is told that it is missing, as a listing would show.
	missing := n == nil || n.IsDeleteMarker()
	if q.Action == iam.GetObject && missing {
		listing := v.objectRequest(iam.ListBucket, right, bucket, key, nil)
		if v.Allows(listing) && !v.Denies(q) {
			return (&ObjectRef{Bucket: bucket, Key: key}).missing()
		}
	}
	return v.objectRejection(q, bucket)
}

// objectRequest builds the request for an action on a key in a bucket or, if the key is "", on the bucket itself. For
// a listing, the key is the prefix. The version n may be nil.
func (v View) objectRequest(action string, right dfs.Right, bucket dfs.Path, key string, n *tree.Inode) *access.Request {
	path := dfs.KeyPath(bucket, key)
	q := v.request(action, right, path, "")
	q.Name = strings.TrimSuffix(originalOf(bucket).String(), "/")
	if key != "" || iam.Lists(action) {
		q.Name += "/" + key
	}
	if n != nil {
		q.Version = n.VersionID()
	}
	q.Object = attributesOf(n)
	q.Versions = action == iam.GetObjectVersion || action == iam.ListBucketVersions
	return q
}

// objectRejection returns the error for a refused request by key. It is rejection, with better messages for two cases.
func (v View) objectRejection(q *access.Request, bucket dfs.Path) error {
	if q.Closed != nil {
		return v.rejection(q)
	}
	// A caller who could create the bucket is told that it is missing.
	_, noBucket := v.state.tree.Bucket(bucket)
	if noBucket != nil && v.Allows(v.request(iam.CreateBucket, dfs.RightWrite, bucket, "")) {
		return noBucket
	}
	// If a grant covers the path and no policy is in the way, the grant is one to everybody, which covers no versions.
	granted := q.Versions && v.Rights.May(q.Right, q.Path)
	if granted && !v.Denies(q) && !v.onlySessionRefuses(q) {
		return dfs.Errorf(dfs.Forbidden, "the versions of objects are not public; this needs a key with %s:%s", q.Right, q.Path)
	}
	return v.rejection(q)
}

// authorizeListing authorizes a listing by prefix. It needs a grant on the directory that holds the prefix: the
// prefix a/b also matches a/bc, so a grant on a/b is not enough.
func (v View) authorizeListing(action string, bucket dfs.Path, query tree.ObjectQuery) error {
	dir, _ := dfs.SplitKey(bucket, query.Prefix)
	q := v.objectRequest(action, dfs.RightRead, bucket, query.Prefix, nil)
	q.Path = dir
	q.Above = v.state.scopesOf(originalOf(dir))
	q.Delimiter = query.Delimiter
	if !v.Allows(q) {
		return v.objectRejection(q, bucket)
	}
	return v.undenied(v.requestBelow(*q))
}
