package s3

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestRefusalsChangeNothing shares one cluster. /box/kept has to outlast all that is tried.
func TestRefusalsChangeNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/box/kept", []byte("kept"))
		for _, try := range []func(*bed){refuseSignatures, refuseForms, refuseACLs, refuseDeletions, refuseWebhooks} {
			try(b)
			b.holds("/box/kept", []byte("kept"))
		}
	})
}

// refuses is want, with a part of the message.
func (c *caller) refuses(result, cause, method, target string, body []byte, headers ...string) {
	c.t.Helper()
	a := c.Do(c.t.Context(), method, target, body, headers...)
	if a.Result() != result || !bytes.Contains(a.Body, []byte(cause)) {
		c.t.Errorf("%s %.100s: %s; want %s, %q", method, target, a, result, cause)
	}
}

func refuseSignatures(b *bed) {
	browser, now := newCaller(b.t, b.URL, "", ""), time.Now().UTC()
	presigned, stamp := b.presign("DELETE", "/box/kept?a=b", now), now.Format(stampLayout)
	changed := func(name, value string) string {
		target, err := url.Parse(presigned)
		check(b.t, err)
		query := target.Query()
		query.Set(name, value)
		return target.Path + "?" + query.Encode()
	}
	const badQuery = "400 AuthorizationQueryParametersError"
	expires := fmt.Sprint(now.Add(time.Hour).Unix())
	v2 := "/box/kept?AWSAccessKeyId=alice&Signature=" + url.QueryEscape(b.signV2("DELETE\n\n\n"+expires+"\n/box/kept"))
	for _, c := range []struct{ result, cause, target string }{
		{badQuery, "ISO8601", changed("X-Amz-Date", "today")},
		{badQuery, "a region has at most", changed("X-Amz-Credential", "alice/"+stamp[:8]+"/"+strings.Repeat("r", 256)+"/s3/aws4_request")},
		{"400 AuthorizationHeaderMalformed", "twice", changed("X-Amz-SignedHeaders", "host;Host")},
		{"403 AccessDenied", "<HeadersNotSigned>host<", changed("X-Amz-SignedHeaders", "range")},
		{"403 SignatureDoesNotMatch", "", changed("X-Amz-Content-Sha256", emptyHash)},
		{"400 InvalidArgument", "cannot be a header", changed("x-amz-meta-a:b", "c")},
		{"403 AccessDenied", "requires the Signature, Expires", v2},
		{"403 AccessDenied", "Invalid date", v2 + "&Expires=never"},
		{"400 InvalidArgument", "cannot be a header", v2 + "&Expires=" + expires + "&x-amz-meta-a%3Ab=c"},
	} {
		browser.refuses(c.result, c.cause, "DELETE", c.target, nil)
	}
	header := func(day string) []string {
		return []string{"X-Amz-Date", stamp, "Authorization", "AWS4-HMAC-SHA256 Credential=alice/" + day + "/us-east-1/s3/aws4_request,SignedHeaders=host;x-amz-date,Signature=00"}
	}
	browser.refuses("400 InvalidArgument", "Only one auth mechanism", "DELETE", presigned, nil, header(stamp[:8])...)
	browser.refuses("400 AuthorizationHeaderMalformed", "Invalid credential date", "DELETE", "/box/kept", nil, header("20200101")...)
	browser.refuses("400 InvalidRequest", "x-amz-content-sha256", "PUT", "/box/kept", []byte("new"), header(stamp[:8])...)
	b.refuses("501 NotImplemented", "Version 4A", "PUT", "/box/kept", nil, "X-Amz-Content-Sha256", "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD")

	// Nothing could verify the signatures of these chunks.
	chunks := []byte("0;chunk-signature=" + emptyHash + "\r\n\r\n")
	browser.refuses("400 InvalidRequest", "Signed chunks need", "PUT", b.presign("PUT", "/box/kept?x-amz-decoded-content-length=0", now), chunks, "X-Amz-Content-Sha256", signedChunks)
	untrailed := b.putChunks("/box/kept", [][]byte{[]byte("new")}, func(pieces []string) []string { return append(pieces[:2], "\r\n") })
	if untrailed.Result() != "400 IncompleteBody" {
		b.t.Errorf("signed chunks without their trailer: %s", untrailed)
	}
}

