package client

import (
	"cmp"
	"context"
	"io"
	"strings"

	"github.com/dfs-go/dfs-go/client/internal/download"
	"github.com/dfs-go/dfs-go/client/internal/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

// byKey is a Bucket by requests that name objects by their keys.
type byKey struct{ Bucket }

// inSnapshot tells whether a key that no object has may still lead into a snapshot.
func inSnapshot(key string) bool { return strings.Contains("/"+key, "/"+dfs.SnapshotDir+"/") }

func (b byKey) config(ctx context.Context) (BucketConfig, error) {
	var reply protocol.Bucket
	err := b.c.about(ctx, protocol.GetBucket, b.dir, namenodes.FollowLast, &reply, nil)
	return BucketConfig{reply.Path, reply.Versioning, reply.ObjectLock, DefaultRetention(reply.Default)}, err
}

func (b byKey) find(ctx context.Context, ref protocol.ObjectRef, open *OpenOptions) (*File, Object, error) {
	var found protocol.Object
	err := b.c.names.At(ctx, b.dir, namenodes.FollowLast, func(dir dfs.Path) (err error) {
		ref.Path = dir.String()
		found, err = b.c.names.Object(ctx, frame.WantedObject{ObjectRef: ref, Content: open != nil})
		return err
	})
	switch code := dfs.CodeOf(err); {
	case (code == dfs.NoSuchKey || code == dfs.NotFound || code == dfs.Forbidden) && inSnapshot(ref.Key):
		return byPath(b).find(ctx, ref, open)
	case err != nil:
		return nil, Object{}, outcome(err)
	case found.DeleteMarker:
		return nil, objectOf(&found), outcome(dfs.Errorf(dfs.NoSuchKey, "version %s of %.200q is a delete marker", found.VersionID, ref.Key))
	case open == nil || found.Type == TypeDirectory:
		return nil, objectOf(&found), nil
	}
	file, err := b.openContent(ctx, ref.Path, &found, open.Range)
	return file, objectOf(&found), outcome(err)
}

func (b byKey) openContent(ctx context.Context, bucket string, o *protocol.Object, choose chooseRange) (*File, error) {
	path, err := dfs.ParsePath(o.Path)
	if err != nil {
		return nil, err
	}
	if o.Content != nil {
		o.Content.Attributes = o.Attributes
	} else {
		content, err := b.c.describeObject(ctx, path, o, choose)
		if err != nil {
			return nil, err
		}
		if layoutOf(content).Version != entryOf(o.Entry).Version {
			return nil, dfs.Errorf(dfs.Conflict, "%s was changed while it was opened; try again", path)
		}
		o.Content = &content
	}
	v, err := b.c.downloads.NewVersion(ctx, path, *o.Content)
	if err != nil {
		return nil, err
	}
	v.Pin(o.Inode) // no path leads to a noncurrent version
	v.Object = download.Object{Bucket: bucket, Key: o.Name}
	return newFile(ctx, v), nil
}

func (b byKey) store(_ context.Context, terms *dfs.ObjectTerms, options UploadOptions, _ io.Reader, write writer) (UploadResult, error) {
	options.object = terms
	return write(b.dir, options)
}

func (b byKey) delete(ctx context.Context, ref protocol.ObjectRef, options DeleteObjectOptions) (DeletedObject, error) {
	var reply protocol.ObjectReply
	err := b.c.post(ctx, protocol.DeleteObject, b.dir, namenodes.FollowLast, &reply, func(dir string) any {
		ref.Path = dir
		return protocol.DeleteObjectRequest{ObjectRef: ref, Match: options.Match.inside(), Bypass: options.BypassGovernance, Trash: options.Trash}
	})
	return DeletedObject{reply.VersionID.String(), reply.DeleteMarker}, err
}

func (b byKey) update(ctx context.Context, ref protocol.ObjectRef, change ObjectChange) (versionID string, err error) {
	request := protocol.UpdateObjectRequest{ObjectRef: ref, Set: change.Set.packed, Remove: change.Remove, Hold: change.Hold, Bypass: change.BypassGovernance}
	if change.Retention != nil {
		request.Retention = new(change.Retention.inside())
	}
	if change.Match != (ObjectMatch{}) {
		request.Match = new(change.Match.inside())
	}
	var reply protocol.ObjectReply
	err = b.c.post(ctx, protocol.UpdateObject, b.dir, namenodes.FollowLast, &reply, func(dir string) any {
		request.Path = dir
		return request
	})
	return reply.VersionID.String(), err
}

func (b byKey) list(ctx context.Context, options ListObjectsOptions, yield func(Object) bool) error {
	empty := true
	err := b.listKeys(ctx, options, func(o Object) bool {
		empty = false
		return yield(o)
	})
	if err == nil && empty && inSnapshot(options.Prefix) {
		return byPath(b).list(ctx, options, yield)
	}
	return err
}

func (b byKey) listKeys(ctx context.Context, options ListObjectsOptions, yield func(Object) bool) error {
	after, err := dfs.ParseVersionID(options.AfterVersion)
	for _, text := range []string{options.Prefix, options.Delimiter, options.After} {
		if text != "" {
			err = cmp.Or(err, dfs.CheckKey(text))
		}
	}
	if err != nil {
		return err
	}
	q := frame.ObjectQuery{
		Prefix: options.Prefix, Delimiter: options.Delimiter, Versions: options.Versions, AfterKey: options.After, AfterVersion: after,
		Limit: min(cmp.Or(max(options.Page, 0), protocol.DefaultListLimit), protocol.MaxListLimit),
	}
	return b.c.names.At(ctx, b.dir, namenodes.FollowLast, func(dir dfs.Path) error {
		for q.Path = dir.String(); ; {
			page, err := b.c.names.Objects(ctx, q)
			if err != nil {
				return err
			}
			if page.NextKey != "" && (page.NextKey < q.AfterKey || page.NextKey == q.AfterKey && page.NextVersion == q.AfterVersion) {
				return dfs.Errorf(dfs.Internal, "the listing of %s does not advance past %.80q", dir, q.AfterKey)
			}
			for i := range page.Objects {
				if !yield(objectOf(&page.Objects[i])) {
					return nil
				}
			}
			if q.AfterKey, q.AfterVersion = page.NextKey, page.NextVersion; q.AfterKey == "" {
				return nil
			}
		}
	})
}
