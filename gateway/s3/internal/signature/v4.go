package signature

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
)

// Signature Version 4, as "Authenticating Requests" of Amazon's S3 reference describes it.

const (
	scheme      = "AWS4-HMAC-SHA256"
	stampLayout = "20060102T150405Z"
	dayLayout   = "20060102"
	emptyHash   = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855" // the SHA-256 of no bytes
	maxRegion   = 255                                                                // bytes
	maxExpires  = 7 * 24 * 60 * 60                                                   // seconds
)

// signatureV4 is a signature of Version 4, as parsed from a header, a URL or a form.
type signatureV4 struct {
	accessKey, day, region string
	scope                  string // DAY/REGION/SERVICE/aws4_request
	stamp                  string // the time of signing, in stampLayout
	headers                string // names, with semicolons between
	value                  string // the signature itself, in hex
}

// parseCredential reads ACCESSKEY/DAY/REGION/SERVICE/aws4_request into s, from the end, because an access key may
// contain slashes. It returns what is wrong with the text, or "".
func (s *signatureV4) parseCredential(text, service string) (mistake string) {
	var parts [4]string
	s.accessKey = text
	for i := len(parts) - 1; i >= 0; i-- {
		rest, part, found := strings.CutLast(s.accessKey, "/")
		if !found || rest == "" {
			return malformedCredential
		}
		s.accessKey, parts[i] = rest, part
	}
	day, region, signedService, terminal := parts[0], parts[1], parts[2], parts[3]
	s.day, s.region = day, region
	s.scope = text[len(s.accessKey)+1:]
	_, badDay := time.Parse(dayLayout, s.day)
	switch {
	case badDay != nil && strings.Contains(s.accessKey, "/"): // probably too many parts, and not a wrong day
		return malformedCredential
	case signedService != service:
		return fmt.Sprintf(`incorrect service %q. This endpoint belongs to %q.`, signedService, service)
	case terminal != "aws4_request":
		return fmt.Sprintf(`incorrect terminal %q. This endpoint uses "aws4_request".`, terminal)
	case badDay != nil:
		return fmt.Sprintf(`incorrect date format %q. This date in the credential must be in the format "yyyyMMdd".`, s.day)
	}
	return ""
}

const malformedCredential = `the Credential is mal-formed; expecting "<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request".`

// regionMistake returns what is wrong with the region of a signature, or "".
func (r *Request) regionMistake(region string) string {
	unchecked := r.region == "" || r.gateway.Keyless() || r.isSTS()
	if len(region) > maxRegion {
		return fmt.Sprintf("a region has at most %d characters", maxRegion)
	}
	defaultAllowed := region == DefaultRegion && r.AnyRegion
	if unchecked || region == r.region || defaultAllowed {
		return ""
	}
	return fmt.Sprintf("the region %q is wrong; expecting %q", region, r.region)
}

func malformedHeader(mistake string) s3err.Error {
	return s3err.New(http.StatusBadRequest, "AuthorizationHeaderMalformed", "The authorization header is malformed; "+mistake)
}

func parseAuthorization(text, service string) (s signatureV4, _ error) {
	algorithm, rest, ok := strings.Cut(text, " ")
	switch {
	case !ok:
		return s, s3err.InvalidArgument("Authorization header is invalid -- one and only one ' ' (space) required.", "Authorization", text)
	case algorithm != scheme:
		return s, s3err.InvalidArgument("Unsupported Authorization Type", "Authorization", algorithm)
	case strings.Count(rest, ",") != 2:
		return s, malformedHeader("the authorization header requires three components: Credential, SignedHeaders, and Signature.")
	}
	var credential string
	for component := range strings.SplitSeq(rest, ",") {
		switch name, value, ok := strings.Cut(strings.TrimSpace(component), "="); {
		case !ok:
			return s, malformedHeader(fmt.Sprintf("the authorization component %q is malformed.", name))
		case name == "Credential":
			credential = value
		case name == "SignedHeaders":
			s.headers = value
		case name == "Signature":
			s.value = value
		}
	}
	switch {
	case credential == "":
		return s, malformedHeader("missing Credential.")
	case s.headers == "":
		return s, malformedHeader("missing SignedHeaders.")
	case s.value == "":
		return s, malformedHeader("missing Signature.")
	}
	if mistake := s.parseCredential(credential, service); mistake != "" {
		return s, malformedHeader(mistake)
	}
	return s, nil
}

