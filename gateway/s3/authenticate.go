package s3

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"
)

const maxSkew = 15 * time.Minute // between the clock that signs and ours

// Values of x-amz-content-sha256 other than a hash.
const (
	unsignedPayload     = "UNSIGNED-PAYLOAD"
	unsignedChunks      = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
	signedChunks        = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
	signedChunksTrailer = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
)

// payload is what a signature says of the body.
type payload struct {
	hash   string       // x-amz-content-sha256; may be ""
	signer *chunkSigner // of a signature of version 4
}

func (p payload) chunked() bool { return strings.HasPrefix(p.hash, "STREAMING-") }

var errMissingDate = accessDenied("AWS authentication requires a valid Date or x-amz-date header.")

func (c *call) isPresigned() bool { return c.isPresignedV4() || c.isPresignedV2() }

// authenticate verifies the signature, whichever kind it is, and sets the identity. In a cluster
// without keys any signature passes, but a URL or a form still expires.
func (c *call) authenticate() (err error) {
	authorization := c.header.Get("Authorization")
	switch {
	case c.op.name == "PostObject":
		return c.authenticateForm()
	case authorization != "" && c.isPresigned():
		return invalidArgument("Only one auth mechanism allowed: a signature in the query string, or the Authorization header.", "Authorization", "")
	case c.isPresignedV4():
		err = c.verifyQueryV4()
	case c.isPresignedV2():
		err = c.verifyQueryV2()
	case authorization == "" || c.face.gate.Keyless():
	case strings.HasPrefix(authorization, "AWS "):
		err = c.verifyHeaderV2(authorization)
	default:
		err = c.verifyHeaderV4(authorization)
	}
	if err != nil {
		return err
	}
	if c.anonymous() && (c.op.flags&streams != 0 || c.op.on == onService) {
		return errAccessDenied // before it sends a body
	}
	c.payload.hash = c.header.Get("X-Amz-Content-Sha256")
	return cmp.Or(checkPayloadHash(c.payload.hash), c.checkChunked())
}

func checkPayloadHash(hash string) error {
	switch hash {
	case "", unsignedPayload, unsignedChunks, signedChunks, signedChunksTrailer:
		return nil
	case "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD", "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD-TRAILER":
		return notImplemented("Signature Version 4A")
	}
	if raw, err := hex.AppendDecode(make([]byte, 0, 32), []byte(hash)); err == nil && len(raw) == 32 {
		return nil
	}
	return invalidArgument("x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, STREAMING-AWS4-HMAC-SHA256-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER, "+
		"STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD, STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD-TRAILER or a valid sha256 value.", "x-amz-content-sha256", hash)
}

func (c *call) checkChunked() error {
	switch {
	case !c.payload.chunked():
	case c.op.flags&streams == 0:
		return invalidRequest("The value of x-amz-content-sha256 header is invalid.")
	case c.payload.hash != unsignedChunks && c.payload.signer == nil && !c.face.gate.Keyless():
		return invalidRequest("Signed chunks need Signature Version 4 in the Authorization header.")
	}
	return nil
}

// mismatch shows what was to be signed, which is how authors of clients find their mistake.
func mismatch(accessKey, toSign, given string) apiError {
	return problem(http.StatusForbidden, "SignatureDoesNotMatch", "The request signature we calculated does not match the signature you provided. Check your key and signing method.").
		with("AWSAccessKeyId", accessKey).with("StringToSign", toSign).with("SignatureProvided", given).with("StringToSignBytes", fmt.Sprintf("% x", toSign))
}

// requestTime returns when a request with an Authorization header was signed.
func (c *call) requestTime() (time.Time, error) {
	text := cmp.Or(c.header.Get("X-Amz-Date"), c.header.Get("Date"))
	at, err := time.Parse(stampLayout, text)
	if err != nil {
		at, err = parseDate(text)
	}
	if err != nil || at.Unix() < 0 {
		return at, errMissingDate
	}
	if now := time.Now(); now.Sub(at).Abs() > maxSkew {
		return at, problem(http.StatusForbidden, "RequestTimeTooSkewed", "The difference between the request time and the current time is too large.").
			with("RequestTime", text).with("ServerTime", now.UTC().Format(time.RFC3339)).with("MaxAllowedSkewMilliseconds", maxSkew.Milliseconds())
	}
	return at, nil
}

// parseDate reads the date of a header, in the forms that clients write.
func parseDate(text string) (at time.Time, err error) {
	for _, layout := range []string{http.TimeFormat, time.RFC1123Z, "Mon, 2 Jan 2006 15:04:05 MST", time.RFC3339, time.RFC850, time.ANSIC} {
		if at, err = time.Parse(layout, text); err == nil {
			break
		}
	}
	return at, err
}

func expired(at time.Time) apiError {
	return accessDenied("Request has expired.").with("Expires", at.UTC().Format(time.RFC3339)).with("ServerTime", time.Now().UTC().Format(time.RFC3339))
}

func isAmzName(name string) bool {
	return len(name) > len("x-amz-") && strings.EqualFold(name[:len("x-amz-")], "x-amz-")
}

// isToken tells whether text can be the name of a header.
func isToken(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) })
}

// emptyCRC32 is what recent JavaScript SDKs put into each presigned URL, whatever the body will be.
const emptyCRC32 = "AAAAAA=="

// adoptParameters has the x-amz- parameters of a presigned URL count as headers.
func (c *call) adoptParameters() error {
	c.header = c.header.Clone()
	for name, values := range c.query {
		if !isAmzName(name) {
			continue
		}
		if !isToken(name) {
			return invalidArgument("This parameter cannot be a header.", name, values[0])
		}
		if sent := c.header.Values(name); len(sent) > 0 && strings.Join(sent, ",") != values[0] {
			return invalidArgument("A header and a query parameter of the same name differ.", name, values[0])
		}
		c.header.Set(name, values[0])
	}
	return nil
}

// dropEmptyCRC32 follows the check of the signature, which covers that parameter too.
func (c *call) dropEmptyCRC32() {
	if c.header.Get("X-Amz-Checksum-Crc32") == emptyCRC32 && c.Request.Header.Get("X-Amz-Checksum-Crc32") == "" {
		c.header.Del("X-Amz-Checksum-Crc32")
		c.header.Del("X-Amz-Sdk-Checksum-Algorithm")
	}
}
