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

// forVersion returns the action for a request that may name a version.
func forVersion(ref *ObjectRef, current, named string) string {
	if ref.Version != 0 {
		return named
	}
	return current
}

// permitObject is Permit for commands by key, and for multipart uploads of callers who may write the
// key and not the bucket's dfs.MultipartDir. It does not handle any other.
func (v View) permitObject(command Command) (handled bool, err error) {
	switch c := command.(type) {
	case *SetBucket:
		return true, v.permitBucket(c)
	case *DeleteObject:
		n := v.versionOf(&c.ObjectRef)
		err = v.demandObject(forVersion(&c.ObjectRef, "s3:DeleteObject", "s3:DeleteObjectVersion"), dfs.RightWrite, c.Bucket, c.Key, n)
		return true, cmp.Or(err, v.demandBypass(&c.ObjectRef, c.Release, n), v.demandFolder(c.Bucket, c.Key, ""))
	case *UpdateObject:
		return true, v.permitUpdate(c)
	case *BeginUpload:
		return v.permitWrite(c.Path, c.Overwrite, c.Terms)
	case *PutFile:
		return v.permitWrite(c.Path, c.Overwrite, c.Terms)
	case *AddChunks:
		return v.permitUpload(c.Upload, nil)
	case *Adopt:
		if handled, err = v.permitUpload(c.Upload, nil); handled && err == nil {
			_, _, err = v.findReadable(c.Source)
		}
		return handled, err
	case *Commit:
		return v.permitUpload(c.Upload, c.Terms)
	case *Mkdir:
		terms := orZero(c.Terms)
		key, _ := terms.Attributes.Get(dfs.AttrUploadKey)
		_, exists := v.state.tree.Lookup(c.Path)
		if v.state.level >= ObjectsLevel && isUploadDir(c.Path) && dfs.CheckKey(key) == nil {
			// Its later steps do not repeat the headers that a policy may ask for.
			bucket := c.Path.Parent().Parent()
			err = cmp.Or(v.demandObject(iam.PutObject, dfs.RightWrite, bucket, key, nil), v.demandTags(terms.Attributes, bucket, key))
			return err != nil || exists != nil && orZero(terms.Anchor) == 2 && !terms.Attributes.HasSettings(), err
		}
	case *Delete:
		if err := v.demandUploadAction("s3:AbortMultipartUpload", c.Path); err != nil {
			return true, err
		}
		return isUploadDir(c.Path) && !orZero(c.Terms).Trash && v.ownsMultipart(c.Path), nil
	}
	return false, nil
}

func (v View) permitBucket(c *SetBucket) error {
	if c.ObjectLock {
		return v.demandObject("s3:PutBucketObjectLockConfiguration", dfs.RightOwn, c.Path, "", nil)
	}
	right := dfs.RightOwn
	if c.Versioning == dfs.VersioningEnabled { // it takes nothing away
		right = dfs.RightWrite
	}
	return v.demandObject("s3:PutBucketVersioning", right, c.Path, "", nil)
}

// versionOf returns what a reference names, or nil.
func (v View) versionOf(ref *ObjectRef) *tree.Inode {
	slot, err := v.state.tree.Locate(ref.Bucket, ref.Key)
	if err != nil {
		return nil
	}
	return v.state.tree.Version(&slot, ref.Version)
}

// demandBypass minds the flag only where it matters: tools send it with every request.
func (v View) demandBypass(ref *ObjectRef, release Release, n *tree.Inode) error {
	if !release.Bypass || n == nil || n.Lock().Mode != dfs.Governance {
		return nil
	}
	return v.demandRelease("s3:BypassGovernanceRetention", ref, n)
}

// demandRelease is for weakening the lock of n. A bucket inside the one with object lock can deny
// that and not allow it: its owner may be another.
func (v View) demandRelease(action string, ref *ObjectRef, n *tree.Inode) error {
	q := v.objectRequest(action, dfs.RightOwn, ref.Bucket, ref.Key, n)
	if v.Denies(q) {
		return v.refusal(q)
	}
	_, locked := v.state.tree.BucketAround(q.Path)
	q.Above = slices.DeleteFunc(q.Above, func(s access.Scope) bool { return !locked.Within(s.Dir) })
	return v.demand(q)
}

func (v View) permitUpdate(c *UpdateObject) (err error) {
	n := v.versionOf(&c.ObjectRef)
	demand := func(action string, right dfs.Right) {
		err = cmp.Or(err, v.demandObject(action, right, c.Bucket, c.Key, n))
	}
	actions := attributeActionsOf(false, c.Set, c.Remove)
	if actions == nil && c.Retention == nil && c.Hold == nil {
		actions = []string{iam.DeleteObjectTagging}
	}
	for _, action := range actions {
		if action != "" {
			demand(forVersion(&c.ObjectRef, action, iam.Versioned(action)), dfs.RightWrite)
			continue
		}
		demand(iam.PutObject, dfs.RightWrite)
		err = cmp.Or(err, v.Demand(dfs.RightWrite, dfs.KeyPath(c.Bucket, c.Key)))
	}
	if n != nil && n.Directory {
		err = cmp.Or(err, v.demandSettings(dfs.KeyPath(c.Bucket, c.Key), c.Set, c.Remove...))
	}
	if c.Retention != nil {
		demand("s3:PutObjectRetention", dfs.RightWrite)
		err = cmp.Or(err, v.demandBypass(&c.ObjectRef, c.Release, n))
	}
	if c.Hold != nil {
		if demand("s3:PutObjectLegalHold", dfs.RightWrite); !*c.Hold && n != nil && n.Lock().Hold {
			err = cmp.Or(err, v.demandRelease("s3:PutObjectLegalHold", &c.ObjectRef, n))
		}
	}
	return err
}

