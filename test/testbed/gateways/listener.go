package gateways

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
)

// Event is the record of an S3 event, as webhooks and listeners get it.
type Event struct {
	EventName         string
	EventTime         string
	UserIdentity      struct{ PrincipalID string }
	RequestParameters struct{ SourceIPAddress string }
	S3                struct {
		Bucket struct{ Name string }
		Object struct {
			Key, ETag, VersionID, ContentType string
			Size                              int64
			UserMetadata                      map[string]string
		}
	}
}

// String returns the name of the event, its bucket and key, and the size.
func (e Event) String() string {
	return fmt.Sprint(e.EventName, " ", e.S3.Bucket.Name, "/", e.S3.Object.Key, " ", e.S3.Object.Size)
}

// Listener collects the events of one response. It does not connect again.
type Listener struct {
	mu     sync.Mutex
	events []Event
	ended  error
}

// Listen asks for events as MinIO's clients do, until the test ends. The target has the query.
func (s *S3) Listen(t testing.TB, target string) *Listener {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var reading sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		reading.Wait()
	})
	request, err := s.Request(ctx, http.MethodGet, target, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := s.http.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	if response.StatusCode != http.StatusOK {
		rejection, _ := io.ReadAll(response.Body) // the test fails anyway
		_ = response.Body.Close()
		t.Fatalf("%s may not listen to %s: %d %s", s.Name, target, response.StatusCode, rejection)
	}
	l := new(Listener)
	reading.Go(func() {
		defer response.Body.Close()
		for decoder := json.NewDecoder(response.Body); l.Err() == nil; {
			var line struct{ Records []Event }
			err := decoder.Decode(&line)
			l.mu.Lock()
			l.events = append(l.events, line.Records...)
			l.ended = err
			l.mu.Unlock()
		}
	})
	return l
}

// Events returns all that have come so far.
func (l *Listener) Events() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events)
}

// Err returns why the response has ended: io.EOF for a proper end, and nil while it lasts.
func (l *Listener) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended
}
