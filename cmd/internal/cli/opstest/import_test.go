package opstest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/migrate/s3import"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (s *sites) importing(code int, words string, args ...string) (result s3import.Result) {
	s.Helper()
	s.must(json.Unmarshal([]byte(s.dfs(code, words, append([]string{"import", "--json"}, args...)...)), &result))
	return result
}

// Our own gateway is the source, so the attributes of an import must equal those that it gives.
func TestImport(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		source, ctx := s.farKey("mover", "own:/s3"), t.Context()
		do := func(method, target string, body []byte, headers ...string) gateways.Answer {
			t.Helper()
			response := source.Do(ctx, method, target, body, headers...)
			if response.Status/100 != 2 {
				t.Fatalf("%s %s: %s", method, target, response)
			}
			return response
		}
		do("PUT", "/bucket", nil)
		do("PUT", "/bucket?cors", []byte("<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>"), "Content-MD5", "8alqrbXMPQqTnk2/Sr7qJw==")
		keys := []string{"ü and spaces+%2F&<x>", "sub/plain", "large", "parts"}
		do("PUT", "/bucket/"+gateways.Escape(keys[0]), []byte("not gzip"), "Content-Encoding", "gzip", "Content-Type", "a/b", "Content-Language", "de", "Content-Disposition", "inline",
			"Cache-Control", "no-store", "Expires", "never", "X-Amz-Meta-Color", "red", "X-Amz-Meta-"+strings.Repeat("n", 250), "long", "X-Amz-Tagging", "a=b&c=d%20e")
		do("PUT", "/bucket/sub/plain", nil)
		large := inproc.Content(300_000, 1)
		do("PUT", "/bucket/large", large)
		upload := "uploadId=" + do("POST", "/bucket/parts?uploads", nil).Field("UploadId")
		first, second := do("PUT", "/bucket/parts?partNumber=1&"+upload, make([]byte, 5<<20)), do("PUT", "/bucket/parts?partNumber=2&"+upload, []byte("end"))
		do("POST", "/bucket/parts?"+upload, gateways.Completion(first.Header.Get("ETag"), second.Header.Get("ETag")))

		s.dfs(1, "NoSuchBucket", "import", "s3://missing", "/missing")
		s.dfs(1, "has no key that begins", "import", "s3://bucket/su", "/missing")
		s.dfs(0, "4 objects would be copied", "import", "s3://bucket", "/missing", "--dry-run")
		s.dfs(1, "it is missing", "import", "s3://bucket", "/missing", "--verify")
		s.dfs(1, "/missing", "stat", "/missing")

		// The source breaks off, sends a wrong byte, and fails to list.
		var fault atomic.Value
		proxy := s.proxyToSource()
		proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusForbidden) }
		proxy.ModifyResponse = func(r *http.Response) error {
			switch isLarge := r.Request.URL.Path == "/bucket/large"; {
			case fault.Load() == "listing" && r.Request.URL.Query().Has("list-type"):
				return io.ErrUnexpectedEOF
			case fault.Load() == "break" && isLarge:
				r.Body = replaced{io.LimitReader(r.Body, 70_000), r.Body}
			case fault.Load() == "flip" && r.Request.URL.Path == "/bucket/parts" && r.ContentLength > 5<<20:
				r.Body = replaced{bytes.NewReader(make([]byte, r.ContentLength)), r.Body}
			case fault.Load() == "flip" && isLarge:
				r.Body = replaced{bytes.NewReader(append(bytes.Clone(large[1:]), 0)), r.Body}
			}
			return nil
		}
		faulty := port.Serve(s.T, proxy)
		t.Setenv("AWS_ENDPOINT_URL", faulty.URL)
		fault.Store("listing")
		s.dfs(1, "cannot be listed", "import", "s3://", "/s3")
		fault.Store("flip")
		if result := s.importing(1, "MD5", "s3://", "/s3"); result.Copied != 2 || result.Failed != 2 {
			t.Errorf("with a wrong byte: %+v", result)
		}
		fault.Store("break")
		if result := s.importing(0, "", "s3://", "/s3"); result.Copied != 2 || result.Equal != 2 {
			t.Errorf("with broken transfers: %+v", result)
		}
		inproc.Expect(t, s.near, "/s3/bucket/large", large)
		if result := s.importing(0, "", "s3://", "/s3"); result.Copied != 0 {
			t.Errorf("a second import: %+v", result)
		}
		for _, key := range keys {
			there, err := s.far.Operator.Stat(ctx, "/s3/bucket/"+key)
			s.must(err)
			here, err := s.near.Stat(ctx, "/s3/bucket/"+key)
			s.must(err)
			for name, want := range there.Attributes.All() {
				if got, _ := here.Attributes.Get(name); got != want && name != "content-upload" {
					t.Errorf("%s: %s is %q, not %q", key, name, got, want)
				}
			}
		}
		s.dfs(0, "<AllowedMethod>GET</AllowedMethod>", "attr", "get", "/s3/bucket", "s3-cors")
		s.dfs(0, "1 objects copied", "import", "s3://bucket/sub", "/part")
		inproc.Expect(t, s.near, "/part/plain", nil)

		s.dfs(0, "4 objects are equal, 0 differ", "import", "s3://", "/s3", "--verify")
		here, err := s.near.Stat(ctx, "/s3/bucket/large")
		s.must(err)
		_, err = s.near.Upload(ctx, here.Path, bytes.NewReader(make([]byte, here.Size)), client.UploadOptions{Overwrite: true, Attributes: here.Attributes})
		s.must(err)
		s.must(s.near.SetAttributes(ctx, "/s3/bucket/"+keys[0], client.AttributeChange{Remove: []string{"s3-tags"}}))
		s.dfs(1, "its content differs", "import", "s3://", "/s3", "--verify")
		s.dfs(1, `s3-tags is "a=b&c=d+e" at the source`, "import", "s3://", "/s3", "--verify")
		s.importVersions()
	})
}

