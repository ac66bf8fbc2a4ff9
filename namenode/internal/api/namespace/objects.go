package namespace

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// These handlers serve the S3 view of the namespace: buckets, object versions and object locks. In a batch,
// frame.ErrAlone has the client send that item as a plain request.

// objectPage is about how many bytes a page of a bucket has at most. The thousand objects of S3's
// pages mostly fit.
const objectPage = 512 << 10

func (n *Namespace) getLevel(*api.Request) (api.Reply, error) {
	var reply protocol.LevelReply
	n.State.Read(func(s *fsm.State) { reply.Level = s.Level() })
	return api.OK(reply), nil
}

// getBucket returns the path and the settings of the versioned bucket in which a path lies, if there is one.
func (n *Namespace) getBucket(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	if err != nil {
		return api.Reply{}, err
	}
	var reply protocol.Bucket
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
		var bucket dfs.Path
		reply.BucketConfig, bucket, err = v.Bucket(path)
		if !bucket.IsZero() {
			reply.Path = cmp.Or(c.Shown(bucket.String()), "/") // the caller's root may lie in the bucket
		}
		return err
	})
	return api.OK(reply), err
}

// checkRetention rejects a retention that lasts longer than the setting max-retention. The bound exists because nobody
// can free the space of a retained object.
func (n *Namespace) checkRetention(r dfs.Retention) error {
	longest := n.Settings().Duration(clusterconfig.MaxRetention)
	if r.Until > n.ClusterTime().Add(longest).UnixMilli() {
		return dfs.Errorf(dfs.Invalid, "a retention may last %s at most in this cluster; that is its setting max-retention", longest)
	}
	return nil
}

// checkObjectLock is checkRetention for the object lock in the conditions of a request, which may be nil.
func (n *Namespace) checkObjectLock(conditions *dfs.Conditions) error {
	if conditions == nil || conditions.Object == nil {
		return nil
	}
	return n.checkRetention(conditions.Object.Lock.Retention)
}

func (n *Namespace) setBucketCommand(p *parser, r *protocol.Bucket) fsm.Command {
	retention := r.Default.From(n.ClusterTime().UnixMilli()) // of an object that is stored now
	p.err = cmp.Or(r.Check(), n.checkRetention(retention))
	return &fsm.SetBucket{Path: p.path(r.Path), BucketConfig: r.BucketConfig}
}

func (p *parser) object(r protocol.ObjectRef) fsm.ObjectRef {
	p.err = cmp.Or(p.err, dfs.CheckKey(r.Key))
	p.request.RecordObject(r.Key, r.VersionID)
	return fsm.ObjectRef{Bucket: p.path(r.Path), Key: r.Key, Version: r.VersionID}
}

// release returns the grounds on which a command may end a retention: the caller's bypass, and a confirmed cluster
// time.
func (n *Namespace) release(bypass bool) fsm.Release {
	l := n.Leading()
	return fsm.Release{Bypass: bypass, Timely: l != nil && l.Timely()}
}

func (n *Namespace) deleteObjectCommand(p *parser, r *protocol.DeleteObjectRequest) fsm.Command {
	p.text("the ETag", r.Match.ETag, dfs.MaxETagLength)
	command := &fsm.DeleteObject{ObjectRef: p.object(r.ObjectRef), Match: r.Match, Trash: r.Trash}
	if r.VersionID != 0 { // only the deletion of a named version can meet an object lock
		command.Release = n.release(r.Bypass)
	}
	return command
}

func (n *Namespace) updateObjectCommand(p *parser, r *protocol.UpdateObjectRequest) fsm.Command {
	if r.Retention != nil {
		p.err = cmp.Or(r.Retention.Check(), n.checkRetention(*r.Retention))
	}
	return &fsm.UpdateObject{
		ObjectRef: p.object(r.ObjectRef), Set: r.Set, Remove: p.names("the name of an attribute", r.Remove),
		Retention: r.Retention, Hold: r.Hold, Release: n.release(r.Bypass), Match: r.Match,
	}
}

func objectReply[Q any](_ *Q, result fsm.Result) any {
	return protocol.ObjectReply{VersionID: result.Version, DeleteMarker: result.Marker}
}

func objectOf(o *fsm.Object) protocol.Object {
	if o.Prefix {
		return protocol.Object{Name: o.Name, Prefix: true}
	}
	shown := protocol.Object{Entry: entryOf(o.Entry), VersionID: o.VersionID, DeleteMarker: o.Marker, Latest: o.Latest, Lock: o.Lock}
	if !o.Modified.Equal(shown.MTime) {
		shown.Modified = o.Modified
	}
	return shown
}

func (n *Namespace) getObject(c *api.Request) (api.Reply, error) {
	version, err := dfs.ParseVersionID(c.Query.Get(protocol.QueryVersion))
	content, bad := c.Flag(protocol.QueryContent)
	if err := cmp.Or(err, bad); err != nil {
		return api.Reply{}, err
	}
	ref := protocol.ObjectRef{Path: c.Query.Get(protocol.QueryPath), Key: c.Query.Get(protocol.QueryKey), VersionID: version}
	object, err := n.object(c, &frame.WantedObject{ObjectRef: ref, Content: content}, fewChunks, n.locatorForReaders(nil))
	return api.OK(object), err
}

