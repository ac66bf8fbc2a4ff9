package s3

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	"github.com/aws/smithy-go/traits"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// heeded has the headers and parameters of the SDK's model that the handlers serve or refuse by
// themselves. A name that ends with * is a prefix. Those in bindingHeaders are not repeated.
const heeded = `
	cache-control content-disposition content-encoding content-language content-length content-md5 content-type expires
	if-modified-since range x-amz-acl x-amz-bucket-object-lock-enabled x-amz-bypass-governance-retention x-amz-checksum-*
	x-amz-copy-source x-amz-copy-source-server-side-encryption* x-amz-expected-bucket-owner x-amz-grant-full-control
	x-amz-grant-read x-amz-grant-read-acp x-amz-grant-write x-amz-grant-write-acp x-amz-max-parts x-amz-meta-
	x-amz-metadata-directive x-amz-mp-object-size x-amz-object-attributes x-amz-object-ownership x-amz-part-number-marker
	x-amz-sdk-checksum-algorithm x-amz-server-side-encryption* x-amz-source-expected-bucket-owner x-amz-storage-class
	x-amz-tagging x-amz-tagging-directive x-amz-transition-default-minimum-object-size x-amz-website-redirect-location

	?bucket-region ?continuation-token ?delimiter ?encoding-type ?fetch-owner ?key-marker ?marker ?max-buckets ?max-keys
	?max-parts ?max-uploads ?part-number-marker ?partnumber ?prefix ?response-cache-control ?response-content-disposition
	?response-content-encoding ?response-content-language ?response-content-type ?response-expires ?start-after
	?upload-id-marker ?uploadid ?version-id-marker ?versionid`

// harmless has those that are ignored, with the reason why that misleads nobody.
var harmless = map[string]string{
	"x-amz-bucket-namespace":                  "the bucket gets the name that was asked for",
	"x-amz-bucket-object-lock-token":          "it unlocks a change that needs no token here",
	"x-amz-confirm-remove-self-bucket-access": "it only confirms the policy in the body",
	"x-amz-mfa":                         "no bucket can ask for it",
	"x-amz-object-annotation-directive": "no object has annotations",
	"x-amz-optional-object-attributes":  "no object has a restore status",
	"x-amz-request-payer":               "nothing is billed",
	"x-amz-skip-destination-validation": "no test event is sent",
}

// lenientDocuments has the members of the elements in which unknown children are ignored. In all other
// elements, package s3xml refuses what it does not know.
var lenientDocuments = map[string]string{
	"CreateBucketConfiguration": "Bucket Location LocationConstraint Tags", // the first two choose an availability zone
	"Delete":                    "Objects Quiet",
	"CompletedMultipartUpload":  "Parts",
	"ServerSideEncryptionRule":  "ApplyServerSideEncryptionByDefault BlockedEncryptionTypes BucketKeyEnabled", // SSE-C is always blocked
}

func isHeeded(name string) bool {
	return slices.ContainsFunc(strings.Fields(heeded), func(known string) bool {
		prefix, isPrefix := strings.CutSuffix(known, "*")
		return name == known || isPrefix && strings.HasPrefix(name, prefix)
	})
}

// schemaCatcher learns the schema of an input that has no members set.
type schemaCatcher struct {
	smithy.ShapeSerializer
	schema *smithy.Schema
}

func (c *schemaCatcher) WriteStruct(s *smithy.Schema) { c.schema = s }
func (c *schemaCatcher) CloseStruct()                 {}

// sdkOperation is one of the SDK's model.
type sdkOperation struct {
	name    string
	input   *smithy.Schema
	request *http.Request // with only the members that select the operation
}

