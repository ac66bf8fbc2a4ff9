package s3

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	defaultRegion       = "us-east-1"
	stampLayout         = "20060102T150405Z"
	emptyHash           = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	unsignedChunks      = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
	signedChunks        = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
	signedChunksTrailer = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
)

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

func (c *caller) credentials() aws.Credentials {
	return aws.Credentials{AccessKeyID: c.Name, SecretAccessKey: c.Key}
}

func (c *caller) signV2(text string) string {
	mac := hmac.New(sha1.New, []byte(c.Key))
	mac.Write([]byte(text))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

func TestSignatureCoversTheRequest(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		odd := gateways.Escape("/box/a +%ü/?;=&")
		b.want("200", "PUT", odd, []byte("odd"), "X-Amz-Meta-Spaces", "a   b", "X-Amz-Meta-Under_score", "")
		b.holds(odd+"?x-id=GetObject&a=&a-b=%20%2B", []byte("odd"))
		b.want("200", "PUT", "/box/k", nil)
		newCaller(t, b.URL, "alice", "wrong").want("403 SignatureDoesNotMatch", "GET", "/box/k", nil)
		for _, skew := range []time.Duration{-time.Hour, time.Hour} {
			late := newCaller(t, b.URL, "alice", b.S3.Key)
			late.Skew = skew
			late.want("403 RequestTimeTooSkewed", "GET", "/box/k", nil)
		}
		for name, tamper := range map[string]func(*http.Request){
			"path":         func(r *http.Request) { r.URL.Path = "/box/other" },
			"query":        func(r *http.Request) { r.URL.RawQuery = "tagging" },
			"host":         func(r *http.Request) { r.Host = "other" },
			"payload":      func(r *http.Request) { r.Header.Set("X-Amz-Content-Sha256", emptyHash) },
			"method":       func(r *http.Request) { r.Method = "DELETE" },
			"header":       func(r *http.Request) { r.Header.Set("Range", "bytes=1-") },
			"added header": func(r *http.Request) { r.Header.Set("X-Amz-Checksum-Mode", "ENABLED") },
		} {
			r, err := b.Request(t.Context(), "GET", "/box/k", nil, "Range", "bytes=0-")
			check(t, err)
			if tamper(r); b.Send(r, io.Discard).Status != http.StatusForbidden {
				t.Errorf("a signature holds for another %s; want 403", name)
			}
		}
	})
}

// The parameters of such a URL are headers, and it is valid only in its time.
func TestPresignedURLs(t *testing.T) {
	inBothModes(t, func(t *testing.T, b *bed) {
		browser, content := newCaller(t, b.URL, "", ""), []byte("content")
		put := func(query string) string { return b.presign("PUT", "/box/k?"+query, time.Now()) }
		browser.want("200", "PUT", put("x-amz-meta-owner=alice&x-amz-tagging=a%3Db&x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-sdk-checksum-algorithm=CRC32"), content)
		if h := b.want("200", "HEAD", "/box/k", nil).Header; h.Get("X-Amz-Meta-Owner") != "alice" || h.Get("X-Amz-Tagging-Count") != "1" {
			t.Error(h)
		}
		browser.want("400 BadDigest", "PUT", put("x-amz-checksum-crc32="+url.QueryEscape(sum("crc32", content))), []byte("other"))
		browser.want("501 NotImplemented", "PUT", put("x-amz-server-side-encryption=AES256"), nil)
		browser.want("400 InvalidArgument", "PUT", put("x-amz-meta-a=1"), nil, "X-Amz-Meta-A", "2")
		browser.want("200", "GET", b.presign("GET", "/box/k", time.Now()), nil)
		browser.want("403 AccessDenied", "GET", b.presign("GET", "/box/k", time.Now().Add(-2*time.Minute)), nil)
		browser.want("403 AccessDenied", "GET", b.presign("GET", "/box/k?a=b", time.Now().Add(time.Hour)), nil)
		browser.want("200", "PUT", b.presign("PUT", "/box/copy?x-amz-copy-source=box%2Fk", time.Now()), nil)
		b.holds("/box/copy", content)
	})
}

func TestSignatureVersion2(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		browser, date := newCaller(t, b.URL, "", ""), time.Now().UTC().Format(time.RFC1123Z)
		signed := func(text string, headers ...string) []string {
			return append(headers, "Date", date, "Authorization", "AWS alice:"+b.signV2(text))
		}
		browser.want("200", "PUT", "/box/a%20b", []byte("x"), signed("PUT\n\ntext/plain\n"+date+"\nx-amz-meta-a:1\n/box/a%20b", "Content-Type", "text/plain", "X-Amz-Meta-A", "1")...)
		browser.want("200", "GET", "/box?prefix=a", nil, signed("GET\n\n\n"+date+"\n/box/")...)
		browser.want("200", "GET", "/box/a%20b?tagging", nil, signed("GET\n\n\n\nx-amz-date:"+date+"\n/box/a%20b?tagging", "X-Amz-Date", date)...)
		browser.want("200", "GET", "/box/a%20b?tagging", nil, signed("GET\n\n\n"+date+"\n/box/a%20b?tagging?tagging")...)
		date = time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat)
		browser.want("403 RequestTimeTooSkewed", "GET", "/box/", nil, signed("GET\n\n\n"+date+"\n/box/")...)

		presign := func(method string, life time.Duration, amz, resource string) string {
			expires := fmt.Sprint(time.Now().Add(life).Unix())
			return "AWSAccessKeyId=alice&Expires=" + expires + "&Signature=" + url.QueryEscape(b.signV2(method+"\n\n\n"+expires+"\n"+amz+resource))
		}
		browser.holds("/box/a%20b?response-content-type=a%2Fb&"+presign("GET", time.Hour, "", "/box/a%20b?response-content-type=a/b"), []byte("x"))
		browser.want("403 AccessDenied", "GET", "/box/a%20b?"+presign("GET", -time.Minute, "", "/box/a%20b"), nil)
		put := "/box/k?x-amz-meta-a=1&" + presign("PUT", time.Hour, "x-amz-meta-a:1\n", "/box/k")
		for _, added := range []string{"&tagging", "&legal-hold", "&retention", "&x-amz-meta-b=2", "&x-amz-copy-source=box/other"} {
			browser.want("403 SignatureDoesNotMatch", "PUT", put+added, nil)
		}
		browser.want("403 SignatureDoesNotMatch", "PUT", put, nil, "X-Amz-Acl", "public-read")
		browser.want("200", "PUT", put, []byte("y"))
		if h := b.want("200", "HEAD", "/box/k", nil).Header; h.Get("X-Amz-Meta-A") != "1" {
			t.Error(h)
		}
	})
}

