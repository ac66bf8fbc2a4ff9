package opstest

import (
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (s *sites) proxyToSource() *httputil.ReverseProxy {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: strings.TrimPrefix(s.farS3, "http://")})
	proxy.Transport = port.Transport(s.T)
	return proxy
}

// interceptSource puts a proxy before the source. A request for which status is not 0 gets it.
func (s *sites) interceptSource(status func(*http.Request) int) {
	proxy := s.proxyToSource()
	server := port.Serve(s.T, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code := status(r)
		if code == 0 {
			proxy.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(code)
		if code == http.StatusForbidden {
			io.WriteString(w, "<Error><Code>AccessDenied</Code></Error>")
		}
	}))
	s.Setenv("AWS_ENDPOINT_URL", server.URL)
}

func TestImportKeepsWhatWasWrittenHere(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		ctx, source := t.Context(), s.far.Operator
		s.farKey("mover", "own:/s3")
		put := func(c *client.Client, name, text string) {
			if _, err := c.Upload(ctx, name, strings.NewReader(text), client.UploadOptions{Overwrite: true}); err != nil {
				t.Error(err)
			}
		}
		tag := func(c *client.Client, dir, tags string) {
			s.must(c.SetAttributes(ctx, dir, client.AttributeChange{Set: s.attributes("s3-tags", tags)}))
		}
		for _, name := range []string{"here", "there", "both", "meanwhile", "erased"} {
			put(source, "/s3/old/"+name, "first")
		}
		for _, tags := range []string{"a=1", "a=2"} {
			tag(source, "/s3/old", tags)
			s.importing(0, "", "s3://old", "/new")
			s.dfs(0, tags, "attr", "get", "/new", "s3-tags")
		}

		tag(s.near, "/new", "a=local")
		put(s.near, "/new/here", "local")
		put(s.near, "/new/both", "local")
		for _, name := range []string{"there", "both", "meanwhile", "meanwhile-new"} {
			put(source, "/s3/old/"+name, "second")
		}
		s.must(source.Delete(ctx, "/s3/old/erased", client.DeleteOptions{}))
		s.interceptSource(func(r *http.Request) int {
			if name, _ := strings.CutPrefix(r.URL.Path, "/old/"); strings.HasPrefix(name, "meanwhile") {
				put(s.near, "/new/"+name, "local")
			}
			return 0
		})
		if result := s.importing(1, "--overwrite", "s3://old", "/new"); result.Copied != 1 || result.Failed != 4 {
			t.Errorf("%+v", result)
		}
		for _, name := range []string{"here", "both", "meanwhile", "meanwhile-new"} {
			inproc.Expect(t, s.near, "/new/"+name, []byte("local"))
		}
		inproc.Expect(t, s.near, "/new/there", []byte("second"))
		s.dfs(0, "a=local", "attr", "get", "/new", "s3-tags")

		t.Setenv("AWS_ENDPOINT_URL", s.farS3)
		s.importing(1, `tags: "a=2" at the source`, "s3://old", "/new", "--verify")
		s.importing(0, "", "s3://old", "/new", "--overwrite")
		if result := s.importing(1, `"erased" in /new is only here: it was deleted at the source, or written here; 'dfs rm' removes it`, "s3://old", "/new", "--verify"); result.Equal != 5 || result.Failed != 1 {
			t.Errorf("%+v", result)
		}
	})
}

func TestImportGoesOnAndSaysWhatIsMissing(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		ctx := t.Context()
		s.farKey("mover", "own:/s3")
		for _, name := range []string{"denied/k", "elsewhere/k", "locked/broken", "locked/k"} {
			inproc.Put(t, s.far.Operator, "/s3/"+name, []byte("data"))
		}
		locked := s.farLockedBucket("/s3/locked")
		_, err := locked.Update(ctx, "k", client.ObjectChange{Hold: new(true)})
		s.must(err)
		s.interceptSource(func(r *http.Request) int {
			switch query := r.URL.Query(); {
			case strings.HasPrefix(r.URL.Path, "/denied"), query.Has("legal-hold"):
				return http.StatusForbidden
			case strings.HasPrefix(r.URL.Path, "/elsewhere"), r.URL.Path == "/locked/broken":
				return http.StatusGone
			case query.Has("cors"): // as Garage says that there is none
				return http.StatusNotFound
			}
			return 0
		})
		for _, words := range []string{"s3://denied is incomplete", "s3://elsewhere is incomplete", "s3://locked/broken", "s3:GetObjectLegalHold"} {
			if result := s.importing(1, words, "s3://", "/s3"); result.Failed != 4 {
				t.Errorf("%+v", result)
			}
		}
		inproc.Expect(t, s.near, "/s3/locked/k", []byte("data"))

		t.Setenv("AWS_ENDPOINT_URL", s.farS3)
		s.importing(0, "", "s3://", "/s3")
		if o, err := s.near.Bucket("/s3/locked").Stat(ctx, "k", ""); err != nil || !o.Lock.Hold {
			t.Errorf("the hold has not come: %+v, %v", o.Lock, err)
		}
	})
}
