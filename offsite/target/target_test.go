package target_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
	"github.com/dfs-go/dfs-go/offsite/site"
	"github.com/dfs-go/dfs-go/offsite/target"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) {
	archive.MakeCoders()
	virtual.Main(m)
}

// A fault answers the nth attempt of a request. Forward asks the real store.
type fault func(w http.ResponseWriter, r *http.Request, n int, forward func() *httptest.ResponseRecorder)

// relay sends a response, and hangs up if its body is longer than limit.
func relay(w http.ResponseWriter, response *httptest.ResponseRecorder, limit int) {
	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = w.Write(response.Body.Next(limit)) // the client may be gone
	if response.Body.Len() > 0 {
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	}
}

func refusing(times, status int, code string) fault {
	return func(w http.ResponseWriter, r *http.Request, n int, forward func() *httptest.ResponseRecorder) {
		onlyWrites := status == http.StatusConflict || status == http.StatusBadRequest
		if n > times || onlyWrites && r.Method != http.MethodPut {
			relay(w, forward(), math.MaxInt)
			return
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

var faults = map[string]fault{
	"429":           refusing(2, http.StatusTooManyRequests, "TooManyRequests"),
	"long SlowDown": refusing(12, http.StatusServiceUnavailable, "SlowDown"),
	"500":           refusing(2, http.StatusInternalServerError, "InternalError"),
	"conflict":      refusing(2, http.StatusConflict, "ConditionalRequestConflict"),
	"cut request":   refusing(1, http.StatusBadRequest, "IncompleteBody"),
	"lost response": func(w http.ResponseWriter, _ *http.Request, n int, forward func() *httptest.ResponseRecorder) {
		response := forward()
		if n == 1 {
			panic(http.ErrAbortHandler)
		}
		relay(w, response, math.MaxInt)
	},
	"half a listing": func(w http.ResponseWriter, r *http.Request, n int, forward func() *httptest.ResponseRecorder) {
		if n == 1 && r.URL.Query().Has("versions") {
			fmt.Fprint(w, "<ListVersionsResult><IsTrunc")
			return
		}
		relay(w, forward(), math.MaxInt)
	},
	"no list of versions": func(w http.ResponseWriter, r *http.Request, _ int, forward func() *httptest.ResponseRecorder) {
		if r.URL.Query().Has("versions") {
			w.WriteHeader(http.StatusNotImplemented)
			fmt.Fprint(w, "<Error><Code>NotImplemented</Code></Error>")
			return
		}
		relay(w, forward(), math.MaxInt)
	},
	"cut responses": func(w http.ResponseWriter, _ *http.Request, n int, forward func() *httptest.ResponseRecorder) {
		relay(w, forward(), []int{0, 100, 8 << 10}[min(n-1, 2)])
	},
}

func proxy(t *testing.T, upstream string, resp fault) string {
	to, err := url.Parse(upstream)
	check(t, err)
	store := httputil.NewSingleHostReverseProxy(to)
	store.Transport = port.Transport(t)
	var attempts sync.Map
	server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		count, _ := attempts.LoadOrStore(r.Method+r.RequestURI, new(atomic.Int32))
		resp(w, r, int(count.(*atomic.Int32).Add(1)), func() *httptest.ResponseRecorder {
			response := httptest.NewRecorder()
			store.ServeHTTP(response, r)
			return response
		})
	}))
	return server.URL
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Every kind of target keeps and returns restore points, also when its store misbehaves.
func TestEveryKindOfTarget(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, near := inproc.Run(t, 1, 2)
		content := inproc.Content(150_000, 1)
		inproc.Put(t, near, "/data/file", content)
		far := gateways.New(t, inproc.Config{})
		gateway := far.Gateway()
		protocol, err := s3.New(gateway, s3.Config{})
		check(t, err)
		endpoint := far.Serve(gateway, "s3", protocol)
		check(t, far.Operator.MkdirAll(t.Context(), "/s3/plain"))
		check(t, far.Operator.MkdirAll(t.Context(), "/s3/versioned"))
		check(t, far.Operator.Bucket("/s3/versioned").SetVersioning(t.Context(), true))
		for name, value := range map[string]string{
			"HOME": t.TempDir(), "AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true", "AWS_CA_BUNDLE": "",
			"AWS_ACCESS_KEY_ID": "runner", "AWS_SECRET_ACCESS_KEY": far.Key("runner", "write:/s3"),
		} {
			t.Setenv(name, value)
		}
		bucket := func(endpoint, name, prefix string) store {
			t.Setenv("AWS_ENDPOINT_URL", endpoint)
			// With the usual delays, "long SlowDown" would keep three clusters idle for an hour.
			b, err := target.NewBucket(port.Context(t), s3client.Options{RetryDelay: time.Microsecond}, name, prefix+"/", func(m string) { t.Error(m) })
			check(t, err)
			return b
		}
		stores := map[string]store{
			"directory":        target.Local{Dir: filepath.Join(t.TempDir(), "archive")},
			"cluster":          target.Cluster{Client: far.Operator, Dir: "/archive"},
			"bucket":           bucket(endpoint, "plain", "direct"),
			"versioned bucket": bucket(endpoint, "versioned", "direct"),
		}
		for name, response := range faults {
			stores["bucket with "+name] = bucket(proxy(t, endpoint, response), "versioned", name)
		}
		link, remote := clusterBehindLossyLink(t)
		stores["cluster with lost responses"] = target.Cluster{Client: remote, Dir: "/far-archive"}
		for name, s := range stores {
			t.Log(name)
			exercise(t, name, near, s, content)
		}
		if cuts := link.cuts.Load(); cuts < maxCuts {
			t.Errorf("the link to the cluster was cut only %d times", cuts)
		}
	})
}