// putChunks sends chunks that the SDK has signed, with a signed trailer, after change has had them.
func (c *caller) putChunks(target string, chunks [][]byte, change func(pieces []string) []string) gateways.Answer {
	content := slices.Concat(chunks...)
	trailer := "x-amz-checksum-crc32:" + sum("crc32", content)
	r, err := c.Request(c.t.Context(), "PUT", target, nil,
		"X-Amz-Content-Sha256", signedChunksTrailer, "X-Amz-Decoded-Content-Length", fmt.Sprint(len(content)), "X-Amz-Trailer", "x-amz-checksum-crc32")
	check(c.t, err)
	stamp := r.Header.Get("X-Amz-Date")
	at, err := time.Parse(stampLayout, stamp)
	check(c.t, err)
	_, seed, _ := strings.Cut(r.Header.Get("Authorization"), "Signature=")
	signature, err := hex.DecodeString(seed)
	check(c.t, err)
	signer := v4.NewStreamSigner(c.credentials(), "s3", defaultRegion, signature)
	var pieces []string
	for _, chunk := range append(chunks, nil) {
		signature, err = signer.GetSignature(c.t.Context(), nil, chunk, at)
		check(c.t, err)
		pieces = append(pieces, fmt.Sprintf("%x;chunk-signature=%x\r\n%s\r\n", len(chunk), signature, chunk))
	}
	scope := stamp[:8] + "/us-east-1/s3/aws4_request"
	last := sign(c.signingKey(scope), fmt.Sprintf("AWS4-HMAC-SHA256-TRAILER\n%s\n%s\n%x\n%x", stamp, scope, signature, sha256.Sum256([]byte(trailer+"\n"))))
	pieces[len(chunks)] = strings.TrimSuffix(pieces[len(chunks)], "\r\n")
	body := strings.Join(change(append(pieces, trailer+"\r\n", fmt.Sprintf("x-amz-trailer-signature:%x\r\n\r\n", last))), "")
	r.Body, r.GetBody, r.ContentLength = io.NopCloser(strings.NewReader(body)), nil, int64(len(body))
	return c.Fetch(r)
}

func (c *caller) signingKey(scope string) []byte {
	key := []byte("AWS4" + c.Key)
	for part := range strings.SplitSeq(scope, "/") {
		key = sign(key, part)
	}
	return key
}

func TestSignedChunks(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		for _, size := range []int{2, 100 << 10} { // the object is small, or not
			chunks := [][]byte{bytes.Repeat([]byte("A"), size), bytes.Repeat([]byte("B"), size), []byte("end")}
			for name, test := range map[string]struct {
				change func([]string) []string
				want   string
			}{
				"changed data":      {func(p []string) []string { p[1] = strings.Replace(p[1], "BB", "BC", 1); return p }, "403 SignatureDoesNotMatch"},
				"swapped chunks":    {func(p []string) []string { p[0], p[1] = p[1], p[0]; return p }, "403 SignatureDoesNotMatch"},
				"a dropped chunk":   {func(p []string) []string { return slices.Delete(p, 2, 3) }, "403 SignatureDoesNotMatch"},
				"a changed trailer": {func(p []string) []string { p[4] = "x-amz-checksum-crc32:AAAAAA==\r\n"; return p }, "403 SignatureDoesNotMatch"},
				"no last signature": {func(p []string) []string { p[5] = "\r\n"; return p }, "400 IncompleteBody"},
				"no last chunk":     {func(p []string) []string { return p[:3] }, "400 IncompleteBody"},
			} {
				if a := b.putChunks("/box/never", chunks, test.change); a.Result() != test.want {
					t.Errorf("%s: %s; want %s", name, a, test.want)
				}
			}
			b.want("404 NoSuchKey", "GET", "/box/never", nil)
			for _, end := range []string{"\r\n", "\n\r\n"} { // the second is minio-go's
				if a := b.putChunks("/box/k", chunks, func(p []string) []string { p[4] = strings.TrimSpace(p[4]) + end; return p }); a.Result() != "200" {
					t.Fatal(a)
				}
				b.holds("/box/k", slices.Concat(chunks...))
			}
		}
	})
}
