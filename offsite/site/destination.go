package site

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Destination restores a restore point into a cluster, at Path. It implements offsite.Cluster. Package offsite
// calls Start and Begin once, then Mkdir, WriteFrom or Link for each entry, and Finish for each directory after its
// entries. doc.go defines entry, alias, floor, stage and donor.
type Destination struct {
	Client      *client.Client
	Path        string // in the cluster
	Replication *int   // of all files; nil for their own
	FilesOnly   bool   // no keys, bucket settings, versions, locks or schedules
	Force       bool   // replace settings
	DryRun      bool   // Start and Begin change nothing
	AllowWeaker bool   // lower the redundancy that is set at Path
	Unencrypted bool   // take the copy of a cluster that required encryption, although this one does not
	Warn        func(message string)

	point       *archive.Point    // set by Start
	top         string            // Path, or the directory above a single file
	floor       dfs.StoragePolicy // the floor, if a single file is restored
	pacer       pacer             // slows writes down to the speed of erasure coding
	unversioned sync.Map          // the Entry.Path of each bucket that comes without its versions

	empty   bool     // Begin has found the directory at Path empty
	limited string   // why only files are restored; "" if all is
	dirs    sync.Map // of directory, by Entry.Path
	quotas  sync.Map // in a dry run, the archived client.Quota of each directory, by its path in the cluster
	refused sync.Map // the replication factors for which the cluster has too few DataNodes
	lost    sync.Map // each *lostVersion by its bucket and key

	undated sync.Once           // warns once that times cannot be set; see date
	writers *semaphore.Weighted // a write takes 1; a write that must run alone takes allWriters
}

// findLimits sets d.limited if only files can be restored, without keys, bucket settings and versions.
func (d *Destination) findLimits(ctx context.Context) error {
	who, err := admin.New(d.Client).Whoami(ctx, admin.Current)
	if err != nil {
		return err
	}
	switch {
	case d.FilesOnly:
		d.limited = "--files-only was given"
	case who.Key != nil && !slices.Contains(who.Key.Grants, "admin"):
		d.limited = "they need the grant admin"
	}
	return nil
}

// Start is part of offsite.Cluster.
func (d *Destination) Start(ctx context.Context, point *archive.Point, whole bool, failed func(error)) error {
	d.point = point
	d.writers = semaphore.NewWeighted(allWriters)
	if err := d.refuseUnencrypted(ctx, point); err != nil {
		return err
	}
	if err := d.findLimits(ctx); err != nil || !whole || d.DryRun { // the rest needs a real restore of the whole point
		return err
	}
	if d.Path == "/" && d.limited == "" && d.Client.ClusterID() != point.Cluster {
		if err := d.reportNoCopy(ctx); err != nil {
			return err
		}
		if err := d.restoreConfig(ctx, point.Config); err != nil {
			return err
		}
	}
	if point.Access == nil { // the point has no keys
		return nil
	}
	return d.restoreAccess(ctx, point, failed)
}

// reportNoCopy has the status say that a restored site has no off-site copy, until a run makes one.
func (d *Destination) reportNoCopy(ctx context.Context) error {
	known, err := knownCopies(ctx, d.Client, "/")
	if err != nil || slices.ContainsFunc(known, func(c protocol.KnownCopy) bool { return c.Point != "" }) {
		return err
	}
	d.Warn("this cluster has no off-site copy, and cannot continue the archive; after the restore, run 'dfs offsite run' to a new place")
	return d.Client.ReportOffsite(ctx, "/", client.OffsiteReport{Target: health.NoOffsiteTarget})
}

// at returns where an entry goes, and a context that follows no link on the way.
func (d *Destination) at(ctx context.Context, e *archive.Entry) (context.Context, string) {
	return client.WithoutLinks(ctx), path.Join(d.Path, e.Path)
}

// Begin is part of offsite.Destination.
func (d *Destination) Begin(ctx context.Context, top *archive.Entry, parents offsite.Parents) (empty bool, err error) {
	if top.Type != archive.Directory { // a single file is restored
		if d.top, err = d.Client.RealPath(ctx, path.Dir(d.Path)); err != nil {
			return false, err
		}
		d.Path = path.Join(d.top, path.Base(d.Path))
		if d.floor, err = d.floorAt(ctx, d.Path, top, nil); err != nil || d.DryRun {
			return false, err
		}
		return false, d.makeParents(ctx, d.top, parents)
	}
	if d.Path, err = d.Client.RealPath(ctx, d.Path); err != nil {
		return false, err
	}
	d.top = d.Path
	explicit := *top
	explicit.Implicit = false
	if d.DryRun {
		d.Foresee(&explicit)
	} else if err := d.makeParents(ctx, path.Dir(d.Path), parents); err != nil {
		return false, err
	} else if err := d.prepare(ctx, d.Path, &explicit); err != nil {
		return false, err
	}
	// Any entry shows that Path is not empty. In a dry run, a missing directory counts as empty.
	for _, err := range d.Client.List(ctx, d.Path) {
		if !d.DryRun || dfs.CodeOf(err) != dfs.NotFound {
			return false, err
		}
	}
	d.empty = true
	return true, nil
}

