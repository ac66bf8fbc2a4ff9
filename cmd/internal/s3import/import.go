package s3import

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
)

const maxBuckets = 1_000_000 // as Amazon has it

// Options say what is imported. The functions are called by one goroutine at a time.
type Options struct {
	Source      s3client.Options
	Bucket      string // "" for all
	Prefix      string // empty, or with a slash at the end
	Dir         string
	Replication *int // nil for the default

	Versions, Verify, DryRun bool

	Planned  func(url string, size int64) // with DryRun: is told what would be copied
	Failed   func(err error)              // an object that is left out, or that differs
	Warn     func(message string)
	Progress *offsite.Progress
}

// Result counts versions and delete markers.
type Result struct {
	Copied     int64    `json:"copied"`
	Bytes      int64    `json:"bytes"`
	Equal      int64    `json:"equal"`
	Failed     int64    `json:"failed"` // with Verify: that differ or are missing
	LeftBehind []string `json:"left_behind"`
}

type importer struct {
	Options
	s3      *s3.Client
	cluster *client.Client

	mu     sync.Mutex // guards result, and the calls of the Options' functions
	result Result
}

// bucket is one whose objects are being imported.
type bucket struct {
	*importer
	name, dir string
	to        client.Bucket
	locks     bool // are imported
}

// Import goes on after an object that cannot be imported, and stops at any other error.
func Import(ctx context.Context, cluster *client.Client, options Options) (Result, error) {
	options.Source.Bulk = true
	source, err := options.Source.New(ctx)
	if err != nil {
		return Result{}, err
	}
	m := &importer{Options: options, s3: source, cluster: cluster, result: Result{LeftBehind: []string{}}}
	if m.Bucket != "" {
		err = m.importBucket(ctx, m.Bucket, m.Dir, "")
	} else {
		err = m.importAll(ctx)
	}
	return m.result, err
}

func (m *importer) importAll(ctx context.Context) error {
	created := make(map[string]string)
	var names []string
	for pages := s3.NewListBucketsPaginator(m.s3, &s3.ListBucketsInput{}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return sourceError("the buckets cannot be listed", err)
		}
		for _, b := range page.Buckets {
			name := aws.ToString(b.Name)
			if _, twice := created[name]; twice || dfs.CheckName(name) != nil || len(names) == maxBuckets {
				return dfs.Errorf(dfs.Unavailable, "the list of buckets is not possible, at %.80q", name)
			}
			names, created[name] = append(names, name), dfs.FormatTime(aws.ToTime(b.CreationDate))
		}
		if len(page.Buckets) == 0 && pages.HasMorePages() {
			return dfs.Errorf(dfs.Unavailable, "the list of buckets does not advance")
		}
	}
	if len(names) == 0 {
		return dfs.Errorf(dfs.NotFound, "the source lists no bucket for this key; name one as s3://BUCKET")
	}
	for _, name := range names {
		if err := m.importBucket(ctx, name, path.Join(m.Dir, name), created[name]); err != nil {
			return err
		}
	}
	return nil
}

func (m *importer) importBucket(ctx context.Context, name, dir, created string) error {
	b := &bucket{importer: m, name: name, dir: dir, to: m.cluster.Bucket(dir)}
	settings, err := b.readSettings(ctx, created)
	if err != nil {
		return err
	}
	b.locks = m.Versions && settings.locked
	versioned, writes := m.Versions && settings.versioning != "", !m.Verify && !m.DryRun
	if writes {
		if err := b.prepare(ctx, settings, versioned); err != nil {
			return err
		}
	}
	keys := int64(0)
	workers, working := offsite.NewWorkers(ctx)
	for versions, failure := range b.list(working, versioned) {
		if err = sourceError("s3://"+name+" cannot be listed", failure); err != nil {
			break
		}
		if versions[0].Key == m.Prefix { // which stands for the directory itself
			continue
		}
		keys++
		largest := slices.MaxFunc(versions, func(a, b s3client.Version) int { return cmp.Compare(a.Size, b.Size) })
		if err = workers.Go(largest.Size, func() error { return b.importKey(working, versions, versioned) }); err != nil {
			break
		}
	}
	switch err = workers.Wait(err); {
	case err != nil:
		return err
	case writes:
		return b.finish(ctx, settings, versioned)
	case m.Verify && !versioned:
		return b.countOthers(ctx, keys)
	}
	return nil
}

// list yields the versions of one key after the other, the oldest first.
func (b *bucket) list(ctx context.Context, versioned bool) iter.Seq2[[]s3client.Version, error] {
	if versioned {
		return s3client.Versions(ctx, b.s3, b.name, b.Prefix)
	}
	return func(yield func([]s3client.Version, error) bool) {
		for v, err := range s3client.Objects(ctx, b.s3, b.name, b.Prefix) {
			if !yield([]s3client.Version{v}, err) {
				return
			}
		}
	}
}

// countOthers tells of objects that were deleted at the source after an import, or written here.
func (b *bucket) countOthers(ctx context.Context, keys int64) error {
	for _, err := range b.to.List(ctx, client.ListObjectsOptions{}) {
		if absent(err) {
			return nil
		} else if err != nil {
			return err
		}
		keys--
	}
	if keys < 0 {
		b.warn("%s has %d more objects than the source; an import deletes nothing", b.dir, -keys)
	}
	return nil
}

