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
	signature = strings.ReplaceAll(signature, " ", "+") // a plus that the client did not escape was decoded as a space
	return r.verifyV2(accessKey, signature, r.stringsToSignV2(expires)...)
}

// verifyV2 checks that the signature is that of one of the texts, and then sets r.AccessKey and r.Signer.
func (r *Request) verifyV2(accessKey, signature string, texts ...string) error {
	signed, err := r.identify(accessKey, func(secret string) bool {
		return slices.ContainsFunc(texts, func(text string) bool {
			mac := hmac.New(sha1.New, []byte(secret))
			mac.Write([]byte(text))
			return hmac.Equal([]byte(signature), base64.StdEncoding.AppendEncode(nil, mac.Sum(nil)))
		})
	})
	if err == nil && !signed {
		return mismatch(accessKey, texts[0], signature)
	}
	return err
}

// stringsToSignV2 returns the variants of the string to sign that clients compute for this request, the standard
// one first. Every variant includes the subresource.
func (r *Request) stringsToSignV2(date string) []string {
	path, _, _ := strings.Cut(r.HTTP.RequestURI, "?") // as it was sent
	if !strings.HasPrefix(path, "/") {                // the request line has a whole URL
		path = r.HTTP.URL.EscapedPath()
	}
	resource := cmp.Or(path, "/")
	if r.HostStyle {
		resource = "/" + r.Bucket + resource
	}
	beforeQuery := r.signedHeadersV2(date) + resource
	query := r.signedQueryV2()

	texts := []string{beforeQuery + query}
	if r.OnBucket && !strings.HasSuffix(path, "/") { // some clients sign the path of a bucket with a final slash
		texts = append(texts, beforeQuery+"/"+query)
	}
	// botocore 1.29, as in Debian 12, signs the parameter that selects the operation as a part of the path.
	if r.Subresource != "" {
		texts = append(texts, beforeQuery+"?"+r.Subresource+query)
	} else if r.Query.Get("list-type") == "2" {
		texts = append(texts, beforeQuery+"?list-type=2"+query)
	}
	return texts
}

// signedHeadersV2 returns the lines of the string to sign that have the method and the headers.
func (r *Request) signedHeadersV2(date string) string {
	var amz []field
	for name, values := range r.Header {
		if strings.HasPrefix(name, "X-Amz-") {
			amz = append(amz, field{strings.ToLower(name), strings.Join(values, ",")})
		}
	}
	slices.SortFunc(amz, func(a, b field) int { return strings.Compare(a.name, b.name) })
	var text strings.Builder
	text.WriteString(r.HTTP.Method + "\n" + r.Header.Get("Content-Md5") + "\n" +
		r.Header.Get("Content-Type") + "\n" + date + "\n")
	for _, h := range amz {
		text.WriteString(h.name + ":" + escapeLines.Replace(h.value) + "\n")
	}
	return text.String()
}

// signedQueryV2 returns the signed part of the query with its "?", or "" if no parameter is signed.
func (r *Request) signedQueryV2() string {
	var parameters []string
	for _, name := range slices.Sorted(maps.Keys(r.Query)) {
		isSubresource := r.Subresource != "" && name == r.Subresource
		if !isSubresource && !slices.Contains(SignedByV2, name) {
			continue
		}
		if value := r.Query.Get(name); value == "" {
			parameters = append(parameters, name)
		} else {
			parameters = append(parameters, name+"="+value)
		}
	}
	if len(parameters) == 0 {
		return ""
	}
	return "?" + strings.Join(parameters, "&")
}

// escapeLines escapes line feeds, which a header that came from a query parameter can contain. Such a value would
// otherwise give the same string to sign as two headers.
var escapeLines = strings.NewReplacer("\n", "%0A")
