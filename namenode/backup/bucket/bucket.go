package bucket

import (
	"context"
	"errors"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"

	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/namenode/backup"
)

const (
	scheme = "s3://"

	requestTimeout = time.Minute     // for a listing or a removal
	abortTimeout   = 2 * time.Second // for giving up the parts of an upload that failed
	partBytes      = 8 << 20         // of a multipart upload; a few parts lie in memory, and S3 takes 10,000
	maxPages       = 100             // of a listing, each of 1000 names
	maxFreed       = 100             // backups whose versions one removal deletes
)

// Bucket is a backup.Shelf below a prefix in a bucket. It is safe for concurrent use.
type Bucket struct {
	client *s3.Client
	name   string
	prefix string // "", or with a slash at the end
}

// IsURL tells whether a place for backups is meant as a URL, and not as a path.
func IsURL(place string) bool { return strings.Contains(place, "://") }

// Options say how a bucket is reached.
type Options struct {
	// Keyring has the master key with which Find reads encrypted backups. It may be nil.
	Keyring interface{ Master() *agekey.Key }

	// AllowLinkLocal lets the client ask the instance metadata service for the role of the
	// machine, and dial other link-local addresses.
	AllowLinkLocal bool
}

// Open is Options.Open with the zero Options.
func Open(ctx context.Context, url string) (*Bucket, error) { return Options{}.Open(ctx, url) }

// Find is Options.Find with the zero Options.
func Find(ctx context.Context, url string) (b *Bucket, name string, err error) {
	return Options{}.Find(ctx, url)
}

// Open returns the Bucket of a URL, s3://BUCKET or s3://BUCKET/PREFIX. It calls nobody yet.
// Errors: dfs.Invalid; they do not repeat the URL, which may have a password in it.
func (o Options) Open(ctx context.Context, url string) (*Bucket, error) { return o.open(ctx, url) }

// open is Open with further AWS settings, which override the environment but not the Options.
func (o Options) open(ctx context.Context, url string, settings ...func(*config.LoadOptions) error) (*Bucket, error) {
	rest, ok := strings.CutPrefix(url, scheme)
	name, prefix, _ := strings.Cut(rest, "/")
	prefix = strings.TrimSuffix(prefix, "/")
	hasBucket := ok && name != ""
	hasOtherParts := strings.Contains(name, ":") || strings.ContainsAny(rest, "@?#") // port, user, query or fragment
	uncleanPrefix := prefix != "" && path.Clean("/"+prefix) != "/"+prefix            // empty, "." or ".." elements
	if !hasBucket || hasOtherParts || uncleanPrefix {
		return nil, dfs.Errorf(dfs.Invalid, "a bucket is written s3://BUCKET/PREFIX; the endpoint and the key go into AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or into the files of AWS")
	}
	if prefix != "" {
		prefix += "/"
	}
	withMD5 := config.WithAPIOptions([]func(*middleware.Stack) error{s3client.WithMD5})
	client, err := s3client.Options{AllowLinkLocal: o.AllowLinkLocal}.New(ctx, append(settings, withMD5)...)
	if err != nil {
		return nil, err
	}
	client = s3.New(client.Options(), func(o *s3.Options) { o.HTTPClient = pacedClient{o.HTTPClient} })
	return &Bucket{client, name, prefix}, nil
}

// Find returns the shelf and the name of the backup at a URL. When that names no backup but a
// prefix, it is the newest good one there. Errors: those of Open and of backup.Latest.
func (o Options) Find(ctx context.Context, url string) (b *Bucket, name string, err error) {
	if backup.IsName(path.Base(url)) {
		url, name = path.Split(url)
	}
	b, err = o.Open(ctx, url)
	if err != nil || name != "" { // if the URL names a backup, there is nothing to search for
		return b, name, err
	}
	var shelf backup.Shelf = b
	if o.Keyring != nil {
		shelf = backup.WithKey(b, o.Keyring.Master)
	}
	name, err = backup.Latest(ctx, shelf)
	return b, name, err
}

// URL returns the s3:// URL of a backup.
func (b *Bucket) URL(name string) string { return scheme + b.name + "/" + b.prefix + name }

// List is part of backup.Shelf.
func (b *Bucket) List(ctx context.Context, prefix string) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	pages := s3.NewListObjectsV2Paginator(b.client, &s3.ListObjectsV2Input{Bucket: &b.name, Prefix: new(b.prefix + prefix), Delimiter: new("/")})
	for count := 0; pages.HasMorePages(); count++ {
		if count == maxPages {
			return nil, dfs.Errorf(dfs.TooLarge, "the listing of %s has more than %d pages; choose a prefix that holds backups only", b.URL(prefix), maxPages)
		}
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, b.failed("listed", "", err)
		}
		for _, object := range page.Contents {
			if name, within := strings.CutPrefix(aws.ToString(object.Key), b.prefix); within && strings.HasPrefix(name, prefix) {
				names = append(names, name)
			}
		}
	}
	return names, nil
}

