package gateways

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/dfs-go/dfs-go/test/testbed/port"
)

const unsigned = "UNSIGNED-PAYLOAD"

// S3 calls a gateway request by request, with nothing that an SDK would add, check or repeat.
type S3 struct {
	URL       string
	Name, Key string        // without a name nothing is signed
	Token     string        // of a temporary credential
	Skew      time.Duration // of the clock that signs

	http   *http.Client
	signer *v4.Signer
}

// NewS3 returns a caller. Its Close is to follow.
func NewS3(url, name, key string) *S3 {
	return &S3{
		URL: url, Name: name, Key: key,
		http:   &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 128, DisableCompression: true}},
		signer: v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }),
	}
}

// Caller returns an S3 on the network of a test, whose end closes it.
func Caller(t testing.TB, url, name, key string) *S3 {
	return NewS3(url, name, key).Over(&http.Client{Transport: port.Transport(t)})
}

// Over makes s send its requests with an HTTP client, such as one that trusts a certain CA.
func (s *S3) Over(client *http.Client) *S3 {
	s.http = client
	return s
}

// Close closes idle connections.
func (s *S3) Close() { s.http.CloseIdleConnections() }

// Escape writes a path as the signatures of S3 want it.
func Escape(path string) string { return httpbinding.EscapePath(path, false) }

func (s *S3) credentials() aws.Credentials {
	return aws.Credentials{AccessKeyID: s.Name, SecretAccessKey: s.Key, SessionToken: s.Token}
}

// Request returns one that is signed, but for its body. Target is an escaped path with its query,
// and headers are names and values in turn.
func (s *S3) Request(ctx context.Context, method, target string, body []byte, headers ...string) (*http.Request, error) {
	r, err := http.NewRequestWithContext(ctx, method, s.URL+target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if s.Name != "" {
		r.Header.Set("X-Amz-Content-Sha256", unsigned)
	}
	for i := 1; i < len(headers); i += 2 {
		r.Header.Set(headers[i-1], headers[i])
	}
	if s.Name != "" {
		err = s.signer.SignHTTP(ctx, s.credentials(), r, r.Header.Get("X-Amz-Content-Sha256"), "s3", "us-east-1", time.Now().Add(s.Skew))
	}
	return r, err
}

// Presign returns a target that needs no key for a minute from the given time on. The given target may have a query.
func (s *S3) Presign(ctx context.Context, method, target string, at time.Time) (string, error) {
	path, query, _ := strings.Cut(target, "?")
	r, err := http.NewRequestWithContext(ctx, method, s.URL+path+"?X-Amz-Expires=60&"+query, nil)
	if err != nil {
		return "", err
	}
	url, _, err := s.signer.PresignHTTP(ctx, s.credentials(), r, unsigned, "s3", "us-east-1", at)
	return strings.TrimPrefix(url, s.URL), err
}

// Answer is what came of a request. Status is 0 when Err says why there was no whole response.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
	Err    error
}

// Field returns the text of the first element with that name.
func (a Answer) Field(name string) string {
	_, rest, _ := bytes.Cut(a.Body, []byte("<"+name+">"))
	text, _, _ := bytes.Cut(rest, []byte("<"))
	return string(text)
}

// Result is like "200" or "404 NoSuchKey".
func (a Answer) Result() string {
	if a.Status < http.StatusBadRequest {
		return strconv.Itoa(a.Status)
	}
	return strings.TrimSpace(fmt.Sprint(a.Status, " ", a.Field("Code")))
}

// OK returns an error unless the status is 200.
func (a Answer) OK() error {
	if a.Status != http.StatusOK {
		return fmt.Errorf("the answer is %s", a)
	}
	return nil
}

func (a Answer) String() string { return fmt.Sprintf("%d %.400q %v", a.Status, a.Body, a.Err) }

// Do makes a Request and sends it.
func (s *S3) Do(ctx context.Context, method, target string, body []byte, headers ...string) Answer {
	r, err := s.Request(ctx, method, target, body, headers...)
	if err != nil {
		return Answer{Err: err}
	}
	return s.Fetch(r)
}

// Send writes the body of the response to w.
func (s *S3) Send(r *http.Request, w io.Writer) Answer {
	response, err := s.http.Do(r)
	if err != nil {
		return Answer{Err: err}
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{w}, response.Body, make([]byte, min(max(response.ContentLength, 1<<10), 1<<20)))
	if err = cmp.Or(err, response.Body.Close()); err != nil {
		return Answer{Err: err}
	}
	return Answer{Status: response.StatusCode, Header: response.Header}
}

// Completion returns the body that completes an upload with the parts 1, 2 and so on.
func Completion(etags ...string) []byte {
	text := "<CompleteMultipartUpload>"
	for i, etag := range etags {
		text += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etag)
	}
	return []byte(text + "</CompleteMultipartUpload>")
}

// Listing is a page of either version of ListObjects.
type Listing struct {
	Keys                              []string `xml:"Contents>Key"`
	Prefixes                          []string `xml:"CommonPrefixes>Prefix"`
	IsTruncated                       bool
	NextMarker, NextContinuationToken string
}

// Listing reads the body as one.
func (a Answer) Listing() (page Listing, _ error) {
	if a.Status != http.StatusOK {
		return page, fmt.Errorf("no listing: %s", a)
	}
	return page, xml.Unmarshal(a.Body, &page)
}
