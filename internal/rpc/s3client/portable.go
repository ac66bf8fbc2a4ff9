package s3client

import (
	"context"

	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

type acceptsGzip struct{}

// AcceptGzip returns a context whose requests send Accept-Encoding: gzip. Without that, Google and Cloudflare R2
// decompress an object that is stored with gzip. It is not the default, since proxies then compress other objects.
func AcceptGzip(ctx context.Context) context.Context {
	return context.WithValue(ctx, acceptsGzip{}, true)
}

// portable adapts the SDK's requests to stores other than Amazon. It removes the query parameter x-id, which such
// stores refuse. It also keeps Accept-Encoding out of the signature, because the front ends of Google and Cloudflare
// rewrite that header.
func portable(stack *middleware.Stack) error {
	before := finalizer("BeforeSigning", func(_ context.Context, request *smithyhttp.Request) {
		request.Header.Del("Accept-Encoding")
		query := request.URL.Query()
		query.Del("x-id")
		request.URL.RawQuery = query.Encode()
	})
	after := finalizer("AfterSigning", func(ctx context.Context, request *smithyhttp.Request) {
		encoding := "identity" // without any, net/http would decompress
		if ctx.Value(acceptsGzip{}) != nil {
			encoding = "gzip"
		}
		request.Header.Set("Accept-Encoding", encoding)
	})
	if err := stack.Finalize.Insert(before, "Signing", middleware.Before); err != nil {
		return err
	}
	return stack.Finalize.Insert(after, "Signing", middleware.After)
}

// finalizer returns a step that changes each attempt of a request.
func finalizer(id string, change func(context.Context, *smithyhttp.Request)) middleware.FinalizeMiddleware {
	return middleware.FinalizeMiddlewareFunc(id, func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
		change(ctx, in.Request.(*smithyhttp.Request))
		return next.HandleFinalize(ctx, in)
	})
}

// WithMD5 gives a request a Content-MD5, which every store knows, in place of the SDK's newer checksums. A bucket with
// object lock demands a checksum, and the CRC32 that the SDK adds to some operations is refused by some stores.
func WithMD5(stack *middleware.Stack) error {
	_, _ = stack.Initialize.Remove("AWSChecksum:SetupInputContext") // operations without a body lack it
	return smithyhttp.AddContentChecksumMiddleware(stack)
}