// Open is part of backup.Shelf.
func (b *Bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	object, err := b.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &b.name, Key: new(b.prefix + name)})
	if err != nil {
		return nil, b.failed("read", name, err)
	}
	return &download{object.Body, b, name}, nil
}

// download is the content of an object.
type download struct {
	body   io.ReadCloser
	bucket *Bucket
	name   string
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	if err != nil && err != io.EOF {
		err = d.bucket.failed("read", d.name, err)
	}
	return n, err
}

func (d *download) Close() error { return d.body.Close() }

// Put is part of backup.Shelf. S3 shows an object only when all of it is there, but cannot rename. So the backup has
// its final name while it is checked, and is removed if the check fails.
func (b *Bucket) Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error {
	before, err := b.List(ctx, name)
	if err != nil {
		return err
	}
	if err := b.upload(ctx, name, write); err != nil {
		return err
	}
	err = backup.Look(ctx, b, name, check)
	if err == nil {
		return nil
	}
	if replaced := slices.Contains(before, name); replaced && errors.Is(err, backup.ErrUnreachable) {
		return err // keep the backup, which may be good: the one that it has replaced is gone
	}
	return errors.Join(err, b.Remove(ctx, name)) // else it would displace a checked backup from those that are kept
}

func (b *Bucket) upload(ctx context.Context, name string, write func(io.Writer) error) error {
	content, into := io.Pipe()
	var writing sync.WaitGroup
	defer writing.Wait()
	defer content.Close() // which ends the writer, and never fails
	writing.Go(func() { into.CloseWithError(write(into)) })
	uploads := transfermanager.New(b.client, func(o *transfermanager.Options) {
		o.PartSizeBytes, o.MultipartUploadThreshold = partBytes, partBytes
		o.Concurrency = 1
		o.FailTimeout = abortTimeout
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
	})
	if _, err := uploads.UploadObject(ctx, &transfermanager.UploadObjectInput{Bucket: &b.name, Key: new(b.prefix + name), Body: content}); err != nil {
		return b.failed("written", name, err)
	}
	return nil
}

// Remove is part of backup.Shelf.
func (b *Bucket) Remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	deleted, err := b.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.name, Key: new(b.prefix + name)})
	if err != nil {
		return b.failed("removed", name, err)
	}
	if !aws.ToBool(deleted.DeleteMarker) {
		return nil
	}
	// The bucket is versioned, so the bytes are still there.
	if err := b.free(ctx, name); err != nil && !keepsVersions(err) {
		return b.failed("freed", name, err)
	}
	return nil
}

// keepsVersions tells whether an error of free means that the bucket is meant to keep versions. A 4xx status is the
// owner's choice, such as an object lock or a key that may not delete versions. And some stores cannot delete them.
func keepsVersions(err error) bool {
	status := s3client.Status(err)
	return status/100 == 4 || status == http.StatusNotImplemented
}

// free deletes, in a versioned bucket, the versions of a backup that a delete marker hides. It does the same for the
// hidden earlier backups of that NameNode, whose object locks may have ended since. It leaves later backups alone, so
// one that somebody else has hidden can still be recovered.
func (b *Bucket) free(ctx context.Context, name string) error {
	series := name[:strings.LastIndexByte(name, '-')+1] // the prefix of all backups of that NameNode
	// For each hidden backup, its versions: the oldest first, and the delete marker last.
	var hidden [][]s3client.Version
	for versions, err := range s3client.Versions(ctx, b.client, b.name, b.prefix+series) {
		if err != nil {
			return err
		}
		newest := versions[len(versions)-1]
		other := strings.TrimPrefix(newest.Key, b.prefix)
		if newest.DeleteMarker && (other == name || backup.Precedes(other, name)) {
			hidden = append(hidden, versions)
		}
	}
	// Begin with the oldest backup: object locks end in that order, and the first rejection ends the loop.
	slices.SortFunc(hidden, func(a, b []s3client.Version) int { return a[0].Modified.Compare(b[0].Modified) })
	hidden = hidden[:min(len(hidden), maxFreed)]
	for _, v := range slices.Concat(hidden...) {
		if _, err := b.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.name, Key: &v.Key, VersionId: &v.ID}); err != nil {
			return err
		}
	}
	return nil
}

// failed describes an error of S3. All but a missing key wrap backup.ErrUnreachable: the backup itself may be good.
func (b *Bucket) failed(what, name string, err error) error {
	if s3client.Code(err) == "NoSuchKey" {
		return dfs.Errorf(dfs.NotFound, "there is no %s", b.URL(name))
	}
	return dfs.Errorf(dfs.Unavailable, "%s cannot be %s: %s%w", b.URL(name), what, s3client.Reason(err), dfs.Private(backup.ErrUnreachable, ""))
}
