package gateways

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// STSRequest returns one for an action of STS. Parameters are names and values in turn.
func (s *S3) STSRequest(ctx context.Context, action string, parameters ...string) (*http.Request, error) {
	form := url.Values{"Action": {action}, "Version": {"2011-06-15"}}
	for i := 1; i < len(parameters); i += 2 {
		form.Add(parameters[i-1], parameters[i])
	}
	body := form.Encode()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL+"/", strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if s.Name != "" {
		hash := sha256.Sum256([]byte(body))
		err = s.signer.SignHTTP(ctx, s.credentials(), r, hex.EncodeToString(hash[:]), "sts", "us-east-1", time.Now().Add(s.Skew))
	}
	return r, err
}

// STS makes an STSRequest and sends it.
func (s *S3) STS(ctx context.Context, action string, parameters ...string) Answer {
	r, err := s.STSRequest(ctx, action, parameters...)
	if err != nil {
		return Answer{Err: err}
	}
	return s.Fetch(r)
}

// Fetch sends a request, and keeps the body of the response.
func (s *S3) Fetch(r *http.Request) Answer {
	var got bytes.Buffer
	a := s.Send(r, &got)
	a.Body = got.Bytes()
	return a
}

// Using returns a caller with the credential that STS has issued. It shares the connections of s.
func (s *S3) Using(issued Answer) *S3 {
	other := *s
	other.Name, other.Key, other.Token = issued.Field("AccessKeyId"), issued.Field("SecretAccessKey"), issued.Field("SessionToken")
	return &other
}
