package s3

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/webdav"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func statements(all ...string) []byte {
	return []byte(`{"Version":"2012-10-17","Statement":[{` + strings.Join(all, "},{") + `}]}`)
}

func TestOnePolicyBindsEveryProtocol(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		ctx, bob := t.Context(), b.user("bob", "write:/s3")
		protocol, err := webdav.New(b.Gateway(), webdav.Config{})
		check(t, err)
		davURL, native := b.Serve(b.Gateway(), "webdav", protocol), inproc.ClientWith(t, b.Cluster, bob.Key)
		dav := func(method, key string) bool {
			r, err := bob.Request(ctx, method, "", nil)
			check(t, err)
			r.URL, err = r.URL.Parse(davURL + "/s3/box/" + key)
			check(t, err)
			r.SetBasicAuth("bob", bob.Key)
			return bob.Send(r, io.Discard).Status/100 == 2
		}
		ways := map[string]func(method, key string) bool{
			"s3":     func(method, key string) bool { return bob.Do(ctx, method, "/box/"+key, nil).Status/100 == 2 },
			"webdav": dav,
			"library": func(method, key string) bool { // which the command line, the mount and SFTP use
				var err error
				switch method {
				case "GET":
					_, err = native.Download(ctx, "/s3/box/"+key, io.Discard, client.DownloadOptions{})
				case "PUT":
					_, err = native.Upload(ctx, "/s3/box/"+key, http.NoBody, client.UploadOptions{Overwrite: true})
				default:
					err = native.Remove(ctx, "/s3/box/"+key)
				}
				return err == nil
			},
		}
		deny := func(action, prefix, condition string) string {
			return fmt.Sprintf(`"Effect":"Deny","Principal":{"AWS":"bob"},"Action":"s3:%s","Resource":"arn:aws:s3:::box/%s*","Condition":{%s}`, action, prefix, condition)
		}
		b.want("204", "PUT", "/box?policy", statements(deny("GetObject", "unread", ""), deny("PutObject", "fixed", ""), deny("DeleteObject", "kept", ""),
			deny("*", "remote", `"NotIpAddress":{"aws:SourceIp":"127.0.0.0/8"}`), deny("*", "local", `"IpAddress":{"aws:SourceIp":"127.0.0.0/8"}`)))
		for way, do := range ways {
			for key, want := range map[string]string{"free": "GET PUT DELETE", "unread": "PUT DELETE", "fixed": "GET DELETE", "kept": "GET PUT", "remote": "GET PUT DELETE", "local": ""} {
				b.want("200", "PUT", "/box/"+key, []byte("x"))
				got := slices.DeleteFunc([]string{"GET", "PUT", "DELETE"}, func(method string) bool { return !do(method, key) })
				if strings.Join(got, " ") != want {
					t.Errorf("%s may %q with %s; want %q", way, got, key, want)
				}
			}
		}
		bob.want("403 AccessDenied", "DELETE", "/box?policy", nil)
		b.want("400 MalformedPolicy", "PUT", "/box?policy", statements(deny("GetObject", "", `"DateLessThan":{"aws:CurrentTime":"soon"}`)))
		b.want("204", "DELETE", "/box?policy", nil)
		b.want("404 NoSuchBucketPolicy", "GET", "/box?policy", nil)
		bob.holds("/box/local", []byte("x"))
	})
}

func TestABucketIsPublishedAndTakenBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		nobody := newCaller(t, b.URL, "", "")
		b.want("200", "PUT", "/box/ignored", []byte("x"), "X-Amz-Acl", "public-read")
		b.want("200", "PUT", "/box/ignored?acl", nil, "X-Amz-Acl", "private")
		b.want("400 AccessControlListNotSupported", "PUT", "/box/ignored?acl", nil, "X-Amz-Acl", "public-read")
		b.want("200", "PUT", "/box?ownershipControls", []byte("<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>"))
		b.multipart("/box/public", []byte("x"), "X-Amz-Acl", "public-read")
		b.want("200", "PUT", "/box/copy", nil, "X-Amz-Copy-Source", "/box/public")
		nobody.holds("/box/public", []byte("x"))
		for _, target := range []string{"/box/ignored", "/box/copy", "/box", "/box/public?acl", "/box/public?tagging"} {
			nobody.want("403 AccessDenied", "GET", target, nil)
		}
		acl := b.want("200", "GET", "/box/public?acl", nil)
		if acl.Field("ID") != "alice" || !strings.HasSuffix(acl.Field("URI"), "/AllUsers") {
			t.Errorf("the ACL: %s", acl)
		}
		b.want("200", "PUT", "/box/copy?acl", acl.Body)
		nobody.holds("/box/copy", []byte("x"))
		b.want("204", "PUT", "/box?policy", statements(`"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::box/*"`))
		nobody.holds("/box/ignored", []byte("x"))
		nobody.want("403 AccessDenied", "DELETE", "/box/ignored", nil)
		neighbour := b.user("neighbour", "buckets:/s3")
		neighbour.want("200", "PUT", "/own", nil)
		if a := neighbour.want("200", "GET", "/", nil); a.Field("Name") != "own" {
			t.Errorf("a bucket that is only published is listed: %s", a)
		}
		b.want("200", "PUT", "/box?publicAccessBlock", []byte("<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls><RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>"))
		nobody.want("403 AccessDenied", "GET", "/box/public", nil)
	})
}

