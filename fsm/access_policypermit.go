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

// authorizeDelete is Authorize for taking away what is at a path.
func (v View) authorizeDelete(path dfs.Path) error {
	v = v.upTo(allButFile) // a private file can be deleted by others
	return v.rejection(v.refused(dfs.RightWrite, path, v.needsOfDelete))
}

// needsOfDelete returns the S3 actions that deleting a path stands for. For a directory, no bucket in it may be
// denied deletion. If it is a bucket itself, its deletion must be allowed, which suffices when it is empty.
func (v View) needsOfDelete(right dfs.Right, path dfs.Path) (needs []need) {
	n := v.at(path)
	if n == nil && v.Rights.May(right, path) {
		return nil // a rename replaces nothing
	}
	if n != nil && n.Directory {
		needs = append(needs, need{Request: v.requestTree(iam.DeleteBucket, right, path, n), denyOnly: true})
		if v.state.tree.HoldsVersions(n) { // they go with their bucket
			needs = append(needs, need{Request: v.requestTree(iam.DeleteObjectVersion, right, path, n)})
		}
		if v.state.buckets.Get(n.ID) != nil || slices.Contains(v.BucketRoots(), path.Parent()) {
			needs = append(needs, need{Request: v.request(iam.DeleteBucket, right, path, "")})
			if inside, _ := v.state.tree.Usage(n); inside.Files+inside.Directories == 0 {
				return needs
			}
		}
	}
	return append(needs, need{Request: v.requestTree(iam.DeleteObject, right, path, n)})
}

// authorizeTransfer authorizes a move or copy of n, or of what is at from if n is nil. The caller must be allowed
// to get it at from, so that data cannot escape a deny, and to put it at to. Right is what grants must give at to.
func (v View) authorizeTransfer(n *tree.Inode, from, to dfs.Path, right dfs.Right) error {
	n = cmp.Or(n, v.at(from))
	arrival := v.requestTree(iam.PutObject, right, to, n)
	if n != nil && !n.Directory {
		arrival = v.requestAt(iam.PutObject, right, to, v.at(to))
	}
	return cmp.Or(v.authorize(v.requestTree(iam.GetObject, dfs.RightRead, from, n)), v.authorize(arrival))
}

// attributeActions maps an attribute to the S3 action that changes it: under true for a directory, under false for
// a file. An attribute of the one kind means nothing on the other kind.
var attributeActions = map[bool]map[string]string{
	true: {
		dfs.AttrLifecycle: iam.PutLifecycleConfiguration, dfs.AttrCORS: iam.PutBucketCORS, dfs.AttrTags: iam.PutBucketTagging,
		s3meta.AttrEncryption: iam.PutEncryptionConfiguration,
	},
	false: {dfs.AttrTags: iam.PutObjectTagging, dfs.AttrACL: iam.PutObjectACL},
}