// verifyHeaderV4 verifies an Authorization header. For a body with signed chunks, it also sets r.Payload.signer.
func (r *Request) verifyHeaderV4(authorization string) error {
	s, err := parseAuthorization(authorization, r.service())
	if err != nil {
		return err
	}
	at, err := r.requestTime()
	if err != nil {
		return err
	}
	if mistake := r.regionMistake(s.region); mistake != "" {
		return malformedHeader(mistake).With("Region", r.region).WithHeader("X-Amz-Bucket-Region", r.region)
	}
	s.stamp = at.UTC().Format(stampLayout)
	if s.stamp[:len(dayLayout)] != s.day {
		return malformedHeader("Invalid credential date. Date is not the same as X-Amz-Date.")
	}
	hash := cmp.Or(r.stsBodyHash, r.Header.Get("X-Amz-Content-Sha256"))
	if hash == "" {
		if r.HTTP.ContentLength != 0 {
			return s3err.InvalidRequest("Missing required header for this request: x-amz-content-sha256")
		}
		hash = emptyHash // as curl signs it
	}
	if err := checkPayloadHash(hash); err != nil {
		return err
	}
	key, err := r.verifyV4(&s, hash)
	if err == nil && strings.HasPrefix(hash, signedChunks) { // with or without a trailer
		r.Payload.signer = &chunkSigner{key: key, context: s.stamp + "\n" + s.scope + "\n", previous: s.value}
	}
	return err
}

func isPresignedV4(query url.Values) bool {
	return query.Has("X-Amz-Algorithm") || query.Has("X-Amz-Credential") || query.Has("X-Amz-Signature")
}

func badQuery(message string) s3err.Error {
	return s3err.New(http.StatusBadRequest, "AuthorizationQueryParametersError", message)
}

// verifyQueryV4 verifies a presigned URL.
func (r *Request) verifyQueryV4() error {
	get := r.Query.Get
	s := signatureV4{stamp: get("X-Amz-Date"), headers: get("X-Amz-SignedHeaders"), value: get("X-Amz-Signature")}
	switch algorithm := get("X-Amz-Algorithm"); {
	case algorithm == "AWS4-ECDSA-P256-SHA256": // Version 4A: the next message names it, but it is not implemented
		return badQuery(`X-Amz-Algorithm only supports "AWS4-HMAC-SHA256"`)
	case algorithm != scheme && algorithm != "":
		return badQuery(`X-Amz-Algorithm only supports "AWS4-HMAC-SHA256 and AWS4-ECDSA-P256-SHA256"`)
	case slices.Contains([]string{algorithm, get("X-Amz-Credential"), get("X-Amz-Expires"), s.stamp, s.headers, s.value}, ""):
		return badQuery("Query-string authentication version 4 requires the X-Amz-Algorithm, X-Amz-Credential, X-Amz-Signature, X-Amz-Date, X-Amz-SignedHeaders, and X-Amz-Expires parameters.")
	}
	mistake := s.parseCredential(get("X-Amz-Credential"), r.service())
	if mistake == "" {
		mistake = r.regionMistake(s.region)
	}
	if mistake != "" {
		return badQuery("Error parsing the X-Amz-Credential parameter; " + mistake)
	}
	// From adoptParameters on, the URL's x-amz- parameters count as headers.
	if err := cmp.Or(s.checkLifetime(get("X-Amz-Expires")), r.adoptParameters()); err != nil {
		return err
	}
	defer r.dropEmptyCRC32()
	if r.gateway.Keyless() {
		return nil
	}
	// Some presigners sign the hash of the payload if they are given one. Others always sign UNSIGNED-PAYLOAD.
	hashes := []string{unsignedPayload}
	if hash := r.Header.Get("X-Amz-Content-Sha256"); hash != "" && hash != unsignedPayload {
		hashes = append(hashes, hash)
	}
	if r.isSTS() {
		hashes = []string{r.stsBodyHash}
	}
	_, err := r.verifyV4(&s, hashes...)
	return err
}

// checkLifetime refuses a presigned URL outside its time of validity. expires is the value of X-Amz-Expires.
func (s *signatureV4) checkLifetime(expires string) error {
	at, badDate := time.Parse(stampLayout, s.stamp)
	seconds, badNumber := strconv.ParseInt(expires, 10, 64)
	end := at.Add(time.Duration(seconds) * time.Second)
	switch {
	case badDate != nil:
		return badQuery(`X-Amz-Date must be in the ISO8601 Long Format "yyyyMMdd'T'HHmmss'Z'"`)
	case s.stamp[:len(dayLayout)] != s.day:
		return badQuery(fmt.Sprintf("Invalid credential date %q. This date is not the same as X-Amz-Date: %q.", s.day, s.stamp[:len(dayLayout)]))
	case badNumber != nil:
		return badQuery("X-Amz-Expires should be a number")
	case seconds < 0:
		return badQuery("X-Amz-Expires must be non-negative")
	case seconds > maxExpires:
		return badQuery("X-Amz-Expires must be less than a week (in seconds); that is, the given X-Amz-Expires must be less than 604800 seconds")
	case time.Until(at) > maxSkew:
		return s3err.AccessDenied("Request is not valid yet.")
	case time.Now().After(end):
		return expired(end).With("X-Amz-Expires", seconds)
	}
	return nil
}

