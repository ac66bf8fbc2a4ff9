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

// A multipart upload is the directory BUCKET/.multipart/ID, with its key as an attribute and a file
// for each part. Rights on that key count for it.

// isUploadDir tells whether a path is where the directory of a multipart upload would be.
func isUploadDir(path dfs.Path) bool { return path.Parent().Name() == dfs.MultipartDir }

// uploadOf returns the bucket and the key of the multipart upload that has a directory; "" if there
// is none.
func (s *tables) uploadOf(dir dfs.Path) (bucket dfs.Path, key string) {
	if !isUploadDir(dir) {
		return dfs.Path{}, ""
	}
	if n, err := s.tree.Directory(dir); err == nil && s.level >= ObjectsLevel && s.tree.QuotaOf(n) == (dfs.Quota{}) {
		key, _ = n.Attributes().Get(dfs.AttrUploadKey)
	}
	return dir.Parent().Parent(), key
}

// ownsMultipart tells whether dir is a multipart upload to a key that the caller may write.
func (v View) ownsMultipart(dir dfs.Path) bool {
	bucket, key := v.state.uploadOf(dir)
	v.checks = wholePath
	return key != "" && dfs.CheckKey(key) == nil && v.authorizeOpen(dir) == nil && v.authorizeObject(iam.PutObject, dfs.RightWrite, bucket, key, nil) == nil
}

// authorizeMultipart authorizes a Mkdir for the key that it names, if any: the later steps of an upload do
// not repeat the headers that a policy may ask for. If it only begins an upload, it needs no more.
func (v View) authorizeMultipart(c *Mkdir) (begins bool, _ error) {
	conditions := orZero(c.Conditions)
	key, _ := conditions.Attributes.Get(dfs.AttrUploadKey)
	if v.state.level < ObjectsLevel || !isUploadDir(c.Path) || dfs.CheckKey(key) != nil {
		return false, nil
	}
	bucket := c.Path.Parent().Parent()
	_, missing := v.state.tree.Lookup(c.Path)
	// Anchor 2: the bucket, two steps up, must exist.
	begins = missing != nil && orZero(conditions.Anchor) == 2 && !conditions.Attributes.HasSettings()
	return begins, cmp.Or(v.authorizeObject(iam.PutObject, dfs.RightWrite, bucket, key, nil), v.authorizeTags(conditions.Attributes, bucket, key), v.authorizeImpliedByUpload(conditions.Attributes, bucket, key))
}

// authorizeUploadAction refuses what a policy denies about the multipart upload that has a directory.
func (v View) authorizeUploadAction(action string, dir dfs.Path) error {
	if bucket, key := v.state.uploadOf(dir); key != "" {
		return v.undenied(v.objectRequest(action, dfs.RightRead, bucket, key, nil))
	}
	return nil
}

// authorizeRead is Authorize for reading, and also shows callers their own multipart uploads.
func (v View) authorizeRead(path dfs.Path) error {
	err := v.Authorize(dfs.RightRead, path)
	if err != nil && (v.ownsMultipart(path) || v.ownsMultipart(path.Parent())) {
		return nil
	}
	return err
}

// listedUploads is for a caller who may not list all of a bucket's dfs.MultipartDir. It returns the uploads
// to keys that the caller may list, one more than limit at most; none for any other path.
func (v View) listedUploads(dir dfs.Path, after string, limit int) (uploads []Entry) {
	n, err := v.state.tree.Directory(dir)
	if err != nil || dir.Name() != dfs.MultipartDir || v.Key() == dfs.Anonymous {
		return nil
	}
	v.state.tree.Children(n.ID, after, func(child *tree.Inode) bool {
		path, err := dir.Join(child.Name)
		if err != nil {
			return true
		}
		bucket, key := v.state.uploadOf(path)
		if dfs.CheckKey(key) != nil {
			return true
		}
		q := v.objectRequest(v.listAction(), dfs.RightRead, bucket, key, nil)
		q.Versions = true // what is unfinished is not published
		if v.Allows(q) && v.authorizeOpen(path) == nil {
			uploads = append(uploads, child.Entry(path.String()))
		}
		return len(uploads) <= limit
	})
	return uploads
}

// listAction returns the action by which a listing is judged. A gateway that lists uploads also lists
// objects, to tell a prefix without uploads from one that the caller may not list.
func (v View) listAction() string {
	if v.operation().ListsUploads {
		return iam.ListUploads
	}
	return iam.ListBucket
}