// Mkdir is part of offsite.Destination.
func (d *Destination) Mkdir(ctx context.Context, dir *archive.Entry, replace bool) error {
	ctx, name := d.at(ctx, dir)
	if !d.empty {
		switch there, err := d.Find(ctx, dir); {
		case err != nil:
			return err
		case there == nil || there.Type == archive.Directory: // nothing is in the way
		case !replace:
			return dfs.Errorf(dfs.Exists, "a file or a link is in its place; give --force to replace that")
		default:
			if err := d.Client.Delete(ctx, name, client.DeleteOptions{}); err != nil {
				return err
			}
		}
	}
	return d.put(ctx, dir, offsite.Keep, func(string, offsite.Replacing) error { return d.prepare(ctx, name, dir) })
}

// mkdir creates a directory with its permissions and its storage policy. The policy cannot wait for Finish, because
// it determines how the files are written.
func (d *Destination) mkdir(ctx context.Context, name string, dir *archive.Entry, policy, floor dfs.StoragePolicy) (err error) {
	// Anchor says how many levels up a directory must exist already: only those below d.Path may be created.
	options := client.MkdirOptions{Parents: true, Anchor: uint8(min(strings.Count(dir.Path, "/"), math.MaxUint8))}
	policy = maps.Clone(policy)
	if policy.EncodeAfter() > 0 { // restoreEncodeAfter sets it once the files are written
		delete(policy, dfs.SettingEncodeAfter)
	}
	first := maps.Collect(dir.Attributes.Permissions().All())
	if len(policy) > 0 {
		first[dfs.AttrStorage] = policy.String()
	}
	if options.Attributes, err = client.NewAttributes(first); err != nil {
		return err
	}
	if err := d.Client.MkdirWith(ctx, name, options); err != nil {
		return err
	}
	if err := d.restrictExisting(ctx, name, dir); err != nil || len(policy) == 0 {
		return err
	}
	there, err := d.Client.Lstat(ctx, name) // it may have existed
	if _, has := there.Attributes.Get(dfs.AttrStorage); err != nil || has && !d.Force {
		return err
	}
	if policy[dfs.SettingRedundancy] == "" && floor != nil {
		policy = policy.WithRedundancyOf(ownPolicy(there))
	}
	set, err := client.NewAttributes(map[string]string{dfs.AttrStorage: policy.String()})
	if err != nil {
		return err
	}
	return d.Client.SetAttributes(ctx, name, client.AttributeChange{Set: set, Inode: there.Inode})
}

// Find is part of offsite.Destination.
func (d *Destination) Find(ctx context.Context, e *archive.Entry) (*offsite.Existing, error) {
	ctx, name := d.at(ctx, e)
	if e.Key != nil || d.Versioned(e) {
		return d.findObject(ctx, e)
	}
	there, err := d.Client.Lstat(ctx, name)
	if client.CodeOf(err) == client.ErrNotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	open := func() (*client.File, error) { return d.Client.Open(ctx, name) }
	return existing(there, open), nil
}

func existing(e client.Entry, open func() (*client.File, error)) *offsite.Existing {
	return &offsite.Existing{
		Type: e.Type, Size: e.Size, MTime: e.MTime, Target: e.Target(),
		Path: e.Path, Inode: e.Inode, Version: e.Version, Attributes: packed(e.Attributes), Holes: e.Holes, Replication: e.Replication,
		Open: func() (offsite.OpenFile, error) {
			file, err := open()
			if err != nil {
				return nil, err
			}
			return openFile{file, sync.OnceValue(file.Data)}, nil
		},
	}
}

