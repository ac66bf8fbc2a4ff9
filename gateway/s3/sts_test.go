package s3

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/webdav"
	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const webIdentity = "AssumeRoleWithWebIdentity"

func (c *caller) wantSTS(result, action string, parameters ...string) gateways.Answer {
	c.t.Helper()
	a := c.STS(c.t.Context(), action, parameters...)
	if a.Result() != result || !bytes.Contains(a.Body, []byte(`Response xmlns="https://sts.amazonaws.com/doc/2011-06-15/">`)) {
		c.t.Fatalf("%s %.100q: %s; want %s", action, parameters, a, result)
	}
	return a
}

// assume returns a caller with a new temporary credential.
func (c *caller) assume(action string, parameters ...string) *caller {
	c.t.Helper()
	return &caller{c.Using(c.wantSTS("200", action, parameters...)), c.t}
}

// at returns the same caller at another gateway.
func (c *caller) at(url string) *caller {
	other := newCaller(c.t, url, c.Name, c.Key)
	other.Token = c.Token
	return other
}

// shortLived returns a caller whose credential lasts less than STS allows.
func (b *bed) shortLived(ttl time.Duration) (*caller, time.Time) {
	issued, err := admin.New(inproc.ClientWith(b.t, b.Cluster, b.S3.Key)).AssumeRole(b.t.Context(), admin.Session{TTL: ttl})
	check(b.t, err)
	c := newCaller(b.t, b.URL, issued.ID, issued.SecretAccessKey)
	c.Token = issued.SessionToken
	return c, issued.Expires
}

// trust starts the provider ci, whose subjects job-* may write to the bucket box.
func (b *bed) trust() *idp.Provider {
	provider, operator := idp.Start(b.t), admin.New(b.Operator)
	_, err := operator.SetProvider(b.t.Context(), admin.Provider{Name: "ci", Issuer: provider.URL, Audience: idp.Audience})
	check(b.t, err)
	_, err = operator.GrantRule(b.t.Context(), "ci", admin.Rule{Subject: "job-*", Grants: []string{"write:/s3/box"}})
	check(b.t, err)
	return provider
}

func TestAssumeRole(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		began := time.Now()
		issued := b.wantSTS("200", "AssumeRole", "RoleArn", "arn:aws:iam:::role/any", "RoleSessionName", "nightly", "DurationSeconds", "900")
		expires, err := time.Parse(time.RFC3339, issued.Field("Expiration"))
		if err != nil || expires.Before(began.Add(899*time.Second)) || expires.After(time.Now().Add(901*time.Second)) { // it is rounded
			t.Errorf("%s, %v", issued, err)
		}
		temporary := &caller{b.Using(issued), t}
		temporary.works()
		temporary.at(b.gateway()).works()
		b.Rotate(temporary.works)
		for c, want := range map[*caller]string{b.caller: "alice", temporary: "alice:nightly"} {
			if a := c.wantSTS("200", "GetCallerIdentity"); a.Field("UserId") != want || a.Field("Arn") != "arn:aws:iam:::user/alice" || a.Field("Account") != "alice" {
				t.Error(a)
			}
		}
		temporary.wantSTS("403 AccessDenied", "AssumeRole")

		other := b.assume("AssumeRole")
		for _, token := range []string{"", "nonsense", other.Token} {
			wrong := temporary.at(b.URL)
			wrong.Token = token
			wrong.refused("400 InvalidToken")
			wrong.wantSTS("403 InvalidClientTokenId", "GetCallerIdentity")
		}
		withKey := b.at(b.URL)
		withKey.Token = other.Token
		withKey.refused("400 InvalidToken")
	})
}

// refused makes each kind of request that carries a token in its own way.
func (c *caller) refused(result string) {
	c.t.Helper()
	c.want(result, "GET", "/box/k", nil)
	target := c.presign("GET", "/box/k", time.Now())
	newCaller(c.t, c.URL, "", "").want(result, "GET", target, nil)
	if a := c.postForm("box", "posted", nil); a.Result() != result {
		c.t.Fatalf("a POST form: %s; want %s", a, result)
	}
}

