package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// link is a store behind a network that moves so many bytes each minute, in both directions.
type link struct{ perMinute, size int }

type slowReader struct {
	ctx       context.Context
	r         io.Reader
	perMinute int
}

func (s slowReader) Read(p []byte) (int, error) {
	p = p[:min(len(p), s.perMinute)]
	select {
	case <-s.ctx.Done():
		return 0, s.ctx.Err()
	case <-time.After(time.Minute * time.Duration(len(p)) / time.Duration(s.perMinute)):
		return s.r.Read(p)
	}
}

func (l link) Do(request *http.Request) (*http.Response, error) {
	if request.Body != nil {
		if _, err := io.Copy(io.Discard, slowReader{request.Context(), request.Body, l.perMinute}); err != nil {
			return nil, err
		}
		return &http.Response{Body: http.NoBody}, nil
	}
	return &http.Response{Body: io.NopCloser(slowReader{request.Context(), bytes.NewReader(make([]byte, l.size)), l.perMinute})}, nil
}

func TestATransferEndsOnlyForLackOfProgress(t *testing.T) {
	const size = partBytes
	for _, test := range []struct {
		perMinute int
		want      error
	}{{paceBytes, nil}, {100, errStalled}} { // the first takes two hours
		for method, body := range map[string]io.Reader{http.MethodPut: bytes.NewReader(make([]byte, size)), http.MethodGet: nil} {
			synctest.Test(t, func(t *testing.T) {
				request, err := http.NewRequestWithContext(t.Context(), method, "http://store.test/backup", body)
				if err != nil {
					t.Fatal(err)
				}
				response, err := pacedClient{link{test.perMinute, size}}.Do(request)
				if err == nil {
					defer response.Body.Close()
					_, err = io.Copy(io.Discard, response.Body)
				}
				if !errors.Is(err, test.want) {
					t.Errorf("%s at %d bytes a minute: %v", method, test.perMinute, err)
				}
			})
		}
	}
}
