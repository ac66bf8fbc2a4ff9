package opstest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestImportFromAFailingSource(t *testing.T) {
	for name, test := range map[string]func(*sites){
		"each request":  (*sites).failEachRequest,
		"deleted":       (*sites).deleteDuringImport,
		"suspended":     (*sites).interruptSuspendedImport,
		"signal":        (*sites).signalDuringImport,
		"prefix":        (*sites).importPrefixIntoSuspended,
		"foreign rules": (*sites).importForeignRules,
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				s := newSites(t)
				s.farKey("mover", "own:/s3")
				test(s)
			})
		})
	}
}

// failEachRequest fails one request, or all from one on as a proxy does that has lost its backend.
func (s *sites) failEachRequest() {
	source := s.farKey("writer", "own:/s3")
	ctx, bucket := s.Context(), s.farLockedBucket("/s3/locked")
	upload := "uploadId=" + source.Do(ctx, "POST", "/locked/k?uploads", nil, "X-Amz-Tagging", "a=b").Field("UploadId")
	part := source.Do(ctx, "PUT", "/locked/k?partNumber=1&"+upload, []byte("data"))
	source.Do(ctx, "POST", "/locked/k?"+upload, gateways.Completion(part.Header.Get("ETag")))
	_, err := bucket.Update(ctx, "k", client.ObjectChange{Hold: new(true)})
	s.must(err)

	var requests, first, last, status atomic.Int64
	s.interceptSource(func(*http.Request) int {
		if n := requests.Add(1); first.Load() <= n && n <= last.Load() {
			return int(status.Load())
		}
		return 0
	})
	for code, more := range map[int64]int64{http.StatusGone: 0, http.StatusNotFound: 1000} {
		status.Store(code)
		for n, reached := int64(1), true; reached; n++ {
			dir := fmt.Sprintf("/copy-%d-%d", code, n)
			args := []string{"import", "s3://locked", dir}
			requests.Store(0)
			first.Store(n)
			last.Store(n + more)
			exit := cli.ClientMain(port.Context(s.T), args, new(bytes.Buffer), io.Discard, io.Discard)
			reached = requests.Load() >= n
			last.Store(0)
			if exit != 0 {
				s.dfs(0, "", args...)
			}
			o, err := s.near.Bucket(dir).Stat(ctx, "k", "")
			tags, _ := o.Attributes.Get(dfs.AttrTags)
			if err != nil || o.Size != 4 || !o.Lock.Hold || tags != "a=b" {
				s.Errorf("status %d for request %d gave exit code %d, and the copy has the lock %+v and the tags %q: %v", code, n, exit, o.Lock, tags, err)
			}
		}
	}
}

func (s *sites) deleteDuringImport() {
	for _, name := range []string{"gone", "gone-not", "hidden"} {
		inproc.Put(s.T, s.far.Operator, "/s3/busy/"+name, []byte("data"))
	}
	var hiding atomic.Bool
	hiding.Store(true)
	s.interceptSource(func(r *http.Request) int {
		if r.URL.Path == "/busy/hidden" && hiding.Load() {
			return http.StatusNotFound
		}
		if r.URL.Path == "/busy/gone" && !hiding.Load() {
			if err := s.far.Operator.Remove(s.Context(), "/s3/busy/gone"); err != nil {
				s.Error(err)
			}
		}
		return 0
	})
	if result := s.importing(1, "s3://busy/hidden", "s3://busy", "/hiding"); result.Copied != 2 || result.Failed != 1 {
		s.Errorf("with an object that is listed and not found: %+v", result)
	}
	hiding.Store(false)
	if result := s.importing(0, "deleted during the import", "s3://busy", "/deleting"); result.Copied != 2 {
		s.Errorf("with an object that is deleted: %+v", result)
	}
}

// interceptListings returns a function after which one listing of versions succeeds, and the next fails.
func (s *sites) interceptListings() (failSecond func()) {
	var listings atomic.Int64 // that succeed before one fails
	listings.Store(-1)
	s.interceptSource(func(r *http.Request) int {
		if r.URL.Query().Has("versions") && listings.Add(-1) == -1 {
			return http.StatusGone
		}
		return 0
	})
	return func() { listings.Store(1) }
}

func (s *sites) signalDuringImport() {
	inproc.Put(s.T, s.far.Operator, "/s3/logs/k", []byte("data"))
	ctx, signal := context.WithCancel(port.Context(s.T))
	defer signal()
	s.interceptSource(func(r *http.Request) int {
		if r.URL.Path == "/logs/k" {
			signal()
		}
		return 0
	})
	var said bytes.Buffer
	code := cli.ClientMain(ctx, []string{"import", "s3://logs", "/logs"}, new(bytes.Buffer), io.Discard, &said)
	if code != 1 || !strings.Contains(said.String(), "interrupted; repeat the command") {
		s.Errorf("exit code %d: %s", code, &said)
	}
	s.dfs(0, "1 objects copied", "import", "s3://logs", "/logs")
}

