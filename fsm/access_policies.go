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

// This file translates a question about grants ("may the caller read this path?") into S3 actions on resources
// ("s3:GetObject on this key"), which access.Rights.Allows evaluates. That is how a policy binds every protocol,
// and not only S3.

// need is a request that must be allowed or, with denyOnly, must not be denied.
type need struct {
	*access.Request
	denyOnly bool
}

// refused returns the first of the needs that is not met, or nil. The needs must be such that a grant of right at
// path meets them all: where no policy can deny anything, the grant alone decides, and needs is not called.
func (v View) refused(right dfs.Right, path dfs.Path, needs func(dfs.Right, dfs.Path) []need) *access.Request {
	if v.hidesUndo(path) { // the cluster's undo snapshots are for admins only
		return &access.Request{Right: right, Path: path}
	}
	mayDeny := v.HasPolicy() || v.state.buckets.Denies() || v.OnlyPublished(path)
	if v.Admin() {
		return nil
	}
	if mayDeny || !v.Rights.May(right, path) {
		for _, n := range needs(right, path) {
			if n.denyOnly && v.Denies(n.Request) || !n.denyOnly && !v.Allows(n.Request) {
				return n.Request
			}
		}
	}
	if closed := v.authorizeOpen(path); closed != nil {
		return &access.Request{Right: right, Path: path, Closed: closed}
	}
	return nil
}

// May tells whether the caller has a right at a path. To read is to get a file or to list a
// directory, and to add is to put. All else needs a grant or the ownership of the bucket, and that
// neither putting nor getting is denied; but see editsByPolicy.
func (v View) May(right dfs.Right, path dfs.Path) bool {
	if right > dfs.RightWrite { // no policy gives such a right, like own or backup
		return v.Rights.May(right, path) && v.authorizeOpen(path) == nil
	}
	return v.refused(right, path, v.needsOf) == nil
}

// Authorize refuses what May does not allow. It tells nothing of what the caller may not see.
func (v View) Authorize(right dfs.Right, path dfs.Path) error {
	if right > dfs.RightWrite {
		return cmp.Or(v.Rights.Authorize(right, path), v.authorizeOpen(path))
	}
	return v.rejection(v.refused(right, path, v.needsOf))
}

// needsOf returns what a right at a path stands for.
func (v View) needsOf(right dfs.Right, path dfs.Path) []need {
	n := v.at(path)
	q := v.requestAt(iam.PutObject, right, path, n)
	isDir := n != nil && n.Directory
	switch {
	case right == dfs.RightWrite && v.editsByPolicy(path, n): // a policy may allow the edit, as a get and a put
		return []need{{Request: v.requestAt(iam.GetObject, right, path, n)}, {Request: q}}
	case right == dfs.RightWrite: // a policy can only deny it
		q.GrantsOnly = true
		return []need{{Request: v.requestAt(iam.GetObject, right, path, n), denyOnly: true}, {Request: q}}
	case right != dfs.RightRead: // to add is PutObject, as q says already; the cases below are reads
	case path.Name() == dfs.MultipartDir && v.operation().ListsUploads:
		q = v.request(iam.ListUploads, right, path.Parent(), "/")
	case isDir && v.operation().BucketRead != "": // an S3 operation that reads a setting of the bucket
		q = v.request(v.operation().BucketRead, right, path, "")
	case isDir:
		q.Action, q.Delimiter = iam.ListBucket, "/"
	default:
		q.Action = iam.GetObject
	}
	return []need{{Request: q}}
}

// editsByPolicy tells whether policies decide on a change in place of n, which may be nil. Whoever may
// get and put a file could make the same change by an upload.
func (v View) editsByPolicy(path dfs.Path, n *tree.Inode) bool {
	return v.state.level >= dfs.PolicyEditsLevel && n != nil && !n.Directory && !n.Linked() && !v.Rights.May(dfs.RightWrite, path)
}

// at returns what is at a path, or nil.
func (v View) at(path dfs.Path) *tree.Inode {
	if v.hidesUndo(path) {
		return nil
	}
	found, _ := v.state.tree.Resolve(path)
	return found.Inode
}

// request asks about the resource that has suffix behind a path. A path in a snapshot is evaluated
// as its original.
func (v View) request(action string, right dfs.Right, path dfs.Path, suffix string) *access.Request {
	original := originalOf(path)
	return &access.Request{Action: action, Right: right, Path: path, Name: strings.TrimSuffix(original.String(), "/") + suffix, Above: v.state.scopesAt(path)}
}

// requestAt asks about the object that n, which may be nil, is at a path. A directory is the key
// that ends with a slash.
func (v View) requestAt(action string, right dfs.Right, path dfs.Path, n *tree.Inode) *access.Request {
	q := v.request(action, right, path, "")
	switch q.Object = attributesOf(n); {
	case n == nil: // a missing object is asked about by its path
	case n.Directory:
		q.Name += "/"
	case v.state.tree.KeyOf(n.Parent, n) != n.Name: // it stands under an alias
		q.Name = q.Name[:strings.LastIndexByte(q.Name, '/')+1] + v.state.tree.KeyOf(n.Parent, n)
	}
	return q
}

