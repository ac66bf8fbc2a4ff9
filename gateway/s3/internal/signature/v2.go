package signature

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
)

// Signature Version 2, as "Signing and authenticating REST requests" of Amazon's S3 guide describes
// it. boto3 still presigns with it unless it is told otherwise.

// SignedByV2 are the parameters that are signed besides the subresources.
var SignedByV2 = []string{
	"partNumber", "versionId", "select-type",
	"response-cache-control", "response-content-disposition", "response-content-encoding", "response-content-language", "response-content-type", "response-expires",
}

func (r *Request) verifyHeaderV2(authorization string) error {
	credential, signature, found := strings.CutLast(authorization, ":")
	if !found {
		return s3err.InvalidRequest("The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.")
	}
	if _, err := r.requestTime(); err != nil {
		return err
	}
	date := r.Header.Get("Date")
	if r.Header.Get("X-Amz-Date") != "" {
		date = "" // X-Amz-Date is signed among the headers instead
	}
	return r.verifyV2(credential[len("AWS "):], signature, r.stringsToSignV2(date)...)
}

func isPresignedV2(query url.Values) bool {
	return query.Has("AWSAccessKeyId") || query.Has("Signature")
}

func (r *Request) verifyQueryV2() error {
	accessKey, signature, expires := r.Query.Get("AWSAccessKeyId"), r.Query.Get("Signature"), r.Query.Get("Expires")
	if accessKey == "" || signature == "" || expires == "" {
		return s3err.AccessDenied("Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters")
	}
	switch end, err := strconv.ParseInt(expires, 10, 64); {
	case err != nil:
		return s3err.AccessDenied("Invalid date (should be seconds since epoch): " + expires)
	case time.Now().Unix() >= end:
		return expired(time.Unix(max(end, 0), 0))
	}
	if err := r.adoptParameters(); err != nil { // its x-amz- parameters count as headers
		return err
	}
	defer r.dropEmptyCRC32()
	if r.gateway.Keyless() {
		return nil
	}
	return r.verifyV2(accessKey, strings.ReplaceAll(signature, " ", "+"), r.stringsToSignV2(expires)...) // not every client escapes a plus
}

// verifyV2 sets the identity if the signature is that of one of the texts.
func (r *Request) verifyV2(accessKey, signature string, texts ...string) error {
	signed, err := r.identify(accessKey, func(secret string) bool {
		return slices.ContainsFunc(texts, func(text string) bool {
			mac := hmac.New(sha1.New, []byte(secret))
			mac.Write([]byte(text))
			return hmac.Equal([]byte(signature), base64.StdEncoding.AppendEncode(nil, mac.Sum(nil)))
		})
	})
	if err != nil || signed {
		return err
	}
	return mismatch(accessKey, texts[0], signature)
}

// stringsToSignV2 returns the variants of the string to sign that clients compute for this request, the standard
// one first. Every variant includes the subresource.
func (r *Request) stringsToSignV2(date string) []string {
	head := r.HTTP.Method + "\n" + r.Header.Get("Content-Md5") + "\n" + r.Header.Get("Content-Type") + "\n" + date + "\n"
	var amz []field
	for name, values := range r.Header {
		if strings.HasPrefix(name, "X-Amz-") {
			amz = append(amz, field{strings.ToLower(name), strings.Join(values, ",")})
		}
	}
	slices.SortFunc(amz, func(a, b field) int { return strings.Compare(a.name, b.name) })
	var text strings.Builder
	text.WriteString(head)
	for _, h := range amz {
		text.WriteString(h.name + ":" + escapeLines.Replace(h.value) + "\n")
	}
	if r.HostStyle {
		text.WriteString("/" + r.Bucket)
	}
	path, _, _ := strings.Cut(r.HTTP.RequestURI, "?") // as it was sent
	if !strings.HasPrefix(path, "/") {
		path = r.HTTP.URL.EscapedPath()
	}
	text.WriteString(cmp.Or(path, "/"))
	var parameters []string
	for _, name := range slices.Sorted(maps.Keys(r.Query)) {
		switch value := r.Query.Get(name); {
		case (name == "" || name != r.Subresource) && !slices.Contains(SignedByV2, name): // not signed
		case value == "":
			parameters = append(parameters, name)
		default:
			parameters = append(parameters, name+"="+value)
		}
	}
	query := ""
	if len(parameters) > 0 {
		query = "?" + strings.Join(parameters, "&")
	}
	texts := []string{text.String() + query}
	if r.OnBucket && !strings.HasSuffix(path, "/") {
		texts = append(texts, text.String()+"/"+query)
	}
	if r.Subresource != "" { // botocore 1.29, as in Debian 12, takes this into the path
		texts = append(texts, text.String()+"?"+r.Subresource+query)
	} else if r.Query.Get("list-type") == "2" {
		texts = append(texts, text.String()+"?list-type=2"+query)
	}
	return texts
}

// escapeLines keeps a parameter with a line feed from standing in for two headers.
var escapeLines = strings.NewReplacer("\n", "%0A")