// attributesOf returns the attributes to write with an entry. A cluster derives two values from the commit of a
// file, so a restore cannot choose them: the modification time, and the ETag of an object that did not come through
// S3. Their archived values are therefore stored as attributes, if these fit.
func (d *Destination) attributesOf(e *archive.Entry) map[string]string {
	all, size := maps.Collect(e.Attributes.All()), len(e.Attributes)
	// A packed attribute takes its name, its value, and a NUL after each.
	keep := func(name, value string) {
		if all[name] == "" && len(all) < dfs.MaxAttributes && size+len(name+value)+2 <= dfs.MaxAttributeBytes {
			all[name] = value
			size += len(name+value) + 2
		}
	}
	keep(dfs.AttrMTime, dfs.FormatTime(e.MTime))
	if d.Versioned(e) || e.Type == archive.File && d.inBuckets(path.Join(d.Path, e.Path)) {
		keep(dfs.AttrETag, e.Attributes.ETag(e.Version))
	}
	delete(all, dfs.AttrTarget)
	if d.aclOf(e) != "" {
		delete(all, dfs.AttrACL)
	}
	return all
}

// inBuckets tells whether a path lies where the archived cluster had its buckets, or where they are by default.
func (d *Destination) inBuckets(name string) bool {
	root := cmp.Or(d.point.Config[clusterconfig.S3Root.Name], dfs.BucketsDir)
	return strings.HasPrefix(name, strings.TrimSuffix(root, "/")+"/") || strings.HasPrefix(name, dfs.BucketsDir+"/")
}

// Write is part of offsite.Destination.
func (d *Destination) Write(ctx context.Context, e *archive.Entry, content offsite.Content, how offsite.Replacing) error {
	return d.WriteFrom(ctx, e, offsite.Source{Read: func([]archive.Range) offsite.Content { return content }}, how)
}

// WriteFrom is part of offsite.Cluster.
func (d *Destination) WriteFrom(ctx context.Context, e *archive.Entry, source offsite.Source, how offsite.Replacing) error {
	ctx, _ = d.at(ctx, e)
	if err := d.admit(ctx, ownBytes(e, source), d.parentDirOf(e).policy); err != nil {
		return err
	}
	defer d.pacer.writing.Done()
	if d.Versioned(e) {
		err := d.put(ctx, e, how, func(string, offsite.Replacing) error { return d.writeVersion(ctx, e, source, how.Replace) })
		if err := d.recordStale(ctx, e, err); err != nil {
			return err
		}
		return d.date(ctx, e, false)
	}
	if err := d.put(ctx, e, how, func(name string, how offsite.Replacing) error { return d.upload(ctx, name, e, source, how) }); err != nil {
		return err
	}
	return cmp.Or(d.Complete(ctx, e), d.date(ctx, e, e.HasHoles() && !how.Replace))
}

// ownBytes returns how many bytes of a file must be uploaded, because no donor has them.
func ownBytes(e *archive.Entry, source offsite.Source) (bytes int64) {
	for i := range e.Content {
		if len(source.Origins) == 0 || source.Origins[i].Donor == nil {
			bytes += e.Content[i].Size
		}
	}
	return bytes
}

// replicationOf returns the replication to request for a file, or nil to use that of its directory.
// Destination.Replication wins if it is set. Otherwise the result is the archived replication, with two exceptions
// that give nil. One is a file with the default replication under a policy that says the same: nil also works with
// fewer DataNodes. The other is a file that had fewer replicas than the destination's floor asks for.
func (d *Destination) replicationOf(e *archive.Entry) *int {
	if floor := d.parentDirOf(e).floor; floor != nil && e.Replication < floor.Redundancy().Replication() {
		return d.Replication
	}
	usual := e.Replication == dfs.DefaultReplication && d.parentDirOf(e).policy.Redundancy().Replication() == e.Replication
	if d.Replication != nil || e.Replication == 0 || usual {
		return d.Replication
	}
	return &e.Replication
}

// upload calls uploadWith with the archived replication. If the cluster refuses that, the file gets the replication
// of its directory, which is accepted with any number of DataNodes. It has to find out by trying, because not every
// key may count the DataNodes.
func (d *Destination) upload(ctx context.Context, name string, e *archive.Entry, source offsite.Source, how offsite.Replacing) error {
	replication := d.replicationOf(e)
	archived := replication != nil && d.Replication == nil
	if _, refused := d.refused.Load(e.Replication); !archived || !refused {
		err := d.uploadWith(ctx, name, e, source, how, replication)
		if !archived || dfs.CodeOf(err) != dfs.Invalid {
			return err
		}
	}
	if err := d.uploadWith(ctx, name, e, source, how, nil); err != nil {
		return err
	}
	if _, told := d.refused.LoadOrStore(e.Replication, true); !told {
		d.Warn(fmt.Sprintf("the cluster has too few DataNodes for replication %d: such files get their directory's replication, and its replicas as DataNodes are added", e.Replication))
	}
	if e.Replication > d.parentDirOf(e).policy.Redundancy().Replication() {
		d.Warn(fmt.Sprintf("%.300q had replication %d; add DataNodes, then run 'dfs setrep'", path.Join(d.Path, e.Label()), e.Replication))
	}
	return nil
}