func attributesOf(n *tree.Inode) *dfs.Attributes {
	if n == nil {
		return new(dfs.Attributes)
	}
	return new(n.Attributes())
}

// requestTree asks about n, which may be nil, and all that lies in it.
func (v View) requestTree(action string, right dfs.Right, path dfs.Path, n *tree.Inode) *access.Request {
	q := v.requestAt(action, right, path, n)
	if n != nil && n.Directory {
		q.Below, q.Object, q.Inside = true, nil, v.state.denyingBelow(path)
	}
	return q
}

// originalOf returns the live path that a path in a snapshot stands for: /a/.snapshot/monday/b gives /a/b. Any
// other path is returned unchanged.
func originalOf(path dfs.Path) dfs.Path {
	if !strings.Contains(path.String(), "/"+dfs.SnapshotDir) {
		return path
	}
	names := path.Names()
	if at := slices.Index(names, dfs.SnapshotDir); at >= 0 {
		names = slices.Delete(names, at, min(at+2, len(names)))
	}
	original, _ := dfs.ParsePath("/" + strings.Join(names, "/")) // it is shorter
	return original
}

// scopesOf returns the directories with settings on the way to a path, from the top.
func (s *tables) scopesOf(path dfs.Path) (scopes []access.Scope) {
	if s.buckets.Len() == 0 {
		return nil
	}
	text, dir, end := path.String(), uint64(tree.Root), 0
	for name := range strings.SplitSeq(text[1:], "/") {
		n := s.tree.Child(dir, name)
		if n == nil || !n.Directory {
			break
		}
		dir, end = n.ID, end+1+len(name)
		if b := s.buckets.Get(dir); b != nil {
			at := path
			for len(at.String()) > end {
				at = at.Parent()
			}
			scopes = append(scopes, access.Scope{Dir: at, Bucket: b})
		}
	}
	return scopes
}

// Allows is access.Rights.Allows, also for the object that a part of a multipart upload is to become.
// Neither a grant nor a policy opens what is private.
func (v View) Allows(q *access.Request) bool {
	object := v.forUploadedKey(q)
	allows := func(q *access.Request) bool { return v.Rights.Allows(q) || v.readsOwnDirectory(q) }
	if allowed := !v.hidesUndo(q.Path) && allows(q) && (object == nil || allows(object)); !allowed {
		return false
	}
	q.Closed = v.authorizeOpenFor(q)
	return q.Closed == nil
}

// Denies is access.Rights.Denies, also for the object that a part of a multipart upload is to become.
func (v View) Denies(q *access.Request) bool {
	object := v.forUploadedKey(q)
	return v.Rights.Denies(q) || object != nil && v.Rights.Denies(object)
}

func (v View) authorize(q *access.Request) error {
	if v.Allows(q) {
		return nil
	}
	return v.rejection(q)
}

// undenied is authorize for a request that needs no allow of its own: it fails only if a policy denies the
// request.
func (v View) undenied(q *access.Request) error {
	if v.Denies(q) {
		return v.rejection(q)
	}
	return nil
}

// rejection returns the error for a refused request, or nil if q is nil. A caller who may know of the bucket gets
// Forbidden, and other callers get NotFound. A gateway gets Forbidden, with the same text whatever is at the path.
func (v View) rejection(q *access.Request) error {
	if q == nil {
		return nil
	}
	err := v.Rights.Authorize(q.Right, q.Path)
	switch {
	case v.hidesUndo(q.Path):
		return v.undoRejection(q.Right, q.Path)
	case q.Closed != nil:
		return q.Closed
	case v.Key() == dfs.Anonymous:
		return cmp.Or(err, dfs.Errorf(dfs.Unauthenticated, "a policy denies %s on %s to callers without a key; log in with 'dfs login'", q.Action, q.Path))
	// Only the credential's session policy is in the way.
	case v.narrowed(q) && (dfs.CodeOf(err) != dfs.NotFound || v.knowsOf(q)):
		return sessionRejection(q.Action, q.Path)
	case err == nil: // the grants allow it
		return dfs.Errorf(dfs.Forbidden, "a policy denies %s on %s to key %s, or may deny it below", cmp.Or(q.Action, "this"), q.Path, v.Key())
	case dfs.CodeOf(err) != dfs.NotFound: // the grants' own rejection; below, the grants hide the path
		return err
	case v.knowsOf(q):
		return dfs.Errorf(dfs.Forbidden, "key %s may not do this: neither a grant %s:%s nor a policy allows %s there", v.Key(), q.Right, q.Path, cmp.Or(q.Action, "it"))
	case v.gateway != 0 && !v.seesMissing(q):
		return dfs.Errorf(dfs.Forbidden, "key %s may not do this: it needs a grant on %s", v.Key(), q.Path)
	}
	return err
}

// knowsOf tells whether the caller may know of the request's bucket, so that it may get Forbidden and not
// NotFound.
func (v View) knowsOf(q *access.Request) bool {
	if v.seesMissing(q) {
		return false
	}
	_, belowRoot := v.bucketOn(q.Path)
	return belowRoot || slices.ContainsFunc(q.Above, func(s access.Scope) bool { return v.sees(s.Dir) })
}

