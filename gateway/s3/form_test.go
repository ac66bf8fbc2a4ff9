package s3

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"mime/multipart"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	boundary = "the-boundary"
	formType = "multipart/form-data; boundary=" + boundary
)

func policyOf(life time.Duration, conditions string) string {
	return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"expiration":%q,"conditions":[%s]}`, time.Now().Add(life).UTC().Format(time.RFC3339), conditions))
}

// formOf takes names and values in turn.
func formOf(t *testing.T, content []byte, fields ...string) []byte {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	check(t, form.SetBoundary(boundary))
	for i := 1; i < len(fields); i += 2 {
		check(t, form.WriteField(fields[i-1], fields[i]))
	}
	file, err := form.CreateFormFile("file", `C:\photos\cat.jpg`)
	check(t, err)
	_, err = file.Write(content)
	check(t, err)
	check(t, form.Close())
	return body.Bytes()
}

// postForm uploads as a browser does, with a policy that the caller has signed.
func (c *caller) postForm(bucket, key string, content []byte, more ...string) gateways.Answer {
	now := time.Now().Add(-48 * time.Hour).UTC() // only the expiration counts
	scope := now.Format("20060102") + "/us-east-1/s3/aws4_request"
	fields := []string{"key", key, "x-amz-algorithm", "AWS4-HMAC-SHA256", "x-amz-credential", c.Name + "/" + scope, "x-amz-date", now.Format(stampLayout)}
	fields = append(fields, more...)
	if c.Token != "" {
		fields = append(fields, "x-amz-security-token", c.Token)
	}
	conditions := fmt.Sprintf(`{"bucket":%q}`, bucket)
	for i := 1; i < len(fields); i += 2 {
		conditions += fmt.Sprintf(`,{%q:%q}`, fields[i-1], fields[i])
	}
	policy := policyOf(time.Hour, conditions)
	body := formOf(c.t, content, append(fields, "policy", policy, "x-amz-signature", hex.EncodeToString(sign(c.signingKey(scope), policy)))...)
	return newCaller(c.t, c.URL, "", "").Do(c.t.Context(), "POST", "/"+bucket, body, "Content-Type", formType)
}

func TestFormsAreHeldToTheirPolicy(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := newBed(t, inproc.Config{})
		b.want("200", "PUT", "/other", nil)
		browser, content := newCaller(t, b.URL, "", ""), random(100<<10)
		const conditions = `{"bucket":"box"},["starts-with","$key","up/"],["starts-with","$Content-Type","image/"],["content-length-range",10,102400]`
		form := func(life time.Duration, content []byte, key, kind string, more ...string) []byte {
			policy := policyOf(life, conditions)
			return formOf(t, content, append(more, "key", key, "content-type", kind, "AWSAccessKeyId", "alice", "Policy", policy, "signature", b.signV2(policy))...)
		}
		good := form(time.Hour, content, "up/${filename}", "image/jpeg", "x-ignore-me", "1")
		for name, test := range map[string]struct {
			body []byte
			want string
		}{
			"expired":         {form(-time.Minute, content, "up/a", "image/png"), "403 AccessDenied"},
			"another key":     {form(time.Hour, content, "down/a", "image/png"), "403 AccessDenied"},
			"a second type":   {form(time.Hour, content, "up/a", "image/png, text/html"), "403 AccessDenied"},
			"another field":   {form(time.Hour, content, "up/a", "image/png", "acl", "public-read"), "403 AccessDenied"},
			"two keys":        {form(time.Hour, content, "up/a", "image/png", "key", "down/a"), "400 InvalidArgument"},
			"too small":       {form(time.Hour, content[:9], "up/a", "image/png"), "400 EntityTooSmall"},
			"too large":       {form(time.Hour, append(content, 0), "up/a", "image/png"), "400 EntityTooLarge"},
			"cut off":         {good[:len(good)-100], "400 MalformedPOSTRequest"},
			"another signer":  {bytes.Replace(good, []byte("\r\nalice\r\n"), []byte("\r\nnobody\r\n"), 1), "403 InvalidAccessKeyId"},
			"another policy":  {formOf(t, content, "key", "a", "AWSAccessKeyId", "alice", "policy", policyOf(time.Hour, ""), "signature", b.signV2("x")), "403 SignatureDoesNotMatch"},
			"no signature":    {formOf(t, content, "key", "up/a"), "403 AccessDenied"},
			"too many fields": {form(time.Hour, content, "up/a", "image/png", "x-ignore-me", strings.Repeat("x", 20<<10)), "400 MaxPostPreDataLengthExceededError"},
		} {
			if a := browser.Do(t.Context(), "POST", "/box", test.body, "Content-Type", formType); a.Result() != test.want {
				t.Errorf("%s: %s; want %s", name, a, test.want)
			}
		}
		browser.want("403 AccessDenied", "POST", "/other", good, "Content-Type", formType)
		if keys := append(b.keys("/box"), b.keys("/other")...); len(keys) > 0 {
			t.Errorf("what was refused has left %q", keys)
		}
		browser.want("204", "POST", "/box", good, "Content-Type", formType)
		if a := b.want("200", "GET", "/box/up/cat.jpg", nil); !bytes.Equal(a.Body, content) || a.Header.Get("Content-Type") != "image/jpeg" {
			t.Error(a.Header)
		}
	})
}