func sdkOperations(t *testing.T) (all []sdkOperation) {
	var sent *http.Request
	errCaught := errors.New("the request is not sent")
	catch := middleware.BuildMiddlewareFunc("Catch", func(ctx context.Context, in middleware.BuildInput, _ middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
		sent = in.Request.(*smithyhttp.Request).Build(ctx)
		return middleware.BuildOutput{}, middleware.Metadata{}, errCaught
	})
	client := reflect.ValueOf(sdk.New(sdk.Options{Region: "us-east-1", APIOptions: []func(*middleware.Stack) error{func(stack *middleware.Stack) error {
		_, _ = stack.Initialize.Remove("OperationInputValidation") // an operation without required members has none
		return stack.Build.Add(catch, middleware.Before)
	}}}))
	for method, invoke := range client.Methods() {
		if method.Name == "Options" {
			continue
		}
		input := reflect.New(invoke.Type().In(1).Elem())
		var catcher schemaCatcher
		input.Interface().(smithy.Serializable).Serialize(&catcher)
		for name, value := range map[string]string{"Bucket": "box", "Key": "k", "UploadId": "1", "CopySource": "box/source"} {
			if field := input.Elem().FieldByName(name); field.IsValid() {
				field.Set(reflect.ValueOf(aws.String(value)))
			}
		}
		if field := input.Elem().FieldByName("PartNumber"); field.IsValid() {
			field.Set(reflect.ValueOf(aws.Int32(1)))
		}
		if err, _ := invoke.Call([]reflect.Value{reflect.ValueOf(t.Context()), input})[1].Interface().(error); !errors.Is(err, errCaught) {
			t.Fatalf("%s: %v", method.Name, err)
		}
		if catcher.schema.Member("Bucket") != nil { // the SDK adds it with the endpoint, which comes later
			sent.URL.Path = "/box" + sent.URL.Path
		}
		all = append(all, sdkOperation{method.Name, catcher.schema, sent})
	}
	return all
}

// admit returns the operation that would serve a request.
func admit(r *http.Request) (_ *operation, err error) {
	c := &request{Exchange: &gateway.Exchange{Request: r}, protocol: new(Protocol), header: r.Header}
	if err := c.parse(); err != nil {
		return nil, err
	}
	if c.op, err = c.route(); err != nil {
		return nil, err
	}
	return c.op, c.checkFeatures()
}

// When this test fails after an upgrade of the SDK, S3 has a new feature. Serve it, refuse it in
// features.go, or give the reason why it is harmless.
func TestEveryFeatureOfTheSDKIsServedOrRefused(t *testing.T) {
	reached := make(map[string]bool)
	for _, o := range sdkOperations(t) {
		if o.name == "WriteGetObjectResponse" { // its path is no valid name of a bucket
			continue
		}
		op, err := admit(o.request)
		if err != nil {
			if status := s3err.From(err).Status; status != http.StatusNotImplemented && status != http.StatusMethodNotAllowed {
				t.Errorf("%s is refused with %v", o.name, err)
			}
			continue
		}
		if reached[op.name] = true; op.name != strings.TrimSuffix(o.name, "V2") {
			t.Errorf("%s (%s) would be served as %s", o.name, o.request.URL, op.name)
			continue
		}
		for _, member := range o.input.Members() {
			checkMember(t, op, member)
		}
	}
	for _, op := range operations {
		ofOtherClients := op.name == "PostObject" || op.sub == "events"
		if op.handle != nil && !reached[op.name] && !ofOtherClients {
			t.Errorf("no operation of the SDK has reached %s", op.name)
		}
	}
}

func checkMember(t *testing.T, op *operation, member *smithy.Schema) {
	var name string
	if header, ok := smithy.SchemaTrait[*traits.HTTPHeader](member); ok {
		name = http.CanonicalHeaderKey(header.Name)
	} else if prefix, ok := smithy.SchemaTrait[*traits.HTTPPrefixHeaders](member); ok {
		name = prefix.Prefix
	} else if parameter, ok := smithy.SchemaTrait[*traits.HTTPQuery](member); ok {
		name = "?" + parameter.Name
	} else {
		checkElement(t, member)
		return
	}
	_, binding := bindingHeaders[name]
	switch refused, lower := op.refusesHeader(name, "ON"), strings.ToLower(name); {
	case refused && (binding || isHeeded(lower) || harmless[lower] != ""):
		t.Errorf("%s takes %s at Amazon, and is refused for it here", op.name, name)
	case !refused && !binding && !isHeeded(lower) && harmless[lower] == "":
		t.Errorf("%s ignores %s", op.name, name)
	}
}

func checkElement(t *testing.T, element *smithy.Schema) {
	known, lenient := lenientDocuments[element.TargetID().Name]
	for name, child := range element.Members() {
		if lenient && !slices.Contains(strings.Fields(known), name) {
			t.Errorf("%s is ignored in %s", name, element.TargetID().Name)
		}
		checkElement(t, child)
	}
}

func TestRequestsThatAskForMoreAreRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const date, hold = "Sat, 01 Jan 2000 00:00:00 GMT", "X-Amz-Object-Lock-Event-Hold"
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box/k", []byte("kept"))
		before, err := b.Operator.LastEvent(t.Context(), "/")
		check(t, err)
		for _, request := range [][]string{
			{"PUT", "/box/k", hold, "ON"},
			{"PUT", "/box/k", hold + "-Duration-Years", "1"},
			{"PUT", "/box/copy", "X-Amz-Copy-Source", "/box/k", hold, "ON"},
			{"POST", "/box/k?uploads", hold, "ON"},
			{"PUT", "/box/k", "X-Amz-Object-Lock-Of-Tomorrow", "1"},
			{"GET", "/box/k", "X-Amz-If-Match-Tomorrow", "1"},
			{"DELETE", "/box", "If-Unmodified-Since", date},
			{"DELETE", "/box/k?tagging", "X-Amz-Object-If-Match", `"other"`},
			{"PUT", "/box/copy", "X-Amz-Copy-Source", "/box/k", "X-Amz-Copy-Source-Range", "bytes=0-1"},
			{"PUT", "/box/k?x-amz-object-lock-legal-hold=ON"},
			{"PUT", "/box/k?x-amz-server-side-encryption=aws%3Akms"},
			{"PUT", "/box/k?x-amz-copy-source=box%2Fother"},
			{"PUT", "/box/k", "Content-Range", "bytes 1-1/4"},
			{"PUT", "/box/k", "Content-Range", "bytes 0-1/4"},
			{"PUT", "/box/k?annotation=a"},
			{"DELETE", "/box/k?annotationName=a"},
			{"DELETE", "/box/k?part=1"},
			{"DELETE", "/box/k?partNumber=1"},
			{"GET", "/box/k?annotation&annotationName=a"},
			{"GET", "/box/k?part&partNumber=1&uploadId=1"},
			{"GET", "/box/k?lambdaArn=redact"},
			{"GET", "/box/k?tomorrow&x-id=GetObjectTomorrow"},
			{"GET", "/box?default-storage-class"},
		} {
			b.refuses("501 NotImplemented", "", request[0], request[1], nil, request[2:]...)
		}
		newCaller(t, b.URL, "", "").refuses("501 NotImplemented", hold, "PUT", b.presign("PUT", "/box/k?x-amz-object-lock-event-hold=ON", time.Now()), nil)
		if a := b.postForm("box", "k", nil, strings.ToLower(hold), "ON"); a.Result() != "501 NotImplemented" {
			t.Errorf("a form with an event hold: %s", a)
		}
		if after, err := b.Operator.LastEvent(t.Context(), "/"); err != nil || after != before {
			t.Errorf("something has changed: event %d, then %d, %v", before, after, err)
		}

		for _, query := range []string{"1700000000", "download", "part=2", "x-id=GetObject", "x-id=7"} {
			b.holds("/box/k?"+query, []byte("kept"))
		}
		b.want("200", "PUT", "/box/k?tracking=1", []byte("kept"), "Content-Range", "bytes 0-3/4")
		b.want("200", "PUT", "/box/k", nil, hold, "OFF", "X-Amz-Request-Payer", "requester", "X-Amz-Meta-What-If-Not", "1", "X-Amz-Tomorrow", "1", "If-Modified-Since", date)
	})
}

// Clients of MinIO may send the condition only with the first request, or repeat it in all.
func TestTheConditionOfAMultipartUploadIsKept(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		complete := func(result, upload string, headers ...string) {
			t.Helper()
			b.want(result, "POST", upload, gateways.Completion(b.part(upload, 1, []byte("parts"), headers...)), headers...)
		}
		late := b.begin("/box/k", "If-None-Match", "*")
		etag := b.want("200", "PUT", "/box/k", []byte("first")).Header.Get("ETag")
		complete("412 PreconditionFailed", late)
		complete("412 PreconditionFailed", b.begin("/box/k", "If-Match", `"other"`))
		b.holds("/box/k", []byte("first"))
		complete("200", b.begin("/box/k", "If-Match", etag))
		complete("200", b.begin("/box/new", "If-None-Match", "*"), "If-None-Match", "*")
		complete("200", late, "If-Match", b.want("200", "HEAD", "/box/k", nil).Header.Get("ETag"))
	})
}