// seesMissing tells whether nothing is at the path of a request, and the caller can know that: by a
// listing, or by making its bucket.
func (v View) seesMissing(q *access.Request) bool {
	if q.Right == dfs.RightRead && v.at(q.Path) == nil && v.Allows(v.request(iam.ListBucket, dfs.RightRead, q.Path, "")) {
		return true
	}
	bucket, belowRoot := v.bucketOn(q.Path)
	return belowRoot && q.Action != iam.CreateBucket && v.at(bucket) == nil && v.Allows(v.request(iam.CreateBucket, dfs.RightAdd, bucket, ""))
}

// bucketOn returns the bucket that a path is or lies in, if that is in one of the caller's BucketRoots.
func (v View) bucketOn(path dfs.Path) (bucket dfs.Path, found bool) {
	for _, root := range v.BucketRoots() {
		if path != root && path.Within(root) {
			bucket, _ = root.Join(path.Names()[len(root.Names())]) // it is a part of a path
			return bucket, true
		}
	}
	return dfs.Path{}, false
}

// sees tells whether the caller may know of a bucket other than by a grant.
func (v View) sees(dir dfs.Path) bool {
	q := v.request(iam.ListBucket, dfs.RightRead, dir, "/")
	return v.KnowsBucket(dir, q.Above) || len(q.Above) > 0 && v.Allows(q)
}

// listed tells whether the caller could find the entry of a path by listing its parent. Such a caller may stat the
// path even if a policy denies reading it, because file systems stat before they write. This does not apply to S3
// requests, which need no such step.
func (v View) listed(path dfs.Path) bool {
	dir := v.at(path.Parent())
	return v.Context().Get(iam.Operation) == "" && path.Name() != dfs.SnapshotDir && dir != nil && dir.Directory && v.May(dfs.RightRead, path.Parent())
}

// Anywhere tells whether the caller has a right at any path. A caller without a key may read what
// a bucket publishes.
func (v View) Anywhere(right dfs.Right) bool {
	return v.Rights.Anywhere(right) || right == dfs.RightRead && v.state.buckets.Open > 0 ||
		right <= dfs.RightWrite && len(v.BucketRoots()) > 0
}

// Ways returns the names in dir that lead to a grant of the caller or to a bucket that it may know
// of, in order, and whether dir itself lies on the way to one.
func (v View) Ways(dir dfs.Path) (names []string, onTheWay bool) {
	names, onTheWay = v.Rights.Ways(dir)
	if inSnapshots := v.waysInSnapshots(dir); len(inSnapshots) > 0 {
		names, onTheWay = append(names, inSnapshots...), true
	}
	roots := v.BucketRoots()
	for _, root := range roots {
		if root != dir && root.Within(dir) {
			names, onTheWay = append(names, root.Names()[len(dir.Names())]), true
		}
	}
	if slices.Contains(roots, dir) && v.at(dir) != nil && v.authorizeOpen(dir) == nil {
		onTheWay = true
		knows := v.KnowsBucket
		if v.operation().ListsBuckets { // as at Amazon; scripts take what is listed for their own
			knows = v.HasBucket
		}
		v.state.tree.Children(v.at(dir).ID, "", func(child *tree.Inode) bool {
			if bucket, err := dir.Join(child.Name); err == nil && child.Directory && knows(bucket, v.state.scopesOf(bucket)) {
				names = append(names, child.Name)
			}
			return true
		})
	}
	slices.Sort(names)
	return slices.Compact(names), onTheWay
}

// shown tells whether the caller may know of a directory that it may not read.
func (v View) shown(dir dfs.Path) bool {
	_, onTheWay := v.Ways(dir)
	return onTheWay || v.KnowsBucket(dir, v.state.scopesOf(dir))
}

// AuthorizeListing is Authorize for a listing of all that lies below a directory and begins with prefix.
// When shallow, it ends at the next slash.
func (v View) AuthorizeListing(dir dfs.Path, prefix string, shallow bool) error {
	if isUploadDir(dir) {
		return cmp.Or(v.authorizeRead(dir), v.authorizeUploadAction(iam.ListMultipartUploadParts, dir))
	}
	return v.rejection(v.refused(dfs.RightRead, dir, func(right dfs.Right, dir dfs.Path) []need {
		q := v.request(iam.ListBucket, right, dir, "/"+prefix)
		if shallow {
			q.Delimiter = "/"
		}
		if shallow && !strings.Contains(prefix, "/") {
			return []need{{Request: q}}
		}
		return []need{{Request: q}, {Request: v.requestBelow(*q), denyOnly: true}}
	}))
}

// requestBelow extends the listing of a directory to the buckets further down.
func (v View) requestBelow(q access.Request) *access.Request {
	original := originalOf(q.Path)
	q.Below, q.Inside = true, v.state.denyingBelow(q.Path)
	if v.AboveBuckets(original) {
		q.Name = strings.TrimSuffix(original.String(), "/") + "/"
	}
	return &q
}
