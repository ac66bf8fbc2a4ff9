package s3

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestWhatWorksAtMinIO(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		for _, try := range []func(*bed){nameMD5, varyByOrigin, retagByCopy, readUnsetSettings, listAfterSlashedMarkers} {
			try(b)
		}
	})
}

// nameMD5 sends what Amazon's JavaScript SDK does for the ChecksumAlgorithm MD5.
func nameMD5(b *bed) {
	content, list := []byte("content"), []byte("<Delete><Object><Key>md5</Key></Object></Delete>")
	named := func(body []byte) []string {
		return []string{"X-Amz-Sdk-Checksum-Algorithm", "MD5", "Content-MD5", sum("md5", body)}
	}
	b.want("400 BadDigest", "PUT", "/box/md5", []byte("other"), named(content)...)
	b.want("400 InvalidRequest", "PUT", "/box/md5", content, "X-Amz-Sdk-Checksum-Algorithm", "MD5")
	b.want("200", "PUT", "/box/md5", content, named(content)...)
	b.part(b.begin("/box/md5", "X-Amz-Checksum-Algorithm", "MD5"), 1, content, named(content)...)
	for result, digested := range map[string][]byte{"200": content, "400 BadDigest": nil} {
		body, headers := trailed(content, len(content), "md5", sum("md5", digested))
		headers[slices.Index(headers, "X-Amz-Trailer")+1] = "content-md5"
		body = bytes.Replace(body, []byte("x-amz-checksum-md5"), []byte("content-md5"), 1)
		b.want(result, "PUT", "/box/md5", body, append(headers, "X-Amz-Sdk-Checksum-Algorithm", "MD5")...)
	}
	b.want("400 BadDigest", "POST", "/box?delete", list, named(content)...)
	b.holds("/box/md5", content)
	b.want("200", "POST", "/box?delete", list, named(list)...)
	b.want("404 NoSuchKey", "GET", "/box/md5", nil)
}

func varyByOrigin(b *bed) {
	b.want("200", "PUT", "/box?cors", []byte("<CORSConfiguration><CORSRule><AllowedOrigin>https://a.test</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>"))
	etag := b.want("200", "PUT", "/box/image", nil).Header.Get("ETag")
	for _, request := range [][]string{
		{"/box/image"}, {"/box/image", "Origin", "https://a.test"}, {"/box/image", "Origin", "https://b.test"},
		{"/box/image", "If-None-Match", etag}, {"/box/none"}, {"/box"},
	} {
		if a := b.Do(b.t.Context(), "GET", request[0], nil, request[1:]...); !strings.HasPrefix(a.Header.Get("Vary"), "Origin") {
			b.t.Errorf("%q: status %d with %v", request, a.Status, a.Header)
		}
	}
}

func retagByCopy(b *bed) {
	b.want("200", "PUT", "/box/tagged", []byte("content"), "X-Amz-Tagging", "a=old", "X-Amz-Meta-Color", "red")
	b.want("400 InvalidRequest", "PUT", "/box/tagged", nil, "X-Amz-Copy-Source", "/box/tagged", "X-Amz-Tagging", "a=new")
	b.want("200", "PUT", "/box/tagged", nil, "X-Amz-Copy-Source", "/box/tagged", "X-Amz-Tagging", "a=new", "X-Amz-Tagging-Directive", "REPLACE")
	b.want("200", "PUT", "/box/tagged", nil, "X-Amz-Copy-Source", "/box/tagged", "X-Amz-Storage-Class", "REDUCED_REDUNDANCY")
	object, tags := b.want("200", "GET", "/box/tagged", nil), b.want("200", "GET", "/box/tagged?tagging", nil)
	if string(object.Body) != "content" || object.Header.Get("X-Amz-Meta-Color") != "red" || tags.Field("Value") != "new" {
		b.t.Errorf("after the copy: %s, %v, %s", object, object.Header, tags)
	}
}

func readUnsetSettings(b *bed) {
	stranger := b.user("stranger", "read:/elsewhere")
	for subresource, want := range map[string]string{
		"replication": "<Code>ReplicationConfigurationNotFoundError<", "website": "<Code>NoSuchWebsiteConfiguration<",
		"encryption": "<Code>ServerSideEncryptionConfigurationNotFoundError<", "logging": `/"></BucketLoggingStatus>`,
		"accelerate": `/"></AccelerateConfiguration>`, "requestPayment": "<Payer>BucketOwner<",
	} {
		status := http.StatusOK
		if strings.HasPrefix(want, "<Code>") {
			status = http.StatusNotFound
		}
		if a := b.Do(b.t.Context(), "GET", "/box?"+subresource, nil); a.Status != status || !bytes.Contains(a.Body, []byte(want)) {
			b.t.Errorf("?%s: %s; want %s", subresource, a, want)
		}
		b.want("404 NoSuchBucket", "GET", "/none?"+subresource, nil)
		stranger.want("403 AccessDenied", "GET", "/box?"+subresource, nil)
	}
	b.want("204", "DELETE", "/box?encryption", nil)
	b.want("501 NotImplemented", "PUT", "/box?replication", []byte("<ReplicationConfiguration/>"))
}

func listAfterSlashedMarkers(b *bed) {
	lenient := newCaller(b.t, b.gatewayWith(Config{TrimLeadingSlash: true}), b.Name, b.caller.Key)
	b.want("200", "PUT", "/slashes", nil)
	add := func(c *caller, keys ...string) {
		for _, key := range keys {
			c.want("200", "PUT", "/slashes/"+key, nil)
			c.begin("/slashes/" + key)
		}
	}
	expect := func(prefix, marker string, want ...string) {
		b.t.Helper()
		for _, listing := range []string{"marker=", "list-type=2&start-after=", "versions&key-marker=", "uploads&key-marker="} {
			var got []string
			page := lenient.want("200", "GET", "/slashes?prefix="+prefix+"&"+listing+marker, nil).Body
			for _, after := range strings.Split(string(page), "<Key>")[1:] {
				key, _, _ := strings.Cut(after, "<")
				got = append(got, key)
			}
			if !slices.Equal(got, want) {
				b.t.Errorf("prefix %q, %s%s: %q; want %q", prefix, listing, marker, got, want)
			}
		}
	}
	add(lenient, "/a/1", "/a/2", "/a/3")
	expect("/a/", "/a/2", "a/3")
	expect("", "/a/2", "a/3")

	// A client that pages on after a key that was stored with its slash must miss nothing.
	add(b.caller, "/old")
	expect("", "/old", "a/1", "a/2", "a/3")
	expect("/a/", "/a/2", "a/3")
}
