package opstest

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/backup/bucket"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The habits of other stores, played by a proxy before our own gateway.

// rewriting has change see each response of the far gateway, and return the body that is sent in its place.
func (s *sites) rewriting(change func(r *http.Request, header http.Header, body []byte) []byte) {
	proxy := s.proxyToSource()
	s.behindProxy(func(w http.ResponseWriter, r *http.Request) bool {
		response := httptest.NewRecorder()
		proxy.ServeHTTP(response, r)
		body := change(r, response.Header(), response.Body.Bytes())
		maps.Copy(w.Header(), response.Header())
		if len(body) != response.Body.Len() {
			w.Header().Del("Content-Length")
		}
		w.WriteHeader(response.Code)
		w.(http.Flusher).Flush()
		w.Write(body)
		return true
	})
}

func refuse(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	return true
}

// shortPages has the far gateway list so many versions at once, and passes each NextKeyMarker through mark.
func (s *sites) shortPages(far *gateways.S3, size int, mark func(key string) string) {
	marker := regexp.MustCompile(`<NextKeyMarker>([^<]*)`)
	s.behindProxy(func(w http.ResponseWriter, r *http.Request) bool {
		query := r.URL.Query()
		if !query.Has("versions") {
			return false
		}
		query.Set("max-keys", fmt.Sprint(size))
		query.Set("key-marker", strings.TrimSuffix(query.Get("key-marker"), "[cache]"))
		page := far.Do(s.Context(), "GET", r.URL.Path+"?"+query.Encode(), nil)
		w.Write(marker.ReplaceAllFunc(page.Body, func(found []byte) []byte {
			key, _ := url.QueryUnescape(string(marker.FindSubmatch(found)[1])) // the gateway has encoded it
			return []byte("<NextKeyMarker>" + mark(key))
		}))
		return true
	})
}

func TestImportSkipsNoKeyHoweverTheMarkerIsEncoded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		far := s.farKey("mover", "own:/s3")
		s.farLockedBucket("/s3/lake")
		keys := []string{"10%3A00", "10%3A01", "10%3A02", "100%", "a b", "a+b", "a+c", "b%25", "z"}
		for range 2 {
			for _, key := range keys {
				s.must(far.Do(t.Context(), "PUT", "/lake/"+gateways.Escape(key), []byte(key)).OK())
			}
		}
		for store, mark := range map[string]func(string) string{
			"amazon": url.QueryEscape,
			"ceph":   func(key string) string { return key },
			"minio":  func(key string) string { return url.QueryEscape(key + "[cache]") },
			"other":  func(key string) string { return key + "%" },
		} {
			s.shortPages(far, 3, mark)
			if result := s.importing(0, "", "s3://lake", "/"+store); result.Copied != int64(2*len(keys)) {
				t.Errorf("from %s: %+v", store, result)
			}
		}
	})
}

func TestVerifyFindsWhatTheListingOfAnImportSkips(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		s.farKey("mover", "own:/s3")
		s.farLockedBucket("/s3/versioned")
		for _, name := range []string{"plain/hidden", "plain/shown", "versioned/hidden", "versioned/shown"} {
			inproc.Put(t, s.far.Operator, "/s3/"+name, []byte("data"))
		}
		hidden := regexp.MustCompile(`<(Version|Contents)><Key>hidden<.*?</(Version|Contents)>`)
		s.rewriting(func(r *http.Request, _ http.Header, body []byte) []byte {
			if query := r.URL.Query(); query.Has("versions") || query.Has("list-type") {
				return hidden.ReplaceAll(body, nil)
			}
			return body
		})
		for _, name := range []string{"plain", "versioned"} {
			s.dfs(0, "1 objects copied", "import", "s3://"+name, "/"+name)
			s.dfs(1, name+`/hidden": only a second listing has it`, "import", "s3://"+name, "/"+name, "--verify")
		}

		// A store loses a noncurrent version where one of its usual pages ends.
		_, err := s.far.Operator.Upload(t.Context(), "/s3/versioned/shown", strings.NewReader("newer"), client.UploadOptions{Overwrite: true})
		s.must(err)
		noncurrent := regexp.MustCompile(`<Version><Key>shown</Key><VersionId>[^<]*</VersionId><IsLatest>false.*?</Version>`)
		s.rewriting(func(r *http.Request, _ http.Header, body []byte) []byte {
			if !r.URL.Query().Has("max-keys") {
				return noncurrent.ReplaceAll(body, nil)
			}
			return body
		})
		s.dfs(0, "2 objects copied", "import", "s3://versioned", "/again")
		s.dfs(1, "it is missing", "import", "s3://versioned", "/again", "--verify")
	})
}

