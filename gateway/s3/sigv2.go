package s3

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Signature Version 2, as "Signing and authenticating REST requests" of Amazon's S3 guide describes
// it. boto3 still presigns with it unless it is told otherwise.

// signedByV2 are the parameters that are signed besides the subresources.
var signedByV2 = []string{
	"partNumber", "versionId", "select-type",
	"response-cache-control", "response-content-disposition", "response-content-encoding", "response-content-language", "response-content-type", "response-expires",
}

func (c *call) verifyHeaderV2(authorization string) error {
	at := strings.LastIndexByte(authorization, ':')
	if at < 0 {
		return invalidRequest("The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.")
	}
	if _, err := c.requestTime(); err != nil {
		return err
	}
	date := c.header.Get("Date")
	if c.header.Get("X-Amz-Date") != "" {
		date = ""
	}
	return c.verifyV2(authorization[len("AWS "):at], authorization[at+1:], c.stringsToSignV2(date)...)
}

func (c *call) isPresignedV2() bool { return c.query.Has("AWSAccessKeyId") || c.query.Has("Signature") }

func (c *call) verifyQueryV2() error {
	accessKey, signature, expires := c.query.Get("AWSAccessKeyId"), c.query.Get("Signature"), c.query.Get("Expires")
	if accessKey == "" || signature == "" || expires == "" {
		return accessDenied("Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters")
	}
	switch end, err := strconv.ParseInt(expires, 10, 64); {
	case err != nil:
		return accessDenied("Invalid date (should be seconds since epoch): " + expires)
	case time.Now().Unix() >= end:
		return expired(time.Unix(max(end, 0), 0))
	}
	if err := c.adoptParameters(); err != nil {
		return err
	}
	defer c.dropEmptyCRC32()
	if c.face.gate.Keyless() {
		return nil
	}
	return c.verifyV2(accessKey, strings.ReplaceAll(signature, " ", "+"), c.stringsToSignV2(expires)...) // not every client escapes a plus
}

// verifyV2 sets the identity if the signature is that of one of the texts.
func (c *call) verifyV2(accessKey, signature string, texts ...string) error {
	signed, err := c.identify(accessKey, func(secret string) bool {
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

// stringsToSignV2 returns the texts that clients sign for the request. Each names its subresource.
func (c *call) stringsToSignV2(date string) []string {
	head := c.Request.Method + "\n" + c.header.Get("Content-Md5") + "\n" + c.header.Get("Content-Type") + "\n" + date + "\n"
	var amz []field
	for name, values := range c.header {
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
	if c.hostStyle {
		text.WriteString("/" + c.bucket)
	}
	path, _, _ := strings.Cut(c.Request.RequestURI, "?") // as it was sent
	if !strings.HasPrefix(path, "/") {
		path = c.Request.URL.EscapedPath()
	}
	text.WriteString(cmp.Or(path, "/"))
	var parameters []string
	for _, name := range slices.Sorted(maps.Keys(c.query)) {
		switch value := c.query.Get(name); {
		case !subresources[name] && !slices.Contains(signedByV2, name):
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
	if c.resource() == onBucket && !strings.HasSuffix(path, "/") {
		texts = append(texts, text.String()+"/"+query)
	}
	if c.op.sub != "" { // botocore 1.29, as in Debian 12, takes this into the path
		texts = append(texts, text.String()+"?"+c.op.sub+query)
	} else if c.query.Get("list-type") == "2" {
		texts = append(texts, text.String()+"?list-type=2"+query)
	}
	return texts
}

// escapeLines keeps a parameter with a line feed from standing in for two headers.
var escapeLines = strings.NewReplacer("\n", "%0A")