func refuseForms(b *bed) {
	browser, content := newCaller(b.t, b.URL, "", ""), []byte("new")
	policy := policyOf(time.Hour, `{"bucket":"box"},["starts-with","$key",""]`)
	signed := []string{"AWSAccessKeyId", "alice", "policy", policy, "signature", b.signV2(policy)}
	whole := formOf(b.t, content, append(signed, "key", "kept")...)
	for _, c := range []struct {
		result, cause string
		form          []byte
	}{
		{"400 InvalidArgument", "<ArgumentName>key<", formOf(b.t, content, signed...)},
		{"400 InvalidArgument", "<ArgumentName>Signature<", formOf(b.t, content, "key", "kept", "AWSAccessKeyId", "alice", "policy", policy)},
		{"400 InvalidArgument", "exactly one file", bytes.Replace(whole, []byte(`name="file"`), []byte(`name="x-ignore"`), 1)},
		{"400 MalformedPOSTRequest", "", whole[:bytes.Index(whole, []byte("kept"))+2]},
	} {
		browser.refuses(c.result, c.cause, "POST", "/box", c.form, "Content-Type", formType)
	}
	a := b.postForm("box", "a&b", content, "success_action_redirect", "/relative", "success_action_status", "201")
	if a.Result() != "201" {
		b.t.Errorf("a redirect that is no URL is ignored: %s", a)
	}
}

func refuseACLs(b *bed) {
	const everybody = `<Grantee><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee>`
	list := func(grants ...string) []byte {
		return []byte("<AccessControlPolicy><AccessControlList><Grant>" + strings.Join(grants, "</Grant><Grant>") + "</Grant></AccessControlList></AccessControlPolicy>")
	}
	public := everybody + "<Permission>READ</Permission>"
	wantPublic := func(want bool) {
		b.t.Helper()
		if got := b.want("200", "GET", "/acls?policyStatus", nil).Field("IsPublic"); got != fmt.Sprint(want) {
			b.t.Errorf("IsPublic is %q; want %t", got, want)
		}
	}
	b.refuses("400 InvalidArgument", "canned ACL", "PUT", "/acls", nil, "X-Amz-Object-Ownership", "ObjectWriter", "X-Amz-Acl", "public")
	b.want("404 NoSuchBucket", "GET", "/acls", nil)
	b.want("200", "PUT", "/acls", nil, "X-Amz-Object-Ownership", "ObjectWriter")
	b.want("200", "PUT", "/acls/k", nil)
	for _, target := range []string{"/acls?acl", "/acls/k?acl"} {
		before := b.want("200", "GET", target, nil).Body
		for _, c := range []struct {
			result  string
			body    []byte
			headers []string
		}{
			{"400 MissingSecurityHeader", nil, nil},
			{"400 InvalidArgument", nil, []string{"X-Amz-Acl", "public"}},
			{"400 InvalidRequest", nil, []string{"X-Amz-Acl", "public-read", "X-Amz-Grant-Read", "id=alice"}},
			{"400 UnresolvableGrantByEmailAddress", nil, []string{"X-Amz-Grant-Read", `id=alice, emailAddress="a@example.com"`}},
			{"400 UnexpectedContent", list(public), []string{"X-Amz-Acl", "public-read"}},
			{"400 MalformedACLError", list(public)[:60], nil},
			{"400 MalformedACLError", list(public, everybody+"<Permission>read</Permission>"), nil},
			{"400 MalformedACLError", list(public + "<Until>2030-01-01</Until>"), nil},
			{"400 UnresolvableGrantByEmailAddress", list(public, "<Grantee><EmailAddress>a@example.com</EmailAddress></Grantee><Permission>READ</Permission>"), nil},
		} {
			b.refuses(c.result, "", "PUT", target, c.body, c.headers...)
		}
		if after := b.want("200", "GET", target, nil).Body; !bytes.Equal(before, after) {
			b.t.Errorf("%s was %s, and is %s", target, before, after)
		}
	}
	b.refuses("400 InvalidArgument", "canned ACL", "PUT", "/acls/k", []byte("new"), "X-Amz-Acl", "public")
	b.holds("/acls/k", nil)
	b.want("400 MalformedXML", "PUT", "/acls?ownershipControls", []byte("<OwnershipControls><Rule><ObjectOwnership>None</ObjectOwnership></Rule></OwnershipControls>"))
	b.want("400 MalformedXML", "PUT", "/acls?publicAccessBlock", []byte("<PublicAccessBlockConfiguration><BlockPublicACLs>true</BlockPublicACLs></PublicAccessBlockConfiguration>"))
	b.want("501 NotImplemented", "PUT", "/acls?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status><MfaDelete>Enabled</MfaDelete></VersioningConfiguration>"))

	const reading = `"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::acls/*"`
	b.want("204", "PUT", "/acls?policy", statements(reading))
	wantPublic(true)
	b.want("204", "PUT", "/acls?policy", statements(reading+`,"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`))
	wantPublic(false)
	b.want("200", "PUT", "/acls?acl", list(public))
	wantPublic(true)
}

