package s3client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

const (
	responseTimeout = time.Minute     // for the first byte
	stallTimeout    = 2 * time.Minute // without a byte in either direction
	bulkConnections = 128             // idle ones that are kept with Options.Bulk
	throttleStep    = 16 << 10        // bytes sent for each call of Options.Throttle
)

// Options say how a store is reached.
type Options struct {
	// AllowLinkLocal lets the client ask the instance metadata service for the role of the
	// machine, and dial other link-local addresses.
	AllowLinkLocal bool
	// Bulk is for many requests: connections are kept, one that stalls fails, and a store that
	// throttles gets more attempts.
	Bulk bool
	// Throttle, with Bulk, may block before so many bytes are sent.
	Throttle func(ctx context.Context, bytes int64) error
	// RetryDelay, with Bulk, is the first delay between two attempts; 0 for the usual one.
	RetryDelay time.Duration
}

// New returns a client without contacting the store. The settings override the environment, and the Options override
// the settings. Errors: dfs.Invalid.
func (o Options) New(ctx context.Context, settings ...func(*config.LoadOptions) error) (*s3.Client, error) {
	settings = slices.Concat(settings, o.settings(ctx))
	found, err := config.LoadDefaultConfig(ctx, settings...)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the settings of AWS cannot be read: %w", err)
	}
	// Wrap the credentials so that a rotated key is picked up. Anonymous ones stay, because the SDK knows them by
	// their type.
	if !aws.IsCredentialsProvider(found.Credentials, aws.AnonymousCredentials{}) {
		found.Credentials = aws.NewCredentialsCache(&rotating{settings: settings, first: found.Credentials})
	}
	return s3.NewFromConfig(found, func(o *s3.Options) {
		o.UsePathStyle = o.BaseEndpoint != nil // other stores seldom have a host name for each bucket
		o.APIOptions = append(o.APIOptions, portable)
		// Not all stores know the checksums of AWS, and a backup has its own.
		o.RequestChecksumCalculation, o.ResponseChecksumValidation = aws.RequestChecksumCalculationWhenRequired, aws.ResponseChecksumValidationWhenRequired
	}), nil
}

func (o Options) settings(ctx context.Context) []func(*config.LoadOptions) error {
	calls := awshttp.NewBuildableClient()
	all := []func(*config.LoadOptions) error{config.WithDefaultRegion("us-east-1"), config.WithLogger(logging.Nop{})}
	// With any other mode the SDK replaces DialContext, and with it the throttle and the stall timeout.
	all = append(all, config.WithDefaultsMode(aws.DefaultsModeLegacy))
	if !o.AllowLinkLocal {
		calls = calls.WithDialerOptions(func(d *net.Dialer) { d.Control = peer.RefuseLinkLocal })
	}
	dialer := calls.GetDialer() // with RefuseLinkLocal, if that was set
	calls = calls.WithTransportOptions(func(t *http.Transport) {
		t.DialContext = network.DialFunc(network.FromContext(ctx), dialer)
		if t.ResponseHeaderTimeout, t.DisableKeepAlives = responseTimeout, !o.Bulk; !o.Bulk {
			return
		}
		t.MaxIdleConns, t.MaxIdleConnsPerHost = bulkConnections, bulkConnections
		dial := t.DialContext
		t.DialContext = func(dialing context.Context, kind, address string) (net.Conn, error) {
			conn, err := dial(dialing, kind, address)
			if err != nil {
				return nil, err
			}
			return &watched{conn, ctx, o.Throttle}, nil
		}
	})
	if o.Bulk {
		all = append(all, config.WithRetryer(func() aws.Retryer { return newRetryer(o.RetryDelay) }))
	}
	if !o.AllowLinkLocal {
		all = append(all, config.WithEC2IMDSClientEnableState(imds.ClientDisabled),
			config.WithEC2RoleCredentialOptions(func(role *ec2rolecreds.Options) { role.Client = noMetadata{} }),
			config.WithEndpointCredentialOptions(func(container *endpointcreds.Options) { container.HTTPClient = calls }))
	}
	return append(all, config.WithHTTPClient(calls))
}

// watched is a connection that fails when it stalls. Both deadlines move together, since the
// transport is already reading while it sends a body.
type watched struct {
	net.Conn
	ctx      context.Context
	throttle func(context.Context, int64) error
}

func (c *watched) Read(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c *watched) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		step, n := p[written:], 0
		if c.throttle != nil {
			step = step[:min(len(step), throttleStep)]
			err = c.throttle(c.ctx, int64(len(step)))
		}
		if err = cmp.Or(err, c.SetDeadline(time.Now().Add(stallTimeout))); err == nil {
			n, err = c.Conn.Write(step)
		}
		written += n
	}
	return written, err
}

var errNoKey = errors.New("no key was found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --allow-link-local to use the role of the machine")

// noMetadata stands in for the instance metadata service, so that the error names the flag.
type noMetadata struct{}

func (noMetadata) GetMetadata(context.Context, *imds.GetMetadataInput, ...func(*imds.Options)) (*imds.GetMetadataOutput, error) {
	return nil, errNoKey
}

// Code returns the error code of a store's rejection, like "NoSuchKey"; "" for any other error.
func Code(err error) string {
	if rejection, ok := errors.AsType[smithy.APIError](err); ok {
		return rejection.ErrorCode()
	}
	return ""
}

// Reason says what went wrong without the IDs of requests, so that the same fault is logged once.
func Reason(err error) string {
	why := err.Error()
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok {
		why = "the credential_process has failed; run it by hand" // the error quotes what it printed
	}
	if errors.Is(err, errNoKey) {
		why = errNoKey.Error()
	}
	if rejection, ok := errors.AsType[smithy.APIError](err); ok {
		why = rejection.ErrorCode() + ": " + cmp.Or(rejection.ErrorMessage(), "the object store gave no details")
	}
	if region := otherRegion(err); region != "" {
		why = fmt.Sprintf("the bucket is in the region %.40s; set AWS_REGION to that: %s", region, why)
	}
	return dfs.Printable(why[:min(len(why), 500)])
}

// otherRegion returns the region that a rejection names, unless the request was signed for it.
func otherRegion(err error) string {
	response := responseOf(err)
	if response == nil || response.Request == nil {
		return ""
	}
	region := response.Header.Get("X-Amz-Bucket-Region")
	if strings.Contains(response.Request.Header.Get("Authorization"), "/"+region+"/s3/") {
		return ""
	}
	return region
}