type store interface {
	archive.Store
	Create(context.Context) error
}

func exercise(t *testing.T, name string, near *client.Client, s store, content []byte) {
	ctx, a, progress := t.Context(), archive.Archive{Store: s}, new(offsite.Progress)
	warn := func(message string) { t.Log(message) }
	runner := site.Runner{
		Client: near, Dir: "/data", Target: name, Options: offsite.RunOptions{Warn: warn, Progress: progress},
		Prepare: func(ctx context.Context, _ bool) error { return s.Create(ctx) },
	}
	damaged := func() int {
		verified, err := offsite.Verify(ctx, &a, offsite.VerifyOptions{ReadData: true, Found: func(offsite.Damage) {}, Warn: warn, Progress: progress})
		check(t, err)
		return verified.Damaged
	}
	lose := func(dir string) {
		all, err := s.List(ctx, dir)
		check(t, err)
		for _, o := range all {
			if err := s.Put(ctx, o, make([]byte, o.Size), time.Time{}); dfs.CodeOf(err) != dfs.Exists {
				t.Errorf("replacing %s: %v", o.Path(), err)
			}
			check(t, s.Delete(ctx, o))
			check(t, s.Delete(ctx, o))
			if _, err := s.Get(ctx, o, 0, 1); dfs.CodeOf(err) != dfs.NotFound {
				t.Errorf("reading the deleted %s: %v", o.Path(), err)
			}
		}
	}

	_, err := runner.Run(ctx, a)
	check(t, err)
	lose(archive.Packs)
	if damaged() != 1 {
		t.Error("the lost pack is not found")
	}
	_, err = runner.Run(ctx, a)
	check(t, err)
	pruned, err := offsite.Prune(ctx, &a, offsite.PruneOptions{Now: time.Now().AddDate(1, 0, 0), Warn: warn, Progress: progress})
	check(t, err)
	if len(pruned.Points) != 1 || damaged() != 0 {
		t.Errorf("%+v, or damage stays", pruned)
	}
	to := &offsite.Local{Path: t.TempDir(), Warn: warn}
	defer to.Close()
	_, err = offsite.Restore(ctx, &a, to, offsite.RestoreOptions{Failed: func(err error) { t.Error(err) }, Progress: progress})
	check(t, err)
	if got, err := os.ReadFile(filepath.Join(to.Path, "file")); !bytes.Equal(got, content) {
		t.Errorf("the file differs: %v", err)
	}
	lose(archive.Points)
	if _, err := runner.Run(ctx, a); err == nil || !strings.Contains(err.Error(), "lacks restore point") {
		t.Errorf("a run to the emptied target: %v", err)
	}
}

// What passes for missing is sent again, or counts as deleted.
func TestALocalTargetTellsItsFailuresApart(t *testing.T) {
	ctx, s := t.Context(), target.Local{Dir: filepath.Join(t.TempDir(), "archive")}
	o, data := archive.Object{Dir: archive.Packs, Name: "pack"}, make([]byte, 1<<20+1)
	check(t, s.Create(ctx))
	broken := s
	broken.Throttle = func(_ context.Context, bytes int64) error {
		if bytes == 1 {
			return context.Canceled
		}
		return nil
	}
	errPut := broken.Put(ctx, o, data, time.Time{})
	if left, err := s.List(ctx, o.Dir); errPut == nil || err != nil || len(left) > 0 {
		t.Errorf("an interrupted write ends with %v, and leaves %v, %v", errPut, left, err)
	}

	check(t, s.Put(ctx, o, data[:10], time.Time{}))
	if _, err := s.Get(ctx, o, 5, 6); dfs.CodeOf(err) != dfs.Corrupt {
		t.Errorf("reading a truncated object: %v", err)
	}

	check(t, os.RemoveAll(s.Dir)) // as when its disk is unmounted
	_, errList := s.List(ctx, o.Dir)
	_, errGet := s.Get(ctx, o, 0, 1)
	for what, err := range map[string]error{"list": errList, "get": errGet, "put": s.Put(ctx, o, data, time.Time{}), "delete": s.Delete(ctx, o)} {
		if dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("%s without the directory: %v", what, err)
		}
	}
}