func TestImportOfETagsThatOnlyLookLikeAnMD5(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		s.farKey("mover", "own:/s3")
		random := client.UploadOptions{Attributes: s.attributes(dfs.AttrETag, strings.Repeat("5a", 16))}
		_, err := s.far.Operator.Upload(t.Context(), "/s3/old/k", strings.NewReader("data"), random)
		s.must(err)
		s.dfs(1, "give --opaque-etags", "import", "s3://old", "/new")
		s.dfs(0, "gave no digest", "import", "s3://old", "/new", "--opaque-etags")
		s.dfs(0, "1 objects are equal", "import", "s3://old", "/new", "--opaque-etags", "--verify")
		inproc.Expect(t, s.near, "/new/k", []byte("data"))
	})
}

func zip(data []byte) []byte {
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	w.Write(data)
	w.Close()
	return zipped.Bytes()
}

// Google and R2 decompress an object unless gzip is accepted. If it is, a proxy may compress the others.
func TestImportGetsTheStoredBytesFromAStoreThatTranscodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		far, text := s.farKey("mover", "own:/s3"), bytes.Repeat([]byte("text "), 100)
		s.must(far.Do(t.Context(), "PUT", "/site", nil).OK())
		s.must(far.Do(t.Context(), "PUT", "/site/zipped", zip(text), "Content-Encoding", "gzip").OK())
		s.must(far.Do(t.Context(), "PUT", "/site/plain", text).OK())
		for dir, weak := range map[string]string{"/weak": "W/", "/strong": ""} {
			s.rewriting(func(r *http.Request, header http.Header, body []byte) []byte {
				switch accepts := r.Header.Get("Accept-Encoding") == "gzip"; {
				case r.Method != http.MethodGet || r.URL.RawQuery != "":
				case r.URL.Path == "/site/zipped" && !accepts:
					header.Del("Content-Encoding")
					header.Set("ETag", weak+header.Get("ETag"))
					return text
				case r.URL.Path == "/site/plain" && accepts:
					header.Set("Content-Encoding", "gzip")
					return zip(body)
				case r.URL.Path == "/site/plain":
					header.Del("Content-Length")
				}
				return body
			})
			s.dfs(0, "2 objects copied", "import", "s3://site", dir)
			s.dfs(0, "2 objects are equal", "import", "s3://site", dir, "--verify")
			inproc.Expect(t, s.near, dir+"/zipped", zip(text))
			inproc.Expect(t, s.near, dir+"/plain", text)
			s.dfs(0, "gzip", "attr", "get", dir+"/zipped", "content-encoding")
		}
	})
}