func refuseDeletions(b *bed) {
	b.want("400 InvalidArgument", "DELETE", "/box/kept", nil, "X-Amz-If-Match-Last-Modified-Time", "yesterday")
	b.want("412 PreconditionFailed", "DELETE", "/box/kept", nil, "If-Match", `"a", "b"`)
	etag := b.want("200", "PUT", "/box/doomed", nil).Header.Get("ETag")
	b.want("204", "DELETE", "/box/doomed", nil, "If-Match", `"a", `+etag)
	b.want("404 NoSuchKey", "GET", "/box/doomed", nil)

	list := []byte("<Delete><Object><Key>kept</Key></Object></Delete>")
	b.want("404 NoSuchBucket", "POST", "/gone?delete", list, "X-Amz-Checksum-Crc32", sum("crc32", list))
	b.refuses("400 InvalidRequest", "Content-MD5", "POST", "/box?delete", list)
}

func refuseWebhooks(b *bed) {
	ctx, operator := b.t.Context(), admin.New(b.Operator)
	authorizations := make(chan string, 1)
	receiver := port.Serve(b.t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case authorizations <- r.Header.Get("Authorization"):
		default:
		}
		panic(http.ErrAbortHandler)
	}))
	for _, c := range []struct{ name, token string }{{"a:b", ""}, {"hook", "a\r\nHost: b"}, {"hook", strings.Repeat("t", 4<<10+1)}} {
		if _, err := operator.AddWebhook(ctx, c.name, receiver.URL, c.token); dfs.CodeOf(err) != dfs.Invalid {
			b.t.Errorf("webhook %q with the token %.20q: %v", c.name, c.token, err)
		}
	}
	if err := operator.SkipEvent(ctx, "hook", 1); dfs.CodeOf(err) != dfs.NotFound {
		b.t.Errorf("an event of a webhook that was refused: %v", err)
	}

	// An event whose connection breaks is not acknowledged, and the reason does not show the URL.
	_, err := operator.AddWebhook(ctx, "hook", receiver.URL+"/confidential", "Splunk token")
	check(b.t, err)
	b.want("200", "PUT", "/box?notification", []byte(`<NotificationConfiguration><QueueConfiguration><Queue>arn:dfs:sqs::hook:webhook</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>`))
	b.want("200", "PUT", "/box/announced", nil)
	var hook admin.Webhook
	virtual.Eventually(b.t, "the failure shows", func() bool {
		hook = b.webhook()
		return hook.Problem != ""
	})
	if got := <-authorizations; got != "Splunk token" || hook.Queued != 1 || strings.Contains(hook.Problem, "confidential") {
		b.t.Errorf("it was sent with %q, and is now %+v", got, hook)
	}
	b.want("200", "PUT", "/box?notification", []byte("<NotificationConfiguration></NotificationConfiguration>"))
	check(b.t, operator.RemoveWebhook(ctx, "hook"))
}

func TestASyntaxErrorIsRefusedWithItsLine(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{NameNodes: 1, DataNodes: 2})
		b.want("200", "PUT", "/box", nil)
		b.refuses("400 MalformedPolicy", "line 2 has a comma too many", "PUT", "/box?policy", []byte("{\n\"Statement\": [],\n}"))
		b.refuses("400 MalformedXML", "in line 3: element", "PUT", "/box?cors", []byte("<CORSConfiguration>\n<CORSRule>\n</CORSConfiguration>"))
		b.refuses("400 MalformedXML", "in line 2: invalid character entity", "PUT", "/box?tagging", []byte("<Tagging><TagSet>\n<Tag><Key>R&D</Key></Tag></TagSet></Tagging>"))
	})
}