// attributeActionsOf returns the actions of a change of attributes, each once. "" stands for the
// attributes that have none.
func attributeActionsOf(directory bool, set dfs.Attributes, remove []string) (actions []string) {
	for name := range set.All() {
		actions = append(actions, attributeActions[directory][name])
	}
	for _, name := range remove {
		action := attributeActions[directory][name]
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

// authorizeUndenied is for attributes that come with an edit of a file. Of those, only tags need an allow.
func (v View) authorizeUndenied(path dfs.Path, n *tree.Inode, set dfs.Attributes) error {
	for _, action := range attributeActionsOf(n.Directory, set, nil) {
		if action != "" {
			q := v.requestAt(action, dfs.RightWrite, path, n)
			if v.Denies(q) || action == iam.PutObjectTagging && v.state.level >= dfs.Level012 && !v.Allows(q) {
				return v.rejection(q)
			}
		}
	}
	return nil
}

// authorizeSettings refuses to set or remove attributes of a directory where a policy denies that.
func (v View) authorizeSettings(path dfs.Path, set dfs.Attributes, remove ...string) (err error) {
	dir := v.at(path)
	for _, action := range attributeActionsOf(true, set, remove) {
		switch action {
		case "": // an attribute without an S3 action
		case attributeActions[true][dfs.AttrLifecycle]: // the rules also reach the buckets below
			err = cmp.Or(err, v.undenied(v.requestTree(action, dfs.RightWrite, path, dir)))
		case attributeActions[true][dfs.AttrTags]:
			if dir == nil || v.state.buckets.Get(dir.ID) == nil && !v.AboveBuckets(path.Parent()) {
				continue // tags of a directory that does not exist yet, or is no bucket
			}
			fallthrough
		default:
			err = cmp.Or(err, v.undenied(v.request(action, dfs.RightWrite, path, "")))
		}
	}
	return err
}

// authorizeImplicit is for a command that may make the directory at path implicit: it loses its
// attributes, and goes with the last thing in it.
func (v View) authorizeImplicit(path dfs.Path) error {
	dir := v.at(path)
	if dir == nil || !dir.Directory {
		return nil
	}
	return cmp.Or(v.undenied(v.request(iam.DeleteBucket, dfs.RightWrite, path, "")), v.authorizeSettings(path, dir.Attributes()))
}

// authorizeFolder is for a write or a delete of a key that ends in a slash. Seen from the directory
// above, that is also the key of a bucket.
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
	q := v.objectRequest(iam.PutObjectTagging, dfs.RightAdd, bucket, key, v.versionOf(&ObjectRef{Bucket: bucket, Key: key}))
	q.NewTags = tags
	if v.state.level < dfs.Level012 {
		return v.undenied(q)
	}
	q.Brings = iam.PutObjectTagging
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

// authorizeOperation refuses an S3 operation on a bucket that a policy denies, also to a caller whom the
// bucket is shown for another reason.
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

// authorizeObject authorizes everything that is asked for by key. The action is S3's name for it, and
// n, which may be nil, the version that it is about.
func (v View) authorizeObject(action string, right dfs.Right, bucket dfs.Path, key string, n *tree.Inode) error {
	q := v.objectRequest(action, right, bucket, key, n)
	// The operation has its own action, such as for reading tags.
	if read := v.operation().ObjectRead; read != "" && action == iam.GetObject {
		q.Action = read
	} else if read != "" && action == iam.GetObjectVersion {
		q.Action = iam.Versioned(read)
	}
	if v.Allows(q) {
		return nil
	}
	if q.Action == iam.GetObject && (n == nil || n.IsDeleteMarker()) && v.Allows(v.objectRequest(iam.ListBucket, right, bucket, key, nil)) && !v.Denies(q) {
		return (&ObjectRef{Bucket: bucket, Key: key}).missing() // as a listing would show
	}
	return v.objectRejection(q, bucket)
}

// objectRequest asks about a key in a bucket, or with the key "" about the bucket. The version n may be nil.
func (v View) objectRequest(action string, right dfs.Right, bucket dfs.Path, key string, n *tree.Inode) *access.Request {
	path := dfs.KeyPath(bucket, key)
	q := v.request(action, right, path, "")
	if q.Name = strings.TrimSuffix(originalOf(bucket).String(), "/"); key != "" || iam.Lists(action) {
		q.Name += "/" + key
	}
	if n != nil {
		q.Version = n.VersionID()
	}
	q.Object, q.Versions = attributesOf(n), action == iam.GetObjectVersion || action == iam.ListBucketVersions
	return q
}

// objectRejection tells a caller who could make a bucket that it is missing.
func (v View) objectRejection(q *access.Request, bucket dfs.Path) error {
	if _, err := v.state.tree.Bucket(bucket); err != nil && q.Closed == nil && v.Allows(v.request(iam.CreateBucket, dfs.RightWrite, bucket, "")) {
		return err
	}
	if q.Closed == nil && q.Versions && v.Rights.May(q.Right, q.Path) && !v.Denies(q) && !v.narrowed(q) {
		return dfs.Errorf(dfs.Forbidden, "the versions of objects are not public; this needs a key with %s:%s", q.Right, q.Path)
	}
	return v.rejection(q)
}

// authorizeListing authorizes a listing by prefix. It needs a grant on the directory that holds the prefix: the
// prefix a/b also matches a/bc, so a grant on a/b is not enough.
func (v View) authorizeListing(action string, bucket dfs.Path, query tree.ObjectQuery) error {
	dir, _ := dfs.SplitKey(bucket, query.Prefix)
	q := v.objectRequest(action, dfs.RightRead, bucket, query.Prefix, nil)
	q.Path, q.Delimiter, q.Above = dir, query.Delimiter, v.state.scopesOf(originalOf(dir))
	if !v.Allows(q) {
		return v.objectRejection(q, bucket)
	}
	return v.undenied(v.requestBelow(*q))
}
