package s3

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/versity/versitygw/s3api/utils"

	"github.com/dfs-go/dfs-go/gateway"
)

const (
	scheme    = "AWS4-HMAC-SHA256"
	maxSkew   = 10 * time.Minute // less than the library allows
	emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
)

// shortcut answers the plain GET of a whole object without the library, which takes more time than
// the cluster does for a small one. It is only a first try: whatever is unusual, or is to be
// refused, is left to the library, and then done is false.
func (c *call) shortcut() (done bool, _ error) {
	bucket, key := c.address()
	if !isPlainGet(c.Request) || key == "" || isMarker(key) || !utils.IsValidBucketName(bucket) {
		return false, nil
	}
	secret, ok := c.face.signedBy(c.Request)
	if !ok {
		return false, nil
	}
	var o object
	err := c.enter(bucket, secret)
	if err == nil {
		o, err = c.open(key, "")
	}
	if c.Operation = "GetObject"; err != nil {
		return refusal(err).StatusCode() == http.StatusServiceUnavailable, err // a second try would wait as long
	}
	describe(c.Exchange, o)
	return true, c.Send(http.StatusOK, o.file, 0, o.Size)
}

func isPlainGet(r *http.Request) bool {
	for name, values := range r.Header {
		switch name {
		case "Authorization", "X-Amz-Date", "X-Amz-Content-Sha256", "X-Amz-Checksum-Mode",
			"User-Agent", "Accept", "Accept-Encoding", "Connection", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request", "X-Forwarded-For", "X-Forwarded-Proto":
			if len(values) > 1 {
				return false
			}
		default:
			return false
		}
	}
	mode := types.ChecksumMode(r.Header.Get("X-Amz-Checksum-Mode"))
	return r.Method == http.MethodGet && r.ContentLength == 0 && (r.URL.RawQuery == "" || r.URL.RawQuery == "x-id=GetObject") && (mode == "" || mode == types.ChecksumModeEnabled)
}

// signedBy returns the key that has signed a plain GET, as "Authenticating Requests: Using the
// Authorization Header" of the S3 reference describes it. Without keys everybody passes.
func (f *Face) signedBy(r *http.Request) (secret string, ok bool) {
	if f.gate.Keyless() {
		return "", true
	}
	stamp, payload := r.Header.Get("X-Amz-Date"), r.Header.Get("X-Amz-Content-Sha256")
	at, err := time.Parse("20060102T150405Z", stamp)
	if err != nil || time.Since(at).Abs() > maxSkew || payload != emptyHash && payload != "UNSIGNED-PAYLOAD" {
		return "", false
	}
	scope := stamp[:8] + "/" + f.config.Region + "/s3/aws4_request"
	rest, _ := strings.CutPrefix(r.Header.Get("Authorization"), scheme+" Credential=")
	name, rest, _ := strings.Cut(rest, "/"+scope+",")
	rest, listed := strings.CutPrefix(strings.TrimPrefix(rest, " "), "SignedHeaders=")
	signed, rest, _ := strings.Cut(rest, ",")
	signature, given := strings.CutPrefix(strings.TrimPrefix(rest, " "), "Signature=")
	if !listed || !given || !strings.Contains(signed, "host;x-amz-") || !strings.HasSuffix(signed, ";x-amz-content-sha256;x-amz-date") {
		return "", false
	}
	canonical := append(make([]byte, 0, 512), "GET\n"+httpbinding.EscapePath(r.URL.Path, false)+"\n"+r.URL.RawQuery+"\n"...)
	for header := range strings.SplitSeq(signed, ";") {
		value := r.Host
		if header != "host" {
			value = r.Header.Get(header)
		}
		canonical = append(canonical, header+":"+value+"\n"...)
	}
	hash := sha256.Sum256(append(canonical, "\n"+signed+"\n"+payload...))
	if secret, err = f.gate.KeyOf(name); err != nil {
		return "", false
	}
	for form := 0; form < f.gate.KeyForms() && !ok; form++ {
		want := sign(f.signingKey(f.gate.KeyForm(secret, form), scope), scheme+"\n"+stamp+"\n"+scope+"\n"+hex.EncodeToString(hash[:]))
		ok = hmac.Equal([]byte(signature), hex.AppendEncode(nil, want))
	}
	return secret, ok
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// signingKey is the same for a day.
func (f *Face) signingKey(secret, scope string) []byte {
	key, known := f.signingKeys.Get([2]string{secret, scope})
	if !known {
		key = []byte("AWS4" + secret)
		for part := range strings.SplitSeq(scope, "/") {
			key = sign(key, part)
		}
		f.signingKeys.Add([2]string{secret, scope}, key)
	}
	return key
}

// describe sets the headers that the library would.
func describe(x *gateway.Exchange, o object) {
	h, sum := head(o.Entry, span{length: o.Size}, types.ChecksumMode(x.Request.Header.Get("X-Amz-Checksum-Mode")))
	header := x.Header()
	set := func(name, value string) {
		if value != "" {
			header[name] = []string{value}
		}
	}
	for name, value := range h.Metadata {
		header[attrUser+name] = []string{value}
	}
	if sum.value != "" {
		set("x-amz-checksum-"+string(sum.hashType()), sum.value)
		set("x-amz-checksum-type", string(sum.kind()))
	}
	if h.TagCount != nil {
		set("x-amz-tagging-count", strconv.Itoa(int(*h.TagCount)))
	}
	set("Accept-Ranges", *h.AcceptRanges)
	set("Content-Length", strconv.FormatInt(o.Size, 10))
	set("ETag", *h.ETag)
	set("Last-Modified", h.LastModified.UTC().Format(http.TimeFormat))
	set("Content-Type", *h.ContentType)
	set("Content-Encoding", aws.ToString(h.ContentEncoding))
	set("Content-Disposition", aws.ToString(h.ContentDisposition))
	set("Content-Language", aws.ToString(h.ContentLanguage))
	set("Cache-Control", aws.ToString(h.CacheControl))
	set("Expires", aws.ToString(h.ExpiresString))
	set("x-amz-website-redirect-location", aws.ToString(h.WebsiteRedirectLocation))
	set("x-amz-storage-class", string(h.StorageClass))
	set("X-Amz-Request-Id", x.ID)
	set("X-Amz-Id-2", x.ID)
}