// getObjects serves a batch of GetObject. It leaves out the content of large objects, and all content after
// batchChunks chunks.
func (n *Namespace) getObjects(_ *api.Request, items []api.Item[frame.WantedObject, protocol.Object]) error {
	locate := n.locatorForReaders(nil)
	left := batchChunks
	for i := range items {
		item := &items[i]
		item.Response, item.Err = n.object(&item.Request, item.Args, min(left, frame.MaxLocated), locate)
		if item.Response.Content != nil {
			left -= len(item.Response.Content.Chunks)
		}
		if len(item.Response.Attributes) > batchAttributes {
			item.Err = frame.ErrAlone
		}
	}
	return nil
}

// object returns a version of an object, and reports the read to the audit log and to webhooks. If the content is
// wanted, it is included unless it has extents or more than maxChunks chunks.
func (n *Namespace) object(c *api.Request, wanted *frame.WantedObject, maxChunks int, locate locator) (protocol.Object, error) {
	p := parser{request: c}
	ref := p.object(wanted.ObjectRef)
	if p.err != nil {
		return protocol.Object{}, p.err
	}
	c.Reads(dfs.KeyPath(ref.Bucket, ref.Key))
	var found fsm.Object
	var file fsm.File
	var read *fsm.ObjectRead // the event for webhooks; nil if none wants it
	err := n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) (err error) {
		if found, err = v.Object(ref); err != nil {
			return err
		}
		read = v.WithListeners(n.Webhooks.Listened).ReadOf(ref, &found, wanted.Content)
		hasContent := !found.Directory && !found.Marker
		if wanted.Content && hasContent && found.Chunks <= maxChunks {
			file, err = s.Content(&found)
			locate.add(s, &file)
		}
		return err
	})
	if err != nil {
		return protocol.Object{}, err
	}
	c.RecordObject(ref.Key, found.VersionID)
	if read != nil {
		n.Webhooks.RecordRead(c.Context(), read)
	}
	found.Path = c.Shown(found.Path)
	object := objectOf(&found)
	if file.Path != "" && file.Extents == nil { // the content was read, and consists of whole chunks
		n.recordDownload(c, &file)
		object.Content = new(locate.file(c, &file))
		object.Content.Attributes = "" // the object has them already
	}
	return object, nil
}

func (n *Namespace) listObjects(c *api.Request) (api.Reply, error) {
	limit, err := limitOf(c)
	versions, badFlag := c.Flag(protocol.QueryVersions)
	after, badVersion := dfs.ParseVersionID(c.Query.Get(protocol.QueryVersion))
	if err := cmp.Or(err, badFlag, badVersion); err != nil {
		return api.Reply{}, err
	}
	if err := c.Account.Take(c.Context(), 3*objectPage); err != nil { // the entries, and their JSON
		return api.Reply{}, err
	}
	page, _, err := n.readObjectPage(c, &frame.ObjectQuery{
		Path: c.Query.Get(protocol.QueryPath), Prefix: c.Query.Get(protocol.QueryPrefix), Delimiter: c.Query.Get(protocol.QueryDelimiter),
		Versions: versions, AfterKey: c.Query.Get(protocol.QueryKey), AfterVersion: after, Limit: limit,
	})
	return api.OK(page), err
}

// listObjectPages serves a batch of ListObjects. All items together get about the bytes of one page. The remaining
// items get frame.ErrAlone, and so does a page with a Closed object, for which the encoding of a batch has no field.
func (n *Namespace) listObjectPages(c *api.Request, items []api.Item[frame.ObjectQuery, protocol.ObjectPage]) error {
	if err := c.Account.Take(c.Context(), 2*objectPage); err != nil { // the last item may add a whole page
		return err
	}
	used := int64(0)
	for i := range items {
		item := &items[i]
		var size int64
		if used < objectPage {
			item.Response, size, item.Err = n.readObjectPage(&item.Request, item.Args)
		} else {
			item.Err = frame.ErrAlone
		}
		if slices.ContainsFunc(item.Response.Objects, func(o protocol.Object) bool { return o.Closed }) {
			item.Err = frame.ErrAlone
		}
		used += size
	}
	return nil
}

// readObjectPage returns a page of the objects of a bucket, and about how many bytes it takes.
func (n *Namespace) readObjectPage(c *api.Request, q *frame.ObjectQuery) (page protocol.ObjectPage, size int64, err error) {
	bucket, err := c.ParsePath(q.Path)
	if err != nil {
		return page, 0, err
	}
	query := fsm.ObjectQuery{Prefix: q.Prefix, Delimiter: q.Delimiter, Versions: q.Versions, After: fsm.ObjectCursor{Key: q.AfterKey, Before: q.AfterVersion}}
	page.Objects = make([]protocol.Object, 0, min(q.Limit, fewEntries))
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		next, err := v.Objects(bucket, query, func(o fsm.Object) bool {
			if len(page.Objects) == q.Limit || size >= objectPage {
				return false
			}
			shown := objectOf(&o)
			if q.Versions && !o.Prefix {
				shown.Stored, shown.Superseded = o.MTime.UTC(), o.Since.UTC()
			}
			page.Objects = append(page.Objects, shown)
			size += entrySize(0, o.Name, o.Attributes) // an object in a listing has no path
			return true
		})
		if next != nil {
			page.NextKey, page.NextVersion = next.Key, next.Before
		}
		return err
	})
	return page, size, err
}