func (s *sites) importVersions() {
	ctx, source := s.Context(), s.farLockedBucket("/s3/versioned")
	until := time.Now().Add(time.Hour).Truncate(time.Second)
	write := func(text string, lock client.ObjectLock) {
		for _, key := range oddKeys {
			var err error
			if text == "" {
				_, err = source.Delete(ctx, key, client.DeleteObjectOptions{})
			} else {
				_, err = source.Put(ctx, key, strings.NewReader(text), client.PutObjectOptions{Overwrite: true, Implicit: true, Lock: lock})
			}
			s.must(err)
			time.Sleep(2 * time.Millisecond) // only their times order a version and a marker
		}
	}
	history := func(bucket client.Bucket) string {
		var text strings.Builder
		for o, err := range bucket.List(ctx, client.ListObjectsOptions{Versions: true}) {
			if s.must(err); !o.DeleteMarker {
				o, err = bucket.Stat(ctx, o.Key, o.VersionID)
				s.must(err)
			}
			fmt.Fprintln(&text, o.Key, o.DeleteMarker, o.Size, o.Lock)
		}
		config, err := bucket.Config(ctx)
		s.must(err)
		return fmt.Sprint(text.String(), config.Versioning, config.DefaultRetention)
	}
	expect := func(copied int) {
		s.Helper()
		if result := s.importing(0, "", "s3://versioned", "/versioned"); result.Copied != int64(copied*len(oddKeys)) {
			s.Errorf("%+v", result)
		}
		if got, want := history(s.near.Bucket("/versioned")), history(source); got != want {
			s.Fatalf("the history is\n%s\nand not\n%s", got, want)
		}
	}
	write("1", client.ObjectLock{})
	write("22", client.ObjectLock{Mode: client.Compliance, Until: until})
	write("", client.ObjectLock{})
	write("333", client.ObjectLock{})
	s.must(source.SetObjectLock(ctx, client.DefaultRetention{Mode: client.Governance, Days: 1}))
	s.dfs(0, "because of --current-only", "import", "s3://versioned", "/current", "--current-only")
	s.dfs(1, "it is missing", "import", "s3://versioned", "/current", "--verify")
	expect(4)
	expect(0)

	time.Sleep(time.Second) // which its time at the source must not show
	_, err := source.Update(ctx, oddKeys[0], client.ObjectChange{Hold: new(true), Retention: &client.Retention{Mode: client.Governance, Until: until}})
	s.must(err)
	s.dfs(1, "legal hold is missing", "import", "s3://versioned", "/versioned", "--verify")
	write("", client.ObjectLock{})
	expect(1)
	write("4444", client.ObjectLock{Mode: client.Governance, Until: until})
	_, err = source.Update(ctx, oddKeys[0], client.ObjectChange{Retention: new(client.Retention), BypassGovernance: true})
	s.must(err)
	expect(1) // and the default retention, which is here by now, locks nothing
	s.dfs(0, " 0 differ", "import", "s3://versioned", "/versioned", "--verify")
}

type replaced struct {
	io.Reader
	io.Closer
}