// An import enables versioning while it copies.
func (s *sites) interruptSuspendedImport() {
	ctx := s.Context()
	inproc.Put(s.T, s.far.Operator, "/s3/paused/k", []byte("data"))
	there, here := s.far.Operator.Bucket("/s3/paused"), s.near.Bucket("/paused")
	s.must(there.SetVersioning(ctx, true))
	failSecondListing := s.interceptListings()
	for _, step := range []struct {
		changed client.Bucket
		enabled bool
	}{{there, true}, {here, false}, {here, true}, {there, false}, {there, false}, {there, true}} {
		s.must(step.changed.SetVersioning(ctx, step.enabled))
		failSecondListing()
		s.dfs(1, "cannot be listed", "import", "s3://paused", "/paused")
		s.dfs(0, "", "import", "s3://paused", "/paused")
		config, err := here.Config(ctx)
		s.must(err)
		if enabled := config.Versioning == client.VersioningEnabled; enabled != step.enabled {
			s.Errorf("versioning is %s after it was set to %t", config.Versioning, step.enabled)
		}
	}
	s.must(here.SetObjectLock(ctx, client.DefaultRetention{}))
	s.must(there.SetVersioning(ctx, false))
	s.dfs(0, "stays enabled", "import", "s3://paused", "/paused")
}

// A prefix leaves versioning as it was, unless it brings object lock.
func (s *sites) importPrefixIntoSuspended() {
	ctx := s.Context()
	inproc.Put(s.T, s.far.Operator, "/s3/years/2030/k", []byte("data"))
	there, here := s.far.Operator.Bucket("/s3/years"), s.near.Bucket("/year")
	s.must(there.SetVersioning(ctx, true))
	s.must(s.near.MkdirAll(ctx, "/year"))
	failSecondListing := s.interceptListings()
	expect := func(dir, when, want string) {
		s.dfs(0, "", "import", "s3://years/2030", dir)
		if config, err := here.Config(ctx); err != nil || config.Versioning != want {
			s.Errorf("%s, versioning is %s: %v", when, config.Versioning, err)
		}
	}
	s.must(here.SetVersioning(ctx, false))
	expect("/year", "after an import", client.VersioningSuspended)

	s.must(here.SetVersioning(ctx, false))
	failSecondListing()
	s.dfs(1, "cannot be listed", "import", "s3://years/2030", "/year")
	expect("/year", "after an import that was interrupted and repeated", client.VersioningSuspended)

	s.must(here.SetVersioning(ctx, false))
	s.dfs(1, "do not nest", "import", "s3://years/2030", "/year/below")
	s.must(here.SetVersioning(ctx, true))
	expect("/year", "after it was enabled here", client.VersioningEnabled)
	expect("/year/below", "after an import below the bucket", client.VersioningEnabled)

	s.must(here.SetVersioning(ctx, false))
	s.must(there.SetObjectLock(ctx, client.DefaultRetention{}))
	s.dfs(0, "stays enabled", "import", "s3://years/2030", "/year")
}

// No imported rule may delete more than it does at the source.
func (s *sites) importForeignRules() {
	const rules = `<LifecycleConfiguration>
		<Rule><ID>older</ID><Status>Disabled</Status><Prefix>logs/</Prefix><Expiration><Days>3</Days></Expiration></Rule>
		<Rule><ID>tag</ID><Status>Enabled</Status><Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter><Expiration><Date>2100-01-01T00:00:00Z</Date></Expiration></Rule>
		<Rule><ID>and</ID><Status>Enabled</Status><Filter><And><Prefix>p</Prefix><ObjectSizeGreaterThan>5</ObjectSizeGreaterThan><ObjectSizeLessThan>9</ObjectSizeLessThan></And></Filter>
			<Expiration><Days>60</Days></Expiration><Transition><Days>30</Days><StorageClass>GLACIER</StorageClass></Transition></Rule>
		<Rule><ID>long</ID><Status>Enabled</Status><Filter/><Expiration><Days>65537</Days></Expiration></Rule>
		<Rule><ID>cold</ID><Status>Enabled</Status><Filter/><Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition></Rule>
	</LifecycleConfiguration>`
	s.must(s.far.Operator.MkdirAll(s.Context(), "/s3/ruled"))
	proxy := s.proxyToSource()
	server := port.Serve(s.T, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("lifecycle") {
			io.WriteString(w, rules)
		} else {
			proxy.ServeHTTP(w, r)
		}
	}))
	s.Setenv("AWS_ENDPOINT_URL", server.URL)

	left := strings.Join(s.importing(0, "", "s3://ruled", "/ruled").LeftBehind, "\n")
	for _, words := range []string{`the transitions of the lifecycle rule "and"`, `rule "long", which`, `rule "cold", which`} {
		if !strings.Contains(left, words) {
			s.Errorf("%s is not among what is left behind:\n%s", words, left)
		}
	}
	want := []dfs.LifecycleRule{
		{ID: "older", Disabled: true, Prefix: "logs/", Days: 3},
		{ID: "tag", Tags: "a=b", Date: 4102444800},
		{ID: "and", Prefix: "p", MinSize: 6, SizeBelow: 9, Days: 60},
	}
	if got := s.lifecycle("/ruled"); !slices.Equal(got, want) {
		s.Errorf("the rules are %+v", got)
	}
}