func TestImportedCredentials(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		ctx, operator, content := t.Context(), admin.New(b.Operator), random(100<<10)
		const secret = "minio/secret+1"
		key := admin.KeyImport{
			ID: "app", Create: true,
			Policy: new(string(statements(`"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::app","arn:aws:s3:::app/*"]`))),
			Credentials: []admin.SecretCredential{
				{ID: "app", Secret: secret}, {ID: "OLD", Secret: secret, Expires: time.Now().Add(-time.Hour)},
				{ID: "reader@app", Secret: secret, SessionPolicy: string(statements(`"Effect":"Allow","Action":"s3:GetObject","Resource":"*"`))},
			},
		}
		_, err := operator.ImportKey(ctx, key)
		check(t, err)
		text, err := operator.RevealKey(ctx, "app")
		check(t, err)
		app, reader := newCaller(t, b.URL, "app", secret), newCaller(t, b.URL, "reader@app", secret)
		app.want("200", "PUT", "/app", nil)
		app.want("403 AccessDenied", "PUT", "/other", nil)
		app.want("403 AccessDenied", "GET", "/box", nil)
		if a := app.want("200", "GET", "/", nil); a.Field("Name") != "app" || bytes.Contains(a.Body, []byte("box")) {
			t.Errorf("its buckets: %s", a)
		}
		app.multipart("/app/dir/large", content)
		app.begin("/app/abandoned")
		app.want("204", "PUT", "/app?tagging", []byte(someTags))
		reader.want("403 AccessDenied", "PUT", "/app/dir/large", nil)
		newCaller(t, b.URL, "OLD", secret).want("403 InvalidAccessKeyId", "GET", "/app/dir/large", nil)
		newCaller(t, b.URL, "app", text).holds("/app/dir/large", content)
		_, err = operator.ImportKey(ctx, key)
		check(t, err)
		b.Rotate(func() { reader.holds("/app/dir/large", content) })
		newCaller(t, b.gateway(), "reader@app", secret).holds("/app/dir/large", content)
		_, err = operator.RemoveCredential(ctx, "reader@app")
		check(t, err)
		for range 2 { // whether or not the gateway remembers the key
			reader.want("403 InvalidAccessKeyId", "GET", "/app/dir/large", nil)
		}
		app.want("204", "DELETE", "/app/dir/large", nil)
		app.want("204", "DELETE", "/app", nil)
	})
}

// All users of a gateway share its client, and so its batches and its preallocated chunks.
func TestUsersOfOneGatewayKeepTheirOwnRights(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box/f", []byte("x"))
		var all sync.WaitGroup
		for c, want := range map[*caller][2]int{b.caller: {200, 200}, b.user("reader", "read:/s3"): {200, 403}, newCaller(t, b.URL, "", ""): {403, 403}} {
			for range 4 {
				all.Go(func() {
					for range 16 {
						if get, put := c.Do(t.Context(), "GET", "/box/f", nil), c.Do(t.Context(), "PUT", "/box/g", []byte("y")); [2]int{get.Status, put.Status} != want {
							t.Errorf("%q: %s, then %s", c.Name, get, put)
						}
					}
				})
			}
		}
		all.Wait()
	})
}

func TestAGatewayActsOnlyForItsOwnKeys(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		ctx, key := t.Context(), b.Bed.Key("edge", "own:/s3/edge")
		b.want("200", "PUT", "/box/f", []byte("x"))
		b.want("204", "PUT", "/box?policy", statements(`"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`))
		signers, err := admin.New(b.Operator).Signers(ctx, "alice")
		check(t, err)
		edge, inside := inproc.ClientWith(t, b.Cluster, key), "anonymous,0,,address=10.0.0.1"
		for _, c := range []struct {
			by     *client.Client
			behalf string
			want   client.Code
		}{
			{b.Operator, signers[0].OnBehalf, ""}, {edge, signers[0].OnBehalf, client.ErrUnauthenticated}, {b.Operator, "alice,1,,", client.ErrUnauthenticated},
			{b.Operator, inside, ""}, {edge, inside, client.ErrUnauthenticated}, {b.Operator, "alice", client.ErrInvalid},
		} {
			if _, err := c.by.Stat(dfs.OnBehalf(ctx, c.behalf), "/s3/box/f"); client.CodeOf(err) != c.want {
				t.Errorf("for %s: %v; want %q", c.behalf, err, c.want)
			}
		}
		if _, err := admin.New(b.Operator).Signers(dfs.OnBehalf(ctx, signers[0].OnBehalf), "alice"); client.CodeOf(err) != client.ErrForbidden {
			t.Errorf("a secret on behalf of its key: %v", err)
		}
		url := b.gateway(func(c *gateway.Config) { c.Client.Credential, c.Client.SecretFile = key, "" })
		newCaller(t, url, "alice", b.caller.Key).want("403 InvalidAccessKeyId", "GET", "/box/f", nil)
		newCaller(t, url, "edge", key).want("200", "PUT", "/edge/f", []byte("x"))
	})
}