// verifyV4 checks the signature, which may cover any one of the given hashes of the payload. If it is right, verifyV4
// sets r.AccessKey and r.Signer, and returns the signing key.
func (r *Request) verifyV4(s *signatureV4, hashes ...string) (key []byte, _ error) {
	variants := r.signedVariants(hashes)
	headersErr := checkAllSigned(r.HTTP.Header, s.headers) // returned after identify, whose errors come first
	texts := make([]string, 0, 4)                          // the string to sign of each variant, made on first use
	signed, err := r.identify(s.accessKey, func(secret string) bool {
		key = r.signingKey(secret, s.scope)
		if headersErr != nil {
			return false
		}
		for i, variant := range variants {
			if i == len(texts) {
				canonical := r.appendCanonicalRequest(make([]byte, 0, 1<<10), variant, s.headers)
				texts = append(texts, s.stringToSign(canonical))
			}
			if signs(key, texts[i], s.value) {
				return true
			}
		}
		return false
	})
	if err := cmp.Or(err, headersErr); err != nil {
		return key, err
	}
	if signed {
		return key, nil
	}
	canonical := r.appendCanonicalRequest(nil, variants[0], s.headers)
	return nil, mismatch(s.accessKey, s.stringToSign(canonical), s.value).
		With("CanonicalRequest", string(canonical)).With("CanonicalRequestBytes", fmt.Sprintf("% x", canonical))
}

// signedVariant is one way in which a client may have written a request when it signed it. All mean the same.
type signedVariant struct{ host, path, hash string }

// signedVariants returns all variants of the request, the standard one first.
func (r *Request) signedVariants(hashes []string) []signedVariant {
	// Some clients sign the path as they have escaped it.
	paths := slices.Compact([]string{EscapePath(cmp.Or(r.HTTP.URL.Path, "/")), r.HTTP.URL.EscapedPath()})
	// Many proxies leave the port out of X-Forwarded-Host, and pass the client's Host on.
	hosts := []string{r.HTTP.Host}
	if strings.HasPrefix(r.ReceivedHost, r.HTTP.Host+":") {
		hosts = append(hosts, r.ReceivedHost)
	}
	variants := make([]signedVariant, 0, 2)
	for _, host := range hosts {
		for _, path := range paths {
			for _, hash := range hashes {
				variants = append(variants, signedVariant{host, path, hash})
			}
		}
	}
	return variants
}

// needsNoSignature tells whether an x-amz- header is checked in another way, or means nothing here. A
// CDN and the SDK for browsers add such headers after the request is signed.
func needsNoSignature(name string) bool {
	return name == "X-Amz-Content-Sha256" || name == "X-Amz-User-Agent" || strings.HasPrefix(name, "X-Amz-Cf-")
}

// checkAllSigned requires Host and the x-amz- headers to be signed. Otherwise whoever holds a signed request or URL
// could change its meaning by adding headers.
func checkAllSigned(header http.Header, signed string) error {
	names := slices.AppendSeq(make([]string, 0, 16), strings.SplitSeq(strings.ToLower(signed), ";"))
	listed := len(names)
	slices.Sort(names)
	if len(slices.Compact(names)) < listed { // repeating a long header in the canonical request would use up memory
		return malformedHeader("SignedHeaders names a header twice.")
	}
	isSigned := func(name string) bool {
		return slices.ContainsFunc(names, func(other string) bool { return len(other) == len(name) && strings.EqualFold(other, name) })
	}
	var unsigned []string
	if !isSigned("host") {
		unsigned = append(unsigned, "host")
	}
	for name := range header {
		if strings.HasPrefix(name, "X-Amz-") && !needsNoSignature(name) && !isSigned(name) {
			unsigned = append(unsigned, strings.ToLower(name))
		}
	}
	if len(unsigned) > 0 {
		slices.Sort(unsigned)
		return s3err.AccessDenied("There were headers present in the request which were not signed").With("HeadersNotSigned", strings.Join(unsigned, ", "))
	}
	return nil
}

