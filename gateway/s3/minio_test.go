package s3

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/testbed/gateways"
	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
	"github.com/dfs-go/dfs-go/internal/testbed/port"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
)

func TestRequestsThatMinIOTakes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		browser, strict := newCaller(t, b.URL, "", ""), b.gatewayWith(Config{Region: "eu-west-1"})
		for _, test := range []struct {
			url, region string
			want        int
		}{{b.URL, "auto", 200}, {b.URL, "eu-west-1", 200}, {strict, "eu-west-1", 200}, {strict, "auto", 400}} {
			r, err := http.NewRequest("PUT", test.url+"/box/k", nil)
			check(t, err)
			check(t, v4.NewSigner().SignHTTP(t.Context(), b.credentials(), r, emptyHash, "s3", test.region, time.Now()))
			if a := b.Send(r, io.Discard); a.Status != test.want {
				t.Errorf("%+v: %s", test, a)
			}
		}
		located := []byte("<CreateBucketConfiguration><LocationConstraint>mars</LocationConstraint></CreateBucketConfiguration>")
		b.want("200", "PUT", "/minio", located)
		b.want("409 BucketAlreadyOwnedByYou", "PUT", "/minio", located)
		if a := b.want("200", "GET", "/minio?location", nil); !bytes.Contains(a.Body, []byte(">mars<")) {
			t.Error(a)
		}
		b.want("200", "PUT", "/box", nil)
		b.want("409 BucketAlreadyOwnedByYou", "PUT", "/box", nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")

		etag := b.want("200", "PUT", "/box/new", []byte("1"), "If-None-Match", `"other"`).Header.Get("ETag")
		b.want("412 PreconditionFailed", "PUT", "/box/new", []byte("2"), "If-None-Match", `"other", `+etag)
		b.want("200", "PUT", "/box/new", []byte("3"), "If-None-Match", `"other"`)

		b.want("501 NotImplemented", "DELETE", "/box/new", nil, "X-Minio-Force-Delete", "true")
		b.want("400 InvalidStorageClass", "PUT", "/box/new", nil, "X-Amz-Storage-Class", "GLACIER")
		b.want("501 NotImplemented", "PUT", "/box?policy", statements(`"Effect":"Allow","Principal":{"AWS":["*"]},"Resource":"arn:aws:s3:::box/*",`+
			`"Action":["s3:AbortMultipartUpload","s3:DeleteObject","s3:ListMultipartUploadParts","s3:PutObject"]`))
		b.holds("/box/new", []byte("3"))

		b.want("404 NoSuchKey", "GET", "/minio/health/ready", nil)
		browser.want("200", "GET", "/minio/health/ready", nil)
		check(t, b.Stop(inproc.LeaderID(t, b.Operator)))
		virtual.Eventually(t, "it is not ready", func() bool { return browser.Do(t.Context(), "GET", "/minio/health/ready", nil).Status == 503 })
		browser.want("200", "GET", "/minio/health/live", nil)
	})
}

func TestExpirationNamesTheEarliestRule(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box?lifecycle", []byte(`<LifecycleConfiguration>
<Rule><ID>late</ID><Status>Enabled</Status><Prefix>a</Prefix><Expiration><Date>2100-01-01T00:00:00Z</Date></Expiration></Rule>
<Rule><ID>soon</ID><Status>Enabled</Status><Filter><Tag><Key>t</Key><Value>1</Value></Tag></Filter><Expiration><Days>2</Days></Expiration></Rule>
<Rule><Status>Enabled</Status><NoncurrentVersionExpiration><NewerNoncurrentVersions>3</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
</LifecycleConfiguration>`))
		expires := func(a gateways.Answer, want string) {
			t.Helper()
			if got := a.Header.Get("X-Amz-Expiration"); got != want {
				t.Errorf("%q; want %q", got, want)
			}
		}
		const late = `expiry-date="Fri, 01 Jan 2100 00:00:00 GMT", rule-id="late"`
		expires(b.want("200", "PUT", "/box/b", nil), "")
		expires(b.want("200", "PUT", "/box/a", nil), late)
		expires(b.want("200", "PUT", "/box/a", nil, "X-Amz-Copy-Source", "/box/b"), late)
		expires(b.multipart("/box/a", []byte("x")), late)
		b.want("200", "PUT", "/box/a", nil, "X-Amz-Tagging", "t=1")
		head := b.want("200", "HEAD", "/box/a", nil)
		modified, err := http.ParseTime(head.Header.Get("Last-Modified"))
		check(t, err)
		expires(head, `expiry-date="`+modified.Add(48*time.Hour).Format(http.TimeFormat)+`", rule-id="soon"`)
		b.want("204", "DELETE", "/box?lifecycle", nil)
		expires(b.want("200", "GET", "/box/a", nil), "")
	})
}

func TestEventsHaveMetadataAndCanBeSkipped(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		delivered := make(chan string, 16)
		receiver := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, err := io.ReadAll(r.Body); err != nil || bytes.Contains(body, []byte("poison")) {
				w.WriteHeader(http.StatusBadRequest)
			} else {
				delivered <- string(body)
			}
		}))
		b := newBed(t, inproc.Config{})
		ctx, operator := t.Context(), admin.New(b.Operator)
		_, err := operator.AddWebhook(ctx, "hook", receiver.URL, "")
		check(t, err)
		b.want("200", "PUT", "/box?notification", []byte(`<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::hook:webhook</Queue>`+
			`<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectAccessed:*</Event></QueueConfiguration></NotificationConfiguration>`))
		b.want("200", "PUT", "/box/poison", nil)
		b.want("200", "PUT", "/box/k", []byte("x"), "Content-Type", "a/b", "X-Amz-Meta-Color", "red")
		b.want("200", "GET", "/box/k?tagging", nil)
		b.want("200", "GET", "/box/k", nil)
		b.want("200", "HEAD", "/box/k", nil)
		var blocking admin.WebhookEvent
		virtual.Eventually(t, "the blocking event shows", func() bool {
			blocking = b.webhook().Blocking
			return blocking.Key == "poison"
		})
		if err := operator.SkipEvent(ctx, "hook", blocking.Sequence+1); client.CodeOf(err) != client.ErrConflict {
			t.Errorf("skipping a later event: %v", err)
		}
		check(t, operator.SkipEvent(ctx, "hook", blocking.Sequence))
		virtual.Eventually(t, "the others arrive", func() bool { return len(delivered) >= 3 })
		for _, name := range []string{"ObjectCreated:Put", "ObjectAccessed:Get", "ObjectAccessed:Head"} {
			got := <-delivered
			for _, want := range []string{name, `"contentType":"a/b"`, `"X-Amz-Meta-Color":"red"`, `"size":1`} {
				if !strings.Contains(got, want) {
					t.Errorf("%s lacks %s", got, want)
				}
			}
		}
	})
}