func TestSessionPolicyOnlyNarrows(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		check(t, b.Operator.MkdirAll(t.Context(), "/buckets/box"))
		for _, url := range []string{b.URL, b.gatewayWith(Config{Root: "/buckets"})} {
			narrow := b.at(url).assume("AssumeRole", "Policy", string(statements(`"Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::box/in/*"`)))
			narrow.want("200", "PUT", "/box/in/k", nil)
			narrow.want("403 AccessDenied", "PUT", "/box/k", nil)
			narrow.want("403 AccessDenied", "DELETE", "/box/in/k", nil)
			narrow.wantSTS("200", "GetCallerIdentity")
		}
		wide := b.user("reader", "read:/s3").assume("AssumeRole", "Policy", string(statements(`"Effect":"Allow","Action":"s3:*","Resource":"*"`)))
		wide.want("200", "GET", "/box/in/k", nil)
		wide.want("403 AccessDenied", "PUT", "/box/in/k", nil)

		// For a key with a root, the policy names the buckets that the key sees.
		policy := statements(`"Effect":"Allow","Action":"s3:*","Resource":"*"`, `"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::own/private/*"`)
		for name, root := range map[string]string{"outside": "/home/tenant", "inside": "/s3/box/tenant"} {
			check(t, b.Operator.MkdirAll(t.Context(), root+"/s3/own"))
			made, err := admin.New(b.Operator).AddKey(t.Context(), admin.Key{ID: name, Root: root, Grants: []string{"write:" + root}})
			check(t, err)
			tenant := newCaller(t, b.URL, name, made.Key).assume("AssumeRole", "Policy", string(policy))
			tenant.want("200", "PUT", "/own/k", nil)
			tenant.want("403 AccessDenied", "PUT", "/own/private/k", nil)
		}
	})
}

func TestSignaturesOfSTS(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		nobody := newCaller(t, b.URL, "", "")
		nobody.wantSTS("403 MissingAuthenticationToken", "AssumeRole")
		nobody.wantSTS("403 MissingAuthenticationToken", "GetCallerIdentity")
		newCaller(t, b.URL, "alice", "wrong").wantSTS("403 SignatureDoesNotMatch", "AssumeRole")
		newCaller(t, b.URL, "unknown", "wrong").wantSTS("403 InvalidClientTokenId", "AssumeRole")
		late := b.at(b.URL)
		late.Skew = -time.Hour
		late.wantSTS("400 RequestExpired", "AssumeRole")
		b.wantSTS("400 ValidationError", "AssumeRole", "Policy", strings.Repeat("x", 40<<10))
		b.want("400 IncompleteSignature", "POST", "/?Action=AssumeRole", nil) // signed for s3
		nobody.want("400 IncompleteSignature", "POST", "/?Action=AssumeRole", nil, "Authorization", "AWS alice:x")
		b.at(b.gatewayWith(Config{Region: "eu-central-1"})).wantSTS("200", "GetCallerIdentity")

		changed, err := b.STSRequest(t.Context(), "AssumeRole", "DurationSeconds", "900")
		check(t, err)
		body, err := io.ReadAll(changed.Body)
		check(t, err)
		changed.Body = io.NopCloser(bytes.NewReader(bytes.Replace(body, []byte("900"), []byte("999"), 1)))
		if a := b.Fetch(changed); a.Result() != "403 SignatureDoesNotMatch" {
			t.Errorf("a body that was changed: %s", a)
		}

		presign := func(method, query string) string {
			r, err := nobody.Request(t.Context(), method, "/?X-Amz-Expires=600&"+query, nil)
			check(t, err)
			link, _, err := v4.NewSigner().PresignHTTP(t.Context(), b.credentials(), r, emptyHash, "sts", "us-east-1", time.Now())
			check(t, err)
			return strings.TrimPrefix(link, b.URL)
		}
		nobody.want("200", "GET", presign("GET", "Action=GetCallerIdentity"), nil)
		nobody.want("200", "POST", presign("POST", "Action=AssumeRole"), nil)
		nobody.want("403 SignatureDoesNotMatch", "POST", presign("POST", "Action=AssumeRole"), []byte("DurationSeconds=43200"))
		nobody.want("400 AuthorizationQueryParametersError", "GET", presign("GET", "prefix=b"), nil) // S3, signed for sts
	})
}