// appendCanonicalRequest appends the canonical request to b. signed is the list SignedHeaders.
func (r *Request) appendCanonicalRequest(b []byte, variant signedVariant, signed string) []byte {
	b = appendLine(b, r.HTTP.Method)
	b = appendLine(b, variant.path)
	parameters := make([]field, 0, 8)
	for name, values := range r.Query {
		for _, value := range values {
			if name != "X-Amz-Signature" {
				parameters = append(parameters, field{Escape(name), Escape(value)})
			}
		}
	}
	slices.SortStableFunc(parameters, func(a, b field) int { return strings.Compare(a.name, b.name) })
	for i, p := range parameters {
		if i > 0 {
			b = append(b, '&')
		}
		b = append(append(b, p.name...), '=')
		b = append(b, p.value...)
	}
	b = append(b, '\n')
	for name := range strings.SplitSeq(signed, ";") {
		b = append(append(b, name...), ':')
		for i, value := range signedValues(r.HTTP, variant.host, name) {
			if i > 0 {
				b = append(b, ',')
			}
			for strings.Contains(value, "  ") {
				value = strings.ReplaceAll(value, "  ", " ")
			}
			b = append(b, value...)
		}
		b = append(b, '\n')
	}
	b = append(b, '\n')
	b = appendLine(b, signed)
	return append(b, variant.hash...)
}

func appendLine(b []byte, line string) []byte { return append(append(b, line...), '\n') }

// signedValues returns the values that the client has signed for a header, whose name is in lower case. net/http or a
// proxy may have removed the headers that say how the body travels. Each of those can have had only one value, which
// is restored here.
func signedValues(r *http.Request, host, name string) []string {
	switch {
	case name == "host":
		return []string{host}
	case name == "transfer-encoding":
		return []string{"chunked"}
	case name == "expect" && r.Header["Expect"] == nil:
		return []string{"100-continue"}
	case name == "content-length" && r.Header["Content-Length"] == nil && r.ContentLength == 0:
		return []string{"0"}
	}
	// Capitalize the name as the keys of r.Header are. http.Header.Values would allocate for that.
	key := append(make([]byte, 0, 64), name...)
	for i, b := range key {
		startsWord := i == 0 || key[i-1] == '-'
		if startsWord && 'a' <= b && b <= 'z' {
			key[i] -= 'a' - 'A'
		}
	}
	return r.Header[string(key)]
}

func (s *signatureV4) stringToSign(canonical []byte) string {
	hash := sha256.Sum256(canonical)
	return scheme + "\n" + s.stamp + "\n" + s.scope + "\n" + hex.EncodeToString(hash[:])
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// signs tells whether a signature, in hex, is that of the text.
func signs(key []byte, text, signature string) bool {
	return hmac.Equal([]byte(signature), hex.AppendEncode(make([]byte, 0, 64), sign(key, text)))
}

// signingKey derives the key for a secret and a scope. The key is the same for a whole day, so it is cached.
func (v *Verifier) signingKey(secret, scope string) []byte {
	key, known := v.signingKeys.Get([2]string{secret, scope})
	if !known {
		key = []byte("AWS4" + secret)
		for part := range strings.SplitSeq(scope, "/") {
			key = sign(key, part)
		}
		v.signingKeys.Add([2]string{secret, strings.Clone(scope)}, key)
	}
	return key
}

// chunkSigner verifies the chunks of a body. Each signature covers the one before.
type chunkSigner struct {
	key      []byte
	context  string // the time and the scope
	previous string // the last signature that was verified; at first, that of the request
}

func (s *chunkSigner) verifyChunk(hash []byte, signature string) error {
	return s.verify(scheme+"-PAYLOAD\n"+s.context+s.previous+"\n"+emptyHash+"\n"+hex.EncodeToString(hash), signature)
}

func (s *chunkSigner) verifyTrailer(trailer, signature string) error {
	return s.verify(fmt.Sprintf("%s-TRAILER\n%s%s\n%x", scheme, s.context, s.previous, sha256.Sum256([]byte(trailer))), signature)
}

func (s *chunkSigner) verify(toSign, signature string) error {
	if !signs(s.key, toSign, signature) {
		return mismatch("", toSign, signature)
	}
	s.previous = signature
	return nil
}

// EscapePath is Escape that keeps slashes.
func EscapePath(path string) string { return strings.ReplaceAll(Escape(path), "%2F", "/") }

// Escape percent-encodes all but the unreserved characters of RFC 3986.
func Escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