// multipartOn returns the bucket whose dfs.MultipartDir a path is or lies in, and the directory of the
// upload, which may be in a snapshot. Each is zero if there is none.
func multipartOn(path dfs.Path) (bucket, dir dfs.Path) {
	for ; strings.Contains(path.String(), "/"+dfs.MultipartDir); path = path.Parent() {
		switch original := originalOf(path); {
		case isUploadDir(original):
			return original.Parent().Parent(), path
		case original.Name() == dfs.MultipartDir:
			return original.Parent(), dfs.Path{}
		}
	}
	return dfs.Path{}, dfs.Path{}
}

// forAnyKey turns a request into one for all objects of a bucket.
func forAnyKey(q access.Request, bucket dfs.Path) *access.Request {
	q.Name = strings.TrimSuffix(bucket.String(), "/") + "/"
	q.Below = true
	q.Object = nil
	return &q
}

// forUploadedKey returns, for a request to read or write parts, the same for the key that they are uploaded to; else
// nil. Parts whose key is not known are read as those of any key.
func (v View) forUploadedKey(q *access.Request) *access.Request {
	reads := q.Action == iam.GetObject || q.Action == iam.GetObjectVersion
	bucket, dir := multipartOn(q.Path)
	if v.state.level < dfs.OriginsLevel || bucket.IsZero() || !reads && q.Action != iam.PutObject {
		return nil
	}
	object := forAnyKey(*q, bucket)
	attributes := new(dfs.Attributes)
	if !dir.IsZero() {
		attributes = attributesOf(v.at(dir))
	}
	key, known := attributes.Get(dfs.AttrUploadKey)
	switch {
	case known: // ask about that key
		object.Name += key
		object.Below = false
		object.Object = attributes
		object.Above = slices.Concat(q.Above, v.state.scopesOf(dfs.KeyPath(bucket, key)))
		object.GrantsOnly = q.GrantsOnly || v.Key() == dfs.Anonymous // what is unfinished is not published
	case reads: // ask about every key, also in nested buckets
		object.Inside = v.state.denyingBelow(bucket)
	default:
		return nil
	}
	return object
}

// mayReadParts tells whether the caller may read the parts of the multipart upload in dir through its rights on
// the object's key. The right to write that key is always needed. It is enough by itself only when a gateway
// completes the upload. Otherwise the caller must also be allowed to get the object.
//
// There is one exception. A gateway that is no admin cannot vouch that it is completing an upload, and its
// requests have no address. For those, it is enough that the upload is the caller's own.
func (v View) mayReadParts(dir dfs.Path) bool {
	if owns := v.ownsMultipart(dir); !owns || v.state.level < dfs.OriginsLevel || v.operation().Event == iam.ObjectCompleted {
		return owns
	}
	bucket, key := v.state.uploadOf(dir)
	q := v.objectRequest(iam.GetObject, dfs.RightRead, bucket, key, v.at(dir))
	initiator, known := q.Object.Get(dfs.AttrInitiator) // gateways up to 0.6.0 name none
	own := initiator == string(v.Key()) || !known && !v.Denies(q)
	return v.Allows(q) || own && v.Context().Get(iam.Address) == ""
}

// maxUploadsWeighed is how many multipart uploads checkPart looks at. Beyond, all count.
const maxUploadsWeighed = 1024

// checkPart keeps a caller whose grant and quota are on a prefix from storing more than that in
// multipart uploads, which lie outside it.
func (tx *transaction) checkPart(d *destination) error {
	if tx.level < ObjectsLevel || d.Object != nil || !strings.Contains(d.path, dfs.MultipartDir) {
		return nil
	}
	path, err := dfs.ParsePath(d.path)
	if err != nil || !isUploadDir(path.Parent()) || tx.acting.May(dfs.RightAdd, path) {
		return nil
	}
	bucket, key := tx.uploadOf(path.Parent())
	slot, err := tx.tree.Locate(bucket, key)
	uploads, missing := tx.tree.Directory(path.Parent().Parent())
	if err := cmp.Or(err, missing); err != nil {
		return err
	}
	return tx.tree.CheckSpaceWithin(&slot, func() dfs.Usage {
		// Count all uploads of the bucket, less those to keys that the caller may not write, plus the new part.
		sum, _ := tx.tree.Usage(uploads)
		left := maxUploadsWeighed
		tx.tree.Children(uploads.ID, "", func(other *tree.Inode) bool {
			if key, _ := other.Attributes().Get(dfs.AttrUploadKey); !tx.acting.May(dfs.RightWrite, dfs.KeyPath(bucket, key)) {
				foreign, _ := tx.tree.Usage(other)
				sum = sum.Plus(foreign.Negated())
			}
			left--
			return left > 0
		})
		part, _ := tx.tree.Usage(d.file)
		return dfs.Usage{Bytes: sum.Bytes + part.Bytes, Raw: sum.Raw + part.Raw}
	})
}