// uploadWith writes a file or a link at name. An alias is written by its S3 key instead, unless it is staged. A
// file that has donors is composed from their chunks, and a file with holes is written by writeSparse. All other
// files, and those for which these two ways are not possible, are streamed in full.
func (d *Destination) uploadWith(ctx context.Context, name string, e *archive.Entry, source offsite.Source, how offsite.Replacing, replication *int) error {
	attributes, err := client.NewAttributes(d.attributesOf(e))
	if err != nil {
		return err
	}
	unchanged := client.Condition{Version: how.Version}
	if target, ok := e.Attributes.Get(dfs.AttrTarget); ok {
		if how.Version != 0 { // the link has its target already, and Symlink takes no condition
			return d.Client.SetAttributes(ctx, name, client.AttributeChange{Set: attributes, If: unchanged})
		}
		return d.Client.Symlink(ctx, target, name, client.SymlinkOptions{Overwrite: how.Replace, Attributes: attributes})
	}
	options := client.UploadOptions{Size: e.Size, ChunkSize: e.ChunkSize, Replication: replication, Overwrite: how.Replace, If: unchanged, Attributes: attributes, Implicit: e.Path != ""}
	byKey := e.Key != nil && !d.Versioned(e)
	content := source.Read(e.Content)
	if !e.HasHoles() {
		shared := d.compose(ctx, e, source)
		switch {
		case shared.parts == nil: // nothing to share: streamed below
		case byKey:
			err = d.putAlias(ctx, e, options, func(b client.Bucket, key string, options client.PutObjectOptions) (client.UploadResult, error) {
				return b.Compose(ctx, key, shared.parts, options)
			})
		default:
			_, err = d.Client.Compose(ctx, name, shared.parts, options)
		}
		if unreadable := shared.close(); unreadable != nil {
			return unreadable
		}
		// After a Conflict, a donor has moved or changed since it was opened. The archive has its bytes, too.
		if shared.parts != nil && dfs.CodeOf(err) != dfs.Conflict {
			return err
		}
	} else if !byKey {
		if err := d.writeSparse(ctx, name, e, content, options); err != errDense {
			return err
		}
		d.Warn("the holes of " + name + " are filled with zeros: they need the grant write")
	}
	r, w := io.Pipe()
	var filler sync.WaitGroup
	var unreadable error // the archive's own error, which is clearer than the upload's
	filler.Go(func() {
		unreadable = writeDense(w, e, content)
		_ = w.CloseWithError(unreadable) // never fails
	})
	if byKey {
		err = d.putAlias(ctx, e, options, func(b client.Bucket, key string, options client.PutObjectOptions) (client.UploadResult, error) {
			return b.Put(ctx, key, r, options)
		})
	} else {
		_, err = d.Client.Upload(ctx, name, r, options)
	}
	_ = r.Close()                                      // never fails
	if filler.Wait(); unreadable == io.ErrClosedPipe { // the upload stopped reading first
		return err
	}
	return cmp.Or(unreadable, err)
}

// aliasBucket returns the directory to use as the bucket when an alias is addressed by its key. That is usually the
// anchor, the nearest directory that is known to exist. The root cannot be used, since it is no bucket.
func (d *Destination) aliasBucket(e *archive.Entry) string {
	parent, anchor := path.Join(d.Path, e.Parent()), d.parentDirOf(e).anchor
	if strings.HasPrefix(*e.Key+"/", dfs.MultipartDir+"/") { // that name is reserved at a bucket's top
		return parent
	}
	if *e.Key == "" && anchor == parent {
		anchor = path.Dir(parent)
	}
	if first, _, _ := strings.Cut(d.keyIn(anchor, e), "/"); anchor != parent && (anchor == "/" || first == dfs.MultipartDir) {
		return path.Join(anchor, first)
	}
	return anchor
}

func (d *Destination) object(e *archive.Entry) (_ client.Bucket, key string) {
	dir := d.aliasBucket(e)
	return d.Client.Bucket(dir), d.keyIn(dir, e)
}

