package s3client

import (
	"context"
	"io"
	"net/url"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	maxDocument = 1 << 20 // bytes that are read of a document
	// documentAttempts is low because callers can go on without a document, and some stores fail on every request
	// for a subresource that they do not know.
	documentAttempts = 3
)

// Document returns the first MiB of a bucket's subresource, such as "website", as the store has sent it. The SDK's
// own operations would drop the elements that stores other than Amazon add.
func Document(ctx context.Context, c *s3.Client, bucket, subresource string) (string, error) {
	return getText(ctx, c, bucket, "", url.Values{subresource: {""}})
}

// MinIOQuota returns the JSON in which MinIO's admin API describes the quota of a bucket. Any other
// store takes the request for one for an object in a bucket named minio.
func MinIOQuota(ctx context.Context, c *s3.Client, bucket string) (string, error) {
	return getText(ctx, c, "minio", "/admin/v3/get-bucket-quota", url.Values{"bucket": {bucket}})
}

// getText sends a signed GET for a bucket, with path appended and with the given query, and returns up to maxDocument
// bytes of the response. The SDK has no such operation. So getText calls GetBucketPolicy, the one operation that
// returns its response as text, and rewrites the URL before the request is signed.
func getText(ctx context.Context, c *s3.Client, bucket, path string, query url.Values) (string, error) {
	rewriteURL := finalizer("Redirect", func(_ context.Context, request *smithyhttp.Request) {
		target := request.URL
		target.RawQuery = query.Encode()
		if path != "" {
			*target = *target.JoinPath(path)
		}
	})
	limit := middleware.DeserializeMiddlewareFunc("Limit", func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		if response, ok := out.RawResponse.(*smithyhttp.Response); ok && err == nil {
			response.Body = limitedBody{io.LimitReader(response.Body, maxDocument), response.Body}
		}
		return out, metadata, err
	})
	found, err := c.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: &bucket}, func(o *s3.Options) {
		o.RetryMaxAttempts = documentAttempts
		o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
			if err := stack.Finalize.Insert(rewriteURL, "Signing", middleware.Before); err != nil {
				return err
			}
			return stack.Deserialize.Add(limit, middleware.After)
		})
	})
	if err != nil {
		return "", err
	}
	return aws.ToString(found.Policy), nil
}

type limitedBody struct {
	io.Reader
	io.Closer
}