func TestSTSNeedsEncryptionAndASecret(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		for insecure, want := range map[bool]string{false: "403 AccessDenied", true: "200"} {
			remote := b.at(b.gateway(func(c *gateway.Config) {
				c.Insecure, c.TrustedProxies = insecure, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
			}))
			r, err := remote.STSRequest(t.Context(), "AssumeRole")
			check(t, err)
			r.Header.Set("X-Forwarded-For", "192.0.2.1")
			if a := remote.Fetch(r); a.Result() != want {
				t.Errorf("with --insecure=%t: %s; want %s", insecure, a, want)
			}
		}
		open := newBed(t, inproc.Config{Open: true})
		open.wantSTS("200", "GetCallerIdentity")
		open.wantSTS("501 NotImplemented", "AssumeRole")
	})
}

func TestCredentialsEndDespiteCaches(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		operator := admin.New(b.Operator)
		b.want("200", "PUT", "/box/k", nil)
		bob := b.user("bob", "write:/s3")
		first, second := bob.assume("AssumeRole"), bob.assume("AssumeRole")
		ends := func(c *caller, end func() (admin.Change, error)) {
			t.Helper()
			elsewhere := c.at(b.gateway())
			c.want("200", "GET", "/box/k", nil)
			elsewhere.wantSTS("200", "GetCallerIdentity")
			_, err := end()
			check(t, err)
			for range 2 {
				if a := c.Do(t.Context(), "GET", "/box/k", nil); a.Status != http.StatusForbidden {
					t.Error(a)
				}
				elsewhere.wantSTS("403 InvalidClientTokenId", "GetCallerIdentity")
			}
		}
		ends(first, func() (admin.Change, error) { return operator.EndTemporaryCredential(t.Context(), first.Name) })
		ends(second, func() (admin.Change, error) { return operator.DisableKey(t.Context(), "bob", true) })
		bob.wantSTS("403 InvalidClientTokenId", "AssumeRole")
		_, err := operator.EnableKey(t.Context(), "bob")
		check(t, err)
		second.want("200", "GET", "/box/k", nil)
		ends(second, func() (admin.Change, error) { return operator.RenewKey(t.Context(), "bob", true) })
	})
}

func TestExpiry(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		content := random(200 << 10)
		c, expires := b.shortLived(2 * time.Second)
		r, err := c.Request(t.Context(), "PUT", "/box/k", content)
		check(t, err)
		r.Body = pausing(content, 100<<10, func() { time.Sleep(time.Until(expires)) })
		if a := c.Fetch(r); a.Result() != "503 ExpiredToken" {
			t.Errorf("a request during which the credential expires: %s", a)
		}
		c.refused("400 ExpiredToken")
		c.wantSTS("403 ExpiredToken", "GetCallerIdentity")
		b.want("404 NoSuchKey", "GET", "/box/k", nil)
	})
}

