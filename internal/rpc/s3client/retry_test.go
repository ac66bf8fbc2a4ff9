package s3client

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

import smithyhttp "github.com/aws/smithy-go/transport/http"

func TestRetriesEndUnlessThereIsProgress(t *testing.T) {
	rejection := func(status int, after string) error {
		response := &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {after}}}
		return &smithyhttp.ResponseError{Response: &smithyhttp.Response{Response: response}, Err: errors.New("refused")}
	}
	r := newRetryer(0)
	attempts := func(status int) int {
		for n := 1; ; n++ {
			if _, err := r.RetryDelay(n, rejection(status, "")); err != nil || !r.IsErrorRetryable(rejection(status, "")) {
				return n
			}
		}
	}
	got := []int{attempts(403), attempts(500), attempts(429)}
	done, err := r.GetAttemptToken(t.Context())
	if err != nil || done(nil) != nil {
		t.Fatal(err)
	}
	got = append(got, attempts(500), attempts(429))
	if want := []int{1, failureAttempts, busyAttempts, failureAttempts, maxBusyAttempts}; !slices.Equal(got, want) {
		t.Errorf("%v attempts, not %v", got, want)
	}
	for after, want := range map[string]time.Duration{"7": 7 * time.Second, "999999": maxRetryAfter, "Fri, 01 Jan 2100 00:00:00 GMT": maxRetryAfter} {
		if delay, _ := r.RetryDelay(1, rejection(429, after)); delay != want {
			t.Errorf("Retry-After: %s gives %s", after, delay)
		}
	}
}

func TestADownloadResumesOnlyTheSameBytes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, c := range []struct{ etag, span, rest, want string }{
			{"1", "bytes 2-3/4", "cd", "abcd <nil>"},
			{"2", "bytes 2-3/4", "CD", "ab the object was replaced"},
			{"1", "", "abcd", "ab the store sent the range"},
			{"1", "bytes 2-3/4", "", "ab the response keeps breaking off"},
		} {
			store := memnet.For(t).Host("store").Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Range") == "" {
					maps.Copy(w.Header(), http.Header{"Etag": {"1"}, "Content-Length": {"4"}})
					fmt.Fprint(w, "ab")
					return
				}
				maps.Copy(w.Header(), http.Header{"Etag": {c.etag}, "Content-Range": {c.span}})
				fmt.Fprint(w, c.rest)
			}))
			sdk := s3.New(s3.Options{BaseEndpoint: &store.URL, UsePathStyle: true, Region: "here", Retryer: newRetryer(time.Second), HTTPClient: store.Client()})
			response, err := Get(t.Context(), sdk, &s3.GetObjectInput{Bucket: new("bucket"), Key: new("key")})
			if err != nil {
				t.Fatal(err)
			}
			data, err := io.ReadAll(response.Body)
			if got := fmt.Sprintf("%s %v", data, errors.Join(err, response.Body.Close())); !strings.HasPrefix(got, c.want) {
				t.Errorf("%+v: %s", c, got)
			}
		}
	})
}