// The front end of the store rewrites Accept-Encoding, and the store knows neither x-id nor the newer checksums.
func TestAStrictStoreServesAsTargetAndSource(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		s.farKey("runner", "own:/s3")
		s.farLockedBucket("/s3/vault")
		inproc.Put(t, s.near, "/data/file", []byte("data"))
		var extended atomic.Bool
		s.behindProxy(func(w http.ResponseWriter, r *http.Request) bool {
			r.Header.Set("Accept-Encoding", r.Header.Get("Accept-Encoding")+",gzip(gfe)")
			extended.CompareAndSwap(false, r.Method == http.MethodPut && r.URL.Query().Has("retention"))
			if r.URL.Query().Has("x-id") || r.Header.Get("X-Amz-Checksum-Crc32")+r.Header.Get("X-Amz-Sdk-Checksum-Algorithm") != "" {
				return refuse(w, http.StatusBadRequest, "InvalidArgument")
			}
			return false
		})
		s.dfs(0, "", "offsite", "run", "/data", "s3://vault/site", "--lock-for", "30d")
		s.dfs(0, "", "offsite", "run", "/data", "s3://vault/site", "--lock-for", "40d")
		if !extended.Load() {
			t.Error("no lock was extended")
		}
		s.dfs(0, " 0 damaged objects", "offsite", "verify", "s3://vault/site", "--read-data")
		s.dfs(0, " 0 failed", "import", "s3://vault", "/copy")
		shelf, err := bucket.Open(port.Context(t), "s3://vault/backups")
		s.must(err)
		s.putBackup(shelf, "small", 100)
		s.putBackup(shelf, "in-parts", 9<<20)
	})
}

func (s *sites) putBackup(shelf backup.Shelf, name string, size int) {
	s.Helper()
	write := func(w io.Writer) error { _, err := w.Write(make([]byte, size)); return err }
	s.must(shelf.Put(s.Context(), name, write, func(r io.Reader) error { _, err := io.Copy(io.Discard, r); return err }))
}

func TestTheRegionOfABucketIsNamed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		s.farKey("mover", "own:/s3")
		inproc.Put(t, s.near, "/data/file", []byte("data"))
		s.behindProxy(func(w http.ResponseWriter, r *http.Request) bool {
			if strings.HasPrefix(r.URL.Path, "/denied") {
				w.Header().Set("X-Amz-Bucket-Region", "us-east-1")
				return refuse(w, http.StatusForbidden, "AccessDenied")
			}
			w.Header().Set("X-Amz-Bucket-Region", "eu-central-1")
			return refuse(w, http.StatusMovedPermanently, "PermanentRedirect")
		})
		const named = "in the region eu-central-1; set AWS_REGION"
		s.dfs(1, named, "import", "s3://frankfurt", "/new")
		s.dfs(1, named, "offsite", "run", "/data", "s3://frankfurt/site")
		s.dfs(1, "cannot be listed: AccessDenied", "offsite", "ls", "s3://denied/site")
		if _, _, err := bucket.Find(port.Context(t), "s3://frankfurt/backups"); err == nil || !strings.Contains(err.Error(), named) {
			t.Errorf("backups: %v", err)
		}
	})
}

func TestARotatedCredentialsFileIsReadAgain(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		s.must(s.far.Operator.MkdirAll(t.Context(), "/s3/safe"))
		file := filepath.Join(t.TempDir(), "credentials")
		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
		t.Setenv("AWS_ACCESS_KEY_ID", "")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "")
		issue := func(name string) {
			s.must(os.WriteFile(file, fmt.Appendf(nil, "[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n", name, s.far.Key(name, "write:/s3")), 0o600))
		}
		issue("first")
		shelf, err := bucket.Open(port.Context(t), "s3://safe/backups")
		s.must(err)
		s.putBackup(shelf, "a", 1)

		s.must(os.WriteFile(file, []byte("[default]\naws_access_key_id=sec"), 0o600))
		time.Sleep(2 * time.Second)
		s.putBackup(shelf, "b", 1) // while the file is half written

		issue("second")
		_, err = admin.New(s.far.Operator).DisableKey(t.Context(), "first", false)
		s.must(err)
		time.Sleep(2 * time.Second)
		s.putBackup(shelf, "c", 1)
	})
}