func absent(err error) bool {
	code := client.CodeOf(err)
	return code == client.ErrNoSuchKey || code == client.ErrNoSuchBucket || code == client.ErrNotFound
}

func (b *bucket) key(v s3client.Version) string { return strings.TrimPrefix(v.Key, b.Prefix) }

// present returns the versions that a key has here, the oldest first.
func (b *bucket) present(ctx context.Context, key string, versioned bool) (all []client.Object, _ error) {
	if !versioned {
		o, err := b.to.Stat(ctx, key, "")
		if absent(err) {
			return nil, nil
		}
		return []client.Object{o}, err
	}
	for o, err := range b.to.List(ctx, client.ListObjectsOptions{Prefix: key, Versions: true, Page: 16}) {
		if err != nil && (!absent(err) || len(all) > 0) {
			return nil, err
		}
		if o.Key != key {
			break
		}
		all = append(all, o)
	}
	slices.Reverse(all)
	return all, nil
}

func same(v s3client.Version, o client.Object) bool {
	if v.DeleteMarker || o.DeleteMarker {
		return v.DeleteMarker == o.DeleteMarker
	}
	etag, _ := o.Attributes.Get(dfs.AttrETag)
	return o.Size == v.Size && etag == v.ETag && (o.MTime.Unix() == v.Modified.Unix() || o.IsDir()) // whose time follows its entries
}

// match returns the copies of as many of the oldest versions as are there in their order. The
// newest counts only as the current version.
func match(versions []s3client.Version, there []client.Object) (copies []client.Object) {
	for i, o := range there {
		if n := len(copies); n < len(versions) && same(versions[n], o) && (n < len(versions)-1 || i == len(there)-1) {
			copies = append(copies, o)
		}
	}
	return copies
}

func (b *bucket) importKey(ctx context.Context, versions []s3client.Version, versioned bool) error {
	there, err := b.present(ctx, b.key(versions[0]), versioned)
	if err != nil {
		return b.outcome(versions[0], err)
	}
	copies := match(versions, there)
	for i, v := range versions {
		b.Progress.Items.Add(1)
		switch {
		case i < len(copies):
			err = b.keep(ctx, v, copies[i])
		case b.Verify && len(there) > 0:
			err = differs("its size, ETag or time differs, or the order of its versions")
		case b.Verify:
			err = differs("it is missing")
		default:
			err = b.add(ctx, v, there)
		}
		if err != nil { // and no later version may come before this one
			return b.outcome(v, err)
		}
	}
	return nil
}

// keep handles a version that is there.
func (b *bucket) keep(ctx context.Context, v s3client.Version, there client.Object) (err error) {
	switch {
	case v.DeleteMarker:
	case b.Verify:
		err = b.compare(ctx, v, there)
	case b.locks && !b.DryRun:
		err = b.strengthenLock(ctx, v, there)
	}
	if err == nil {
		b.count(func(r *Result) { r.Equal++ })
	}
	return err
}

// add handles a version that is missing.
func (b *bucket) add(ctx context.Context, v s3client.Version, there []client.Object) (err error) {
	switch {
	case b.DryRun:
		b.count(func(*Result) { b.Planned(b.url(v), v.Size) })
	case v.DeleteMarker:
		_, err = b.to.Delete(ctx, b.key(v), client.DeleteObjectOptions{})
	default:
		if v, err = b.copyCurrent(ctx, v); errors.Is(err, errVanished) {
			b.warn("%.300q was deleted during the import", b.url(v))
			return nil
		}
		if err == nil && v.ID == "" && len(there) > 0 && there[0].MTime.After(v.Modified) && !there[0].IsDir() {
			b.warn("%.300q has replaced a newer object in %s", b.url(v), b.dir)
		}
	}
	if err == nil {
		b.count(func(r *Result) { r.Copied, r.Bytes = r.Copied+1, r.Bytes+v.Size })
	}
	return err
}

func (b *bucket) url(v s3client.Version) string {
	if v.ID != "" {
		return "s3://" + b.name + "/" + v.Key + "?versionId=" + v.ID
	}
	return "s3://" + b.name + "/" + v.Key
}

func differs(format string, args ...any) error { return dfs.Errorf(dfs.Conflict, format, args...) }

// outcome reports an error that concerns only one object, and returns any other.
func (b *bucket) outcome(v s3client.Version, err error) error {
	code := dfs.CodeOf(err)
	err = dfs.Errorf(code, "%.300q: %w", b.url(v), err)
	if !slices.Contains([]dfs.Code{dfs.Conflict, dfs.Corrupt, dfs.Invalid, dfs.TooLarge, dfs.Exists, dfs.IsDirectory, dfs.NotDirectory, dfs.IsSymlink, dfs.Retained}, code) {
		return err
	}
	b.count(func(r *Result) {
		r.Failed++
		b.Failed(err)
	})
	return nil
}

func (m *importer) count(change func(*Result)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.result)
}

func (m *importer) warn(format string, args ...any) {
	m.count(func(*Result) { m.Warn(fmt.Sprintf(format, args...)) })
}

func sourceError(what string, err error) error {
	if err == nil {
		return nil
	}
	return dfs.Errorf(dfs.Unavailable, "%s: %s", what, s3client.Reason(err))
}