// permitUpload is permitWrite for an open upload, whose commit has the terms.
func (v View) permitUpload(id dfs.UploadID, terms *dfs.Terms) (handled bool, err error) {
	u, err := v.ownUpload(id)
	if err != nil || u.Late.IsZero() {
		return false, nil
	}
	return v.permitWrite(u.Late, u.Overwrite, termsOf(u, terms))
}

func (v View) permitWrite(path dfs.Path, overwrite bool, terms *dfs.Terms) (handled bool, err error) {
	t := orZero(terms)
	if t.Object == nil {
		return t.Inode == 0 && t.Consume.IsZero() && isUploadDir(path.Parent()) && v.ownsMultipart(path.Parent()), nil
	}
	slot, _ := v.state.tree.Locate(path, t.Object.Key) // without the bucket it is empty
	right := dfs.RightAdd
	if overwrite && slot.Current != nil || t.Object.Match != (dfs.ObjectMatch{}) || t.Object.Lock != (dfs.ObjectLock{}) {
		right = dfs.RightWrite
	}
	demand := func(action string, right dfs.Right) {
		err = cmp.Or(err, v.demandObject(action, right, path, t.Object.Key, slot.Current))
	}
	if demand("s3:PutObject", right); t.Object.Lock.Mode != "" {
		demand("s3:PutObjectRetention", dfs.RightWrite)
	}
	if t.Object.Lock.Hold {
		demand("s3:PutObjectLegalHold", dfs.RightWrite)
	}
	err = cmp.Or(err, v.demandTags(t.Attributes, path, t.Object.Key), v.demandFolder(path, t.Object.Key, t.Attributes))
	if t.Attributes.HasSettings() {
		at := dfs.KeyPath(path, t.Object.Key)
		err = cmp.Or(err, v.Demand(dfs.RightWrite, at), v.demandSettings(at, t.Attributes))
	}
	if slot.Blocker != nil { // its path changes
		err = cmp.Or(err, v.demandObject("s3:PutObject", dfs.RightWrite, path, v.state.tree.KeyOf(slot.Top, slot.Blocker), slot.Blocker))
	}
	if !t.Consume.IsZero() && !(isUploadDir(t.Consume) && v.ownsMultipart(t.Consume)) {
		err = cmp.Or(err, v.demandRemoval(t.Consume))
	}
	return true, err
}

// isUploadDir tells whether a path is where the directory of a multipart upload would be.
func isUploadDir(path dfs.Path) bool { return path.Parent().Name() == dfs.MultipartDir }

// uploadOf returns the bucket and the key of the multipart upload that has a directory; "" if there
// is none.
func (s *tables) uploadOf(dir dfs.Path) (bucket dfs.Path, key string) {
	if n, err := s.tree.Directory(dir); err == nil && s.level >= ObjectsLevel && s.tree.QuotaOf(n) == (dfs.Quota{}) {
		key, _ = n.Attributes().Get(dfs.AttrUploadKey)
	}
	return dir.Parent().Parent(), key
}

// ownsMultipart tells whether the caller may write the key that an upload's directory is for.
func (v View) ownsMultipart(dir dfs.Path) bool { return v.mayUpload(v.state.uploadOf(dir)) }

func (v View) mayUpload(bucket dfs.Path, key string) bool {
	return dfs.CheckKey(key) == nil && v.demandObject("s3:PutObject", dfs.RightWrite, bucket, key, nil) == nil
}

// demandRead is Demand for reading, and also shows callers their own multipart uploads.
func (v View) demandRead(path dfs.Path) error {
	err := v.Demand(dfs.RightRead, path)
	if err == nil || !strings.Contains(path.String(), dfs.MultipartDir) {
		return err
	}
	if isUploadDir(path) && v.ownsMultipart(path) || isUploadDir(path.Parent()) && v.ownsMultipart(path.Parent()) {
		return nil
	}
	return err
}

// findReadable is find for content. By its inode it also finds a noncurrent version.
func (v View) findReadable(t Target) (tree.Ref, dfs.Path, error) {
	if t.Inode != 0 {
		if n, bucket, key := v.state.tree.Noncurrent(t.Inode); n != nil && v.demandObject("s3:GetObjectVersion", dfs.RightRead, bucket, key, n) == nil {
			return tree.Present(n), t.Path, nil
		}
	}
	if v.Demand(dfs.RightRead, t.Path) != nil && v.demandRead(t.Path) == nil {
		part, err := v.state.tree.Lookup(t.Path)
		if err == nil && t.Inode != 0 && part.ID != t.Inode {
			err = tree.ReplacedMeanwhile(t.Path)
		}
		return tree.Present(part), t.Path, err
	}
	return v.find(dfs.RightRead, t)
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
	return tx.tree.CheckRoomWithin(&slot, func() dfs.Usage {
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