func TestWebIdentity(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		provider, nobody := b.trust(), newCaller(t, b.URL, "", "")
		token := provider.Token(idp.Claims{"sub": "job-1"})
		unreachable := idp.Start(t)
		unreachable.SetDown(true)
		_, err := admin.New(b.Operator).SetProvider(t.Context(), admin.Provider{Name: "down", Issuer: unreachable.URL, Audience: idp.Audience})
		check(t, err)
		for token, want := range map[string]string{
			"a.b.c": "400 InvalidIdentityToken",
			provider.Token(idp.Claims{"sub": "job-1", "aud": "other"}):                           "400 InvalidIdentityToken",
			provider.Token(idp.Claims{"sub": "job-1", "exp": time.Now().Add(-time.Hour).Unix()}): "400 ExpiredTokenException",
			provider.Token(idp.Claims{"sub": "stranger"}):                                        "403 AccessDenied",
			unreachable.Token(idp.Claims{"sub": "job-1"}):                                        "400 IDPCommunicationError",
		} {
			nobody.wantSTS(want, webIdentity, "WebIdentityToken", token)
		}
		if all, err := admin.New(b.Operator).TemporaryCredentials(t.Context(), ""); err != nil || len(all) > 0 {
			t.Errorf("refusals have made %+v, %v", all, err)
		}

		issued := nobody.want("200", "POST", "/?Action="+webIdentity+"&WebIdentityToken="+url.QueryEscape(token+"\n"), nil)
		if issued.Field("SubjectFromWebIdentityToken") != "job-1" || issued.Field("Provider") != provider.URL || issued.Field("Audience") != idp.Audience {
			t.Error(issued)
		}
		job := &caller{nobody.Using(issued), t}
		provider.SetDown(true)
		job.works()
		job.want("403 AccessDenied", "PUT", "/other", nil)
		job.wantSTS("403 AccessDenied", "AssumeRole")

		owner := b.Bed.Key("owner", "own:/s3")
		limited := b.gateway(func(c *gateway.Config) { c.Client.Credential = owner })
		nobody.at(limited).wantSTS("403 AccessDenied", webIdentity, "WebIdentityToken", token)
		job.at(limited).refused("403 InvalidAccessKeyId")
		newCaller(t, limited, "owner", owner).assume("AssumeRole").works()
	})
}

func TestOnlyFailedLookupsSpendTheBudget(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		other := newCaller(t, b.gateway(), "", "")
		fresh := func() gateways.Answer { return b.STS(t.Context(), "AssumeRole") }
		ended := other.Using(fresh())
		_, err := admin.New(b.Operator).EndTemporaryCredential(t.Context(), ended.Name)
		check(t, err)
		removed := newCaller(t, other.URL, "removed", "its secret")
		check(t, each(400, func(int) error {
			if a := ended.Do(t.Context(), "GET", "/box", nil); a.Result() != "403 InvalidAccessKeyId" {
				return fmt.Errorf("a credential that was ended: %s", a)
			}
			if a := removed.Do(t.Context(), "GET", "/box", nil); a.Result() != "403 InvalidAccessKeyId" {
				return fmt.Errorf("a key that was removed: %s", a)
			}
			if a := other.Using(fresh()).Do(t.Context(), "GET", "/box", nil); a.Status != http.StatusOK {
				return fmt.Errorf("a fresh credential: %s", a)
			}
			return nil
		}))

		spend := func(format string) {
			count := 0
			virtual.Eventually(t, "the budget is spent", func() bool {
				count += sideBySide
				return each(sideBySide, func(i int) error {
					stranger := *other.S3
					stranger.Name, stranger.Key = fmt.Sprintf(format, count+i), "wrong"
					if a := stranger.Do(t.Context(), "GET", "/box", nil); a.Result() == "503 SlowDown" {
						return io.EOF
					}
					return nil
				}) != nil
			})
		}
		alice := b.at(other.URL)
		alice.want("200", "GET", "/box", nil)
		spend("key%d")
		(&caller{other.Using(fresh()), t}).want("200", "GET", "/box", nil)
		spend("ASIA%016d")
		alice.assume("AssumeRole").want("200", "GET", "/box", nil)
	})
}