// objectWriter writes one object. The function itself supplies the content.
type objectWriter func(b client.Bucket, key string, options client.PutObjectOptions) (client.UploadResult, error)

// putAlias calls write with the bucket and the key of an alias.
func (d *Destination) putAlias(ctx context.Context, e *archive.Entry, options client.UploadOptions, write objectWriter) error {
	if dir := d.aliasBucket(e); len(dir) > len(d.parentDirOf(e).anchor) { // it is implicit, and may be missing
		_, err := d.Client.Lstat(ctx, dir)
		if dfs.CodeOf(err) == dfs.NotFound {
			err = d.Client.MkdirAll(ctx, dir)
		}
		if err != nil {
			return err
		}
	}
	// An empty Key is an object whose key ends in a slash. The directory itself may count as that object, so the
	// write must be allowed to overwrite. Find has already checked that no file has the key.
	options.Overwrite = options.Overwrite || *e.Key == ""
	bucket, key := d.object(e)
	_, err := write(bucket, key, client.PutObjectOptions{UploadOptions: options, Match: client.ObjectMatch{Version: options.If.Version}})
	return err
}

// writeDense fills the holes with zeros.
func writeDense(w io.Writer, e *archive.Entry, content offsite.Content) error {
	end := int64(0)
	fill := func(to int64) (err error) {
		if to > end {
			_, err = io.CopyN(w, zeros{}, to-end)
		}
		return err
	}
	for byteRange, err := range content {
		if err == nil {
			err = fill(byteRange.At)
		}
		if err == nil {
			_, err = w.Write(byteRange.Data)
		}
		if end = byteRange.At + int64(len(byteRange.Data)); err != nil {
			return err
		}
	}
	return fill(e.Size)
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// Finish is part of offsite.Destination. It restores a directory's attributes, settings and quota once its entries
// are written. Without replace, it changes no attribute but the time, and no quota that is set.
func (d *Destination) Finish(ctx context.Context, dir *archive.Entry, replace bool) error {
	ctx, name := d.at(ctx, dir)
	if d.isVersionedBucket(name, dir) {
		if err := cmp.Or(d.hideStale(ctx, name), d.removeStages(ctx, name)); err != nil {
			return err
		}
	}
	there, err := d.Client.Lstat(ctx, name)
	if client.CodeOf(err) == client.ErrNotFound && dir.Implicit { // it is empty, so no entry has created it
		err = d.Client.MkdirAll(ctx, name)
	}
	if err != nil {
		return err
	}
	if !dir.Implicit {
		if err := d.describe(ctx, there, dir, replace); err != nil {
			return err
		}
	}
	if err := d.finishSettings(ctx, name, dir); err != nil {
		return err
	}
	if dir.Quota == (dfs.Quota{}) {
		return nil
	}
	usage, err := d.Client.Usage(ctx, name)
	if err == nil && (replace || usage.Quota == client.Quota{}) {
		err = d.Client.SetQuota(ctx, name, client.Quota(dir.Quota))
	}
	if client.CodeOf(err) == client.ErrForbidden {
		d.Warn("the quota of " + name + " is not restored: " + err.Error())
		return nil
	}
	return err
}

// describe restores the attributes of a directory, including its lifecycle rules. There is the directory as it is
// in the cluster now.
func (d *Destination) describe(ctx context.Context, there client.Entry, dir *archive.Entry, replace bool) error {
	all := d.attributesOf(dir)
	delete(all, dfs.AttrStorage) // mkdir has set it
	if err := d.restoreEncodeAfter(ctx, there, dir, replace); err != nil {
		return err
	}
	if all[dfs.AttrLifecycle] != "" {
		if why := d.whyNoLifecycle(there, dir); why != "" {
			d.Warn("the lifecycle rules of " + there.Path + " are left out: " + why)
			delete(all, dfs.AttrLifecycle)
		}
	}
	// Lifecycle rules are in force only if they name the inode of their directory. Rules that were in force get the
	// new inode. Other rules are dropped, because the inode that they name could match the new one by chance.
	if rules := dfs.LifecycleOf(dir.Inode, all[dfs.AttrLifecycle]); rules != nil {
		text, err := json.Marshal(dfs.NewLifecycle(there.Inode, rules))
		if all[dfs.AttrLifecycle] = string(text); err != nil {
			return err
		}
	} else {
		delete(all, dfs.AttrLifecycle)
	}
	return d.setAttributes(ctx, there, dir, all, replace)
}