func TestRemovedBackupsAreFreedInAVersionedBucket(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		s.farKey("keeper", "own:/s3")
		ctx, there := t.Context(), s.farLockedBucket("/s3/safe")
		shelf, err := bucket.Open(port.Context(t), "s3://safe")
		s.must(err)
		name := func(id dfs.NodeID, index uint64) string { return backup.Name("cluster", id, index) }
		expect := func(when string, want map[string]int) {
			t.Helper()
			got := make(map[string]int)
			for o, err := range there.List(ctx, client.ListObjectsOptions{Versions: true}) {
				s.must(err)
				got[o.Key]++
			}
			if !maps.Equal(got, want) {
				t.Errorf("%s, the versions and markers are %v, and not %v", when, got, want)
			}
		}
		locked, next, later, others := name("nn1", 9), name("nn1", 10), name("nn1", 11), name("nn1-2", 1)
		for _, name := range []string{locked, next, next, later, others} {
			s.putBackup(shelf, name, 1)
		}
		held, err := there.Update(ctx, locked, client.ObjectChange{Hold: new(true)})
		s.must(err)
		for _, name := range []string{later, others} { // as with a stolen key
			_, err := there.Delete(ctx, name, client.DeleteObjectOptions{})
			s.must(err)
		}
		s.must(shelf.Remove(ctx, locked))
		expect("with a lock", map[string]int{locked: 2, next: 2, later: 2, others: 2})
		_, err = there.Update(ctx, locked, client.ObjectChange{VersionID: held, Hold: new(false)})
		s.must(err)
		s.must(shelf.Remove(ctx, next))
		expect("after the lock", map[string]int{later: 2, others: 2})
	})
}

func TestColdStorageIsNamedAndIsNoDamage(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		s.farKey("runner", "own:/s3")
		s.must(s.far.Operator.MkdirAll(t.Context(), "/s3/vault"))
		inproc.Put(t, s.near, "/data/file", inproc.Content(10_000, 1))
		const target = "s3://vault/site"
		s.dfs(0, "", "offsite", "run", "/data", target)
		freeze := func(dir string) {
			proxy := s.proxyToSource()
			s.behindProxy(func(w http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodGet && strings.Contains(r.URL.Path, dir) {
					return refuse(w, http.StatusForbidden, "InvalidObjectState")
				}
				if !strings.Contains(r.URL.Query().Get("prefix"), dir) {
					return false
				}
				listing := httptest.NewRecorder()
				proxy.ServeHTTP(listing, r)
				io.WriteString(w, strings.ReplaceAll(listing.Body.String(), ">STANDARD<", ">DEEP_ARCHIVE<"))
				return true
			})
		}
		isNoted := func() bool {
			status, err := admin.New(s.near).Status(t.Context())
			s.must(err)
			return status.Has(health.OffsiteCold) && !status.Has(health.OffsiteFailed)
		}

		freeze("/packs/")
		s.dfs(0, "1 objects are in the storage class DEEP_ARCHIVE", "offsite", "verify", target)
		s.dfs(1, "0 damaged objects, 0 damaged files; 1 packs in cold storage could not be read", "offsite", "verify", target, "--read-data")
		s.dfs(1, "cold storage (DEEP_ARCHIVE); thaw it", "offsite", "restore", target, "dfs:/back")
		if said := s.dfs(0, "storage class DEEP_ARCHIVE", "offsite", "run", "/data", target); !strings.Contains(said, "; 0 B of data sent") {
			t.Errorf("the data is sent again: %s", said)
		}
		virtual.Eventually(t, "the status tells of it", isNoted)

		freeze("/pages/")
		s.dfs(1, "cold storage (DEEP_ARCHIVE); thaw it at the store, as with 'aws s3api restore-object'\n", "offsite", "prune", target)
		s.dfs(0, "its files are sent again", "offsite", "run", "/data", target)

		t.Setenv("AWS_ENDPOINT_URL", s.farS3)
		s.dfs(0, " 0 damaged objects", "offsite", "verify", target)
		s.dfs(0, "", "offsite", "run", "/data", target)
		virtual.Eventually(t, "the notice ends", func() bool { return !isNoted() })
	})
}