func TestBadTokensDoNotFlushTheAuditLog(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit")
		b := newBed(t, inproc.Config{Change: func(c *namenode.Config) { inproc.AuditTo(c, file) }})
		nobody, began := newCaller(t, b.URL, "", ""), time.Now()
		check(t, each(1000, func(int) error { return nobody.STS(t.Context(), webIdentity, "WebIdentityToken", "a.b.c").Err }))
		allowed := 500 + int(10*time.Since(began).Seconds())
		b.want("200", "PUT", "/box/the-end", nil)
		var log []byte
		virtual.Eventually(t, "the log is complete", func() bool {
			log, _ = os.ReadFile(file)
			return bytes.Contains(log, []byte("the-end"))
		})
		if lines := bytes.Count(log, []byte("/login/token")); lines == 0 || lines > allowed {
			t.Errorf("%d refusals are logged; want 1 to %d", lines, allowed)
		}
	})
}

func TestAccessLogNamesThePerson(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit")
		b := newBed(t, inproc.Config{})
		gw := b.Gateway(func(c *gateway.Config) { c.AuditFile = file })
		objects, err := New(gw, Config{})
		check(t, err)
		dav, err := webdav.New(gw, webdav.Config{})
		check(t, err)
		provider, nobody := b.trust(), newCaller(t, b.Serve(gw, "s3", objects), "", "")
		token, refused := provider.Token(idp.Claims{"sub": "job-1"}), provider.Token(idp.Claims{"sub": "stranger"})
		nobody.wantSTS("403 AccessDenied", webIdentity, "WebIdentityToken", refused)
		job := nobody.assume(webIdentity, "WebIdentityToken", token, "RoleArn", "arn:aws:iam:::role/any", "RoleSessionName", "run-7")
		b.want("200", "PUT", "/box?versioning", []byte(enabled))
		version := job.want("200", "PUT", "/box/a", nil).Header.Get("X-Amz-Version-Id")
		list := []byte("<Delete><Object><Key>a</Key><VersionId>" + version + "</VersionId></Object><Object><Key>b</Key></Object></Delete>")
		marker := job.want("200", "POST", "/box?delete", list, "Content-MD5", sum("md5", list)).Field("DeleteMarkerVersionId")
		login, err := admin.New(b.Operator).LoginWithToken(t.Context(), token, 0)
		check(t, err)
		newCaller(t, strings.Replace(b.Serve(gw, "webdav", dav), "//", "//"+login.Key+":"+login.Text+"@", 1), "", "").want("201", "PUT", "/s3/box/c", nil)

		var log []byte
		virtual.Eventually(t, "the log has all requests", func() bool {
			log, _ = os.ReadFile(file)
			return bytes.Count(log, []byte("\n")) == 5
		})
		for _, secret := range []string{token, refused, job.Key, job.Token, login.Text} {
			if bytes.Contains(log, []byte(secret)) {
				t.Errorf("a secret is in the log:\n%s", log)
			}
		}
		records := make(map[string]audit.Record)
		for line := range bytes.Lines(log) {
			var r audit.Record
			check(t, json.Unmarshal(line, &r))
			records[r.Route+" "+string(r.Code)] = r
		}
		person := audit.Person{Credential: job.Name, Issuer: provider.URL, Sub: "job-1", SessionName: "run-7"}
		for route, want := range map[string]audit.Person{
			"s3 " + webIdentity + " 200": person, "s3 PutObject 200": person, "s3 DeleteObjects 200": person,
			"webdav PUT 201": {Credential: login.ID, Issuer: provider.URL, Sub: "job-1"},
		} {
			if r := records[route]; r.Person != want || string(r.Key) != login.Key {
				t.Errorf("%s does not name %+v:\n%s", route, want, log)
			}
		}
		deleted := []audit.Object{{Bucket: "/s3/box", Key: "a", VersionID: version}, {Bucket: "/s3/box", Key: "b", VersionID: marker}}
		if marker == "" || !slices.Equal(records["s3 DeleteObjects 200"].Objects, deleted) {
			t.Errorf("want %+v:\n%s", deleted, log)
		}
		if records["s3 "+webIdentity+" 200"].RoleARN != "arn:aws:iam:::role/any" || !strings.Contains(records["s3 "+webIdentity+" 403"].Reason, "stranger") {
			t.Errorf("the role or the reason is missing:\n%s", log)
		}
	})
}