// MinIO #18404: events were lost at a restart.
func TestEventsOutliveALeaderAndAReceiver(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var mu sync.Mutex
		var keys []string
		var down, redirected atomic.Bool
		receiver := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var message struct {
				Records []struct {
					S3 struct{ Object struct{ Key string } }
				}
			}
			if redirected.CompareAndSwap(false, r.URL.Path != "/hook"); down.Load() {
				http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
				return
			}
			if err := json.NewDecoder(r.Body).Decode(&message); err != nil || r.Header.Get("Authorization") != "Bearer token" {
				return // it is missed below
			}
			mu.Lock()
			defer mu.Unlock()
			if key := message.Records[0].S3.Object.Key; !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}))
		b := newBed(t, inproc.Config{NameNodes: 3})
		ctx, operator := t.Context(), admin.New(b.Operator)
		rules := []byte(`<NotificationConfiguration><QueueConfiguration><Id>jpg</Id><Queue>arn:minio:sqs::hook:webhook</Queue><Event>s3:ObjectCreated:*</Event>` +
			`<Filter><S3Key><FilterRule><Name>suffix</Name><Value>.jpg</Value></FilterRule></S3Key></Filter></QueueConfiguration></NotificationConfiguration>`)
		b.want("400 InvalidArgument", "PUT", "/box?notification", rules)
		_, err := operator.AddWebhook(ctx, "hook", receiver.URL+"/hook", "token")
		check(t, err)
		b.want("200", "PUT", "/box?notification", rules)
		if got := b.want("200", "GET", "/box?notification", nil).Body; !bytes.HasSuffix(got, rules[len("<NotificationConfiguration>"):]) {
			t.Errorf("the rules are %s", got)
		}
		var want []string
		put := func() {
			for range 3 {
				b.want("200", "PUT", fmt.Sprintf("/box/a%%20%d.jpg", len(want)), nil)
				b.want("200", "PUT", "/box/other.txt", nil)
				want = append(want, fmt.Sprintf("a+%d.jpg", len(want)))
			}
		}
		put()
		down.Store(true)
		put()
		virtual.Eventually(t, "the failure shows", func() bool { return strings.Contains(b.webhook().Problem, "307") })
		status, err := operator.Status(ctx)
		if check(t, err); !slices.ContainsFunc(status.Webhooks, func(w health.Webhook) bool { return w.Queued >= 3 }) {
			t.Errorf("the status has %+v", status.Webhooks)
		}
		leader, stopped := inproc.LeaderID(t, b.Operator), make(chan error, 1)
		go func() { stopped <- b.Stop(leader) }()
		for len(stopped) == 0 {
			put()
		}
		check(t, <-stopped)
		put()
		down.Store(false)
		virtual.Eventually(t, "all is delivered", func() bool { return b.webhook().Queued == 0 })
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(keys, want) || redirected.Load() {
			t.Errorf("delivered %q; want %q; redirected: %t", keys, want, redirected.Load())
		}
	})
}

func TestTagsOfAnUploadAreHeldToThePolicy(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box/old", nil, "X-Amz-Tagging", "class=public")
		const deny = `"Effect":"Deny","Principal":"*","Action":"s3:PutObjectTagging","Resource":"arn:aws:s3:::box/*","Condition":`
		b.want("204", "PUT", "/box?policy", statements(deny+`{"StringNotEquals":{"s3:RequestObjectTag/class":"plain"}}`, deny+`{"Null":{"s3:x-amz-acl":"true"}}`))
		tagged := func(tags string) []string { return []string{"X-Amz-Tagging", tags, "X-Amz-Acl", "private"} }
		b.want("403 AccessDenied", "PUT", "/box/k", random(100<<10), tagged("class=public")...)
		b.want("403 AccessDenied", "POST", "/box/k?uploads", nil, tagged("class=public")...)
		b.want("403 AccessDenied", "PUT", "/box/k", nil, "X-Amz-Copy-Source", "/box/old", "X-Amz-Acl", "private")
		b.want("200", "PUT", "/box/k", nil)
		b.multipart("/box/k", []byte("x"), tagged("class=plain")...)
	})
}

func TestPolicyDeniesOtherEncryptionBeforeItIsRefusedAsUnsupported(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("501 NotImplemented", "PUT", "/box/k", nil, encryptionHeader, "aws:kms")
		b.want("400 InvalidArgument", "PUT", "/box/k", nil, encryptionHeader, "AES192")
		b.want("204", "PUT", "/box?policy", statements(`"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::box/*",`+
			`"Condition":{"StringNotEquals":{"s3:x-amz-server-side-encryption":"AES256"}}`))
		b.want("403 AccessDenied", "PUT", "/box/k", nil, encryptionHeader, "aws:kms")
		b.want("403 AccessDenied", "PUT", "/box/k", nil, encryptionHeader, "AES192")
		b.want("501 NotImplemented", "PUT", "/box/k", nil, encryptionHeader, "AES256")
	})
}
