package bucket

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/backup"
)

const (
	scheme = "s3://"

	callTimeout     = time.Minute      // for a listing or a removal, and for the first byte of any answer
	transferTimeout = 30 * time.Minute // for a whole backup, one way
	abortTimeout    = 2 * time.Second  // for giving up the parts of an upload that failed
	partBytes       = 8 << 20          // of which a few lie in memory; S3 takes 10,000
	maxPages        = 100              // of a listing, each of 1000 names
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

// open takes settings of AWS that count before the environment, and after the Options.
func (o Options) open(ctx context.Context, url string, settings ...func(*config.LoadOptions) error) (*Bucket, error) {
	rest, ok := strings.CutPrefix(url, scheme)
	name, prefix, _ := strings.Cut(rest, "/")
	prefix = strings.TrimSuffix(prefix, "/")
	if !ok || name == "" || strings.Contains(name, ":") || strings.ContainsAny(rest, "@?#") || prefix != "" && path.Clean("/"+prefix) != "/"+prefix {
		return nil, dfs.Errorf(dfs.Invalid, "a bucket is written s3://BUCKET/PREFIX; the endpoint and the key go into AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or into the files of AWS")
	}
	if prefix != "" {
		prefix += "/"
	}
	found, err := config.LoadDefaultConfig(ctx, append(settings, o.settings()...)...)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the settings of AWS cannot be read: %w", err)
	}
	client := s3.NewFromConfig(found, func(o *s3.Options) {
		o.UsePathStyle = o.BaseEndpoint != nil // other stores seldom have a host name for each bucket
		// Not all stores know the checksums of AWS, and a backup has its own.
		o.RequestChecksumCalculation, o.ResponseChecksumValidation = aws.RequestChecksumCalculationWhenRequired, aws.ResponseChecksumValidationWhenRequired
		// A bucket with Object Lock refuses an object or a part without a checksum. Every store knows Content-MD5.
		o.APIOptions = append(o.APIOptions, smithyhttp.AddContentChecksumMiddleware)
	})
	return &Bucket{client, name, prefix}, nil
}

func (o Options) settings() []func(*config.LoadOptions) error {
	// An hour lies between two backups: no connection is worth keeping.
	calls := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.ResponseHeaderTimeout, t.DisableKeepAlives = callTimeout, true })
	all := []func(*config.LoadOptions) error{config.WithDefaultRegion("us-east-1"), config.WithLogger(logging.Nop{})}
	if !o.AllowLinkLocal {
		calls = calls.WithDialerOptions(func(d *net.Dialer) { d.Control = peer.RefuseLinkLocal })
		all = append(all, config.WithEC2IMDSClientEnableState(imds.ClientDisabled),
			config.WithEC2RoleCredentialOptions(func(role *ec2rolecreds.Options) { role.Client = noMetadata{} }),
			config.WithEndpointCredentialOptions(func(container *endpointcreds.Options) { container.HTTPClient = calls }))
	}
	return append(all, config.WithHTTPClient(calls))
}

var errNoKey = errors.New("no key was found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give -allow-link-local to use the role of the machine")

// noMetadata stands in for the instance metadata service, so that the error names the flag.
type noMetadata struct{}

func (noMetadata) GetMetadata(context.Context, *imds.GetMetadataInput, ...func(*imds.Options)) (*imds.GetMetadataOutput, error) {
	return nil, errNoKey
}

// Find returns the shelf and the name of the backup at a URL. When that names no backup but a
// prefix, it is the newest good one there. Errors: those of Open and of backup.Latest.
func (o Options) Find(ctx context.Context, url string) (b *Bucket, name string, err error) {
	if backup.IsName(path.Base(url)) {
		url, name = path.Split(url)
	}
	if b, err = o.Open(ctx, url); err != nil || name != "" {
		return b, name, err
	}
	name, err = backup.Latest(ctx, b)
	return b, name, err
}

// URL returns that of a backup.
func (b *Bucket) URL(name string) string { return scheme + b.name + "/" + b.prefix + name }

// List is part of backup.Shelf.
func (b *Bucket) List(ctx context.Context, prefix string) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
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
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	object, err := b.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &b.name, Key: new(b.prefix + name)})
	if err != nil {
		cancel()
		return nil, b.failed("read", name, err)
	}
	return &download{object.Body, cancel, b, name}, nil
}

// download is the content of an object.
type download struct {
	body   io.ReadCloser
	cancel context.CancelFunc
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

func (d *download) Close() error {
	defer d.cancel()
	return d.body.Close()
}

// Put is part of backup.Shelf. S3 shows an object only when all of it is there, but cannot
// rename: so it has its name while it is checked, and is removed unless it is found right.
// One that has replaced another stays unless it is found wrong, or both would be gone.
func (b *Bucket) Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error {
	before, err := b.List(ctx, name)
	if err != nil {
		return err
	}
	if err := b.upload(ctx, name, write); err != nil {
		return err
	}
	err = backup.Look(ctx, b, name, check)
	if err == nil || errors.Is(err, backup.ErrUnreachable) && slices.Contains(before, name) {
		return err
	}
	return errors.Join(err, b.Remove(ctx, name)) // or it would push out one that was checked
}

func (b *Bucket) upload(ctx context.Context, name string, write func(io.Writer) error) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	content, into := io.Pipe()
	var writing sync.WaitGroup
	defer writing.Wait()
	defer content.Close() // which ends the writer, and never fails
	writing.Go(func() { into.CloseWithError(write(into)) })
	uploads := transfermanager.New(b.client, func(o *transfermanager.Options) {
		o.PartSizeBytes, o.MultipartUploadThreshold, o.Concurrency, o.FailTimeout = partBytes, partBytes, 1, abortTimeout
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
	})
	if _, err := uploads.UploadObject(ctx, &transfermanager.UploadObjectInput{Bucket: &b.name, Key: new(b.prefix + name), Body: content}); err != nil {
		return b.failed("written", name, err)
	}
	return nil
}

// Remove is part of backup.Shelf.
func (b *Bucket) Remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := b.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.name, Key: new(b.prefix + name)}); err != nil {
		return b.failed("removed", name, err)
	}
	return nil
}

// failed says what went wrong without the IDs of requests, so that the same fault is logged once.
func (b *Bucket) failed(what, name string, err error) error {
	why := err.Error()
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok {
		why = "the credential_process has failed; run it by hand" // the error quotes what it printed
	}
	if errors.Is(err, errNoKey) {
		why = errNoKey.Error()
	}
	if refusal, ok := errors.AsType[smithy.APIError](err); ok {
		if refusal.ErrorCode() == "NoSuchKey" {
			return dfs.Errorf(dfs.NotFound, "there is no %s", b.URL(name))
		}
		why = refusal.ErrorCode() + ": " + cmp.Or(refusal.ErrorMessage(), "the object store gave no details")
	}
	why = dfs.Printable(why[:min(len(why), 500)])
	return dfs.Errorf(dfs.Unavailable, "%s cannot be %s: %s%w", b.URL(name), what, why, dfs.Private(backup.ErrUnreachable, ""))
}
