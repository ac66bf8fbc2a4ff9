package s3

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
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

func TestMinIOsHabitsAreSettings(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		url := b.gatewayWith(Config{CORSOrigins: "https://a.test,https://*.b.test", TrimLeadingSlash: true})
		lenient := newCaller(t, url, b.Name, b.caller.Key)

		b.want("200", "PUT", "/box//a/1", []byte("with its slash"))
		lenient.want("200", "PUT", "/box//a/1", []byte("face"))
		b.holds("/box//a/1", []byte("with its slash"))
		b.holds("/box/a/1", []byte("face"))
		lenient.want("200", "PUT", "/box///a/2", nil, "X-Amz-Copy-Source", "/box//a/1")
		lenient.multipart("/box//a/3", []byte("parts"))
		if keys := lenient.keys("/box?prefix=/a/"); !slices.Equal(keys, []string{"a/1", "a/2", "a/3"}) {
			t.Errorf("the prefix /a/ has %q", keys)
		}
		lenient.holds("/box//a/2", []byte("face"))
		list := []byte("<Delete><Object><Key>/a/2</Key></Object></Delete>")
		lenient.want("200", "POST", "/box?delete", list, "X-Amz-Checksum-Crc32", sum("crc32", list))
		b.want("404 NoSuchKey", "GET", "/box/a/2", nil)
		b.want("200", "PUT", "/empty", nil)
		lenient.want("204", "DELETE", "/empty//", nil)
		b.want("200", "HEAD", "/empty", nil)

		b.want("200", "PUT", "/empty?cors", []byte("<CORSConfiguration><CORSRule><AllowedOrigin>https://own.test</AllowedOrigin><AllowedMethod>PUT</AllowedMethod></CORSRule></CORSConfiguration>"))
		for _, c := range []struct {
			url, target, origin string
			allowed             bool
		}{
			{b.URL, "/box/k", "https://a.test", false},
			{url, "/box/k", "https://a.test", true},
			{url, "/box/k", "https://x.b.test", true},
			{url, "/box/k", "https://c.test", false},
			{url, "/none/k", "https://a.test", true},
			{url, "/", "https://a.test", true},
			{url, "/empty/k", "https://a.test", false},
			{url, "/empty/k", "https://own.test", true},
		} {
			a := newCaller(t, c.url, "", "").Do(t.Context(), "OPTIONS", c.target, nil, "Origin", c.origin, "Access-Control-Request-Method", "PUT")
			if got := a.Header.Get("Access-Control-Allow-Origin") == c.origin; got != c.allowed {
				t.Errorf("%+v: %s", c, a)
			}
		}
		if a := lenient.want("404 NoSuchKey", "GET", "/box/none", nil, "Origin", "https://a.test"); a.Header.Get("Access-Control-Allow-Origin") == "" {
			t.Error("a page cannot read an error")
		}
		lenient.want("404 NoSuchCORSConfiguration", "GET", "/box?cors", nil)
	})
}

func TestLifecycleKeepsTheHeaderOfOpenTofu(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		rule := []byte("<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix>a</Prefix><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>")
		for _, given := range []string{transitionDefault, transitionOther, ""} {
			put := b.want("200", "PUT", "/box?lifecycle", rule, transitionHeader, given)
			got := b.want("200", "GET", "/box?lifecycle", nil)
			if want := cmp.Or(given, transitionDefault); put.Header.Get(transitionHeader) != want || got.Header.Get(transitionHeader) != want {
				t.Errorf("%q comes back as %v and %v", given, put.Header, got.Header)
			}
		}
		b.want("400 InvalidRequest", "PUT", "/box?lifecycle", rule, transitionHeader, "small")
	})
}

func TestMcAdminIsRefusedByName(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/minio", nil)
		for route, command := range map[string]string{
			"set-user-status?accessKey=a&status=disabled": "dfs admin key disable", "add-user?accessKey=a": "dfs admin key new",
			"set-user-or-group-policy": "dfs admin key policy", "idp/builtin/policy/attach": "dfs admin key policy",
			"add-service-account": "dfs admin key import", "set-bucket-quota": "dfs quota", "info": "dfs status",
		} {
			b.refuses("501 NotImplemented", command, "PUT", "/minio/admin/v3/"+route, nil)
		}
		b.refuses("501 NotImplemented", "dfs admin encryption", "GET", "/minio/kms/v1/key/status", nil)
		b.refuses("501 NotImplemented", "dfs admin;", "PUT", "/minio/admin/v9/new", nil, "User-Agent", "MinIO (linux; amd64) madmin-go/3.0.0")
		b.want("200", "PUT", "/minio/admin/notes.txt", nil)
		if keys := b.keys("/minio"); !slices.Equal(keys, []string{"admin/notes.txt"}) {
			t.Errorf("the bucket has %q", keys)
		}
	})
}
