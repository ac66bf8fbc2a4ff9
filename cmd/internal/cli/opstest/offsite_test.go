package opstest

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/gateway/s3"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// sites is a cluster that the command line finds through the environment, and a far one with an S3
// gateway, which the AWS_ variables and the login "far" name.
type sites struct {
	*testing.T
	near    *client.Client
	far     *gateways.Bed
	farS3   string
	secret  string
	cluster *inproc.Cluster
}

// noSites keeps the command line from the user's logins and AWS settings, and starts no cluster.
func noSites(t *testing.T) *sites {
	home := t.TempDir()
	for name, value := range map[string]string{
		"HOME": home, "XDG_CONFIG_HOME": home,
		"AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true", "AWS_CA_BUNDLE": "", "AWS_MAX_ATTEMPTS": "1",
	} {
		t.Setenv(name, value)
	}
	return &sites{T: t}
}

func nearSite(t *testing.T) *sites { return nearSiteOf(t, 2) }

func nearSiteOf(t *testing.T, dataNodes int, changes ...func(*inproc.Config)) *sites {
	s := noSites(t)
	s.cluster, s.near = inproc.Run(t, 1, dataNodes, changes...)
	s.secret = s.cluster.Credential()
	t.Setenv("DFS_NAMENODES", s.cluster.URLs()[0])
	t.Setenv("DFS_KEY", s.secret)
	return s
}

func newSites(t *testing.T) *sites { return nearSite(t).withFar() }

func (s *sites) withFar() *sites {
	s.far = gateways.New(s.T, inproc.Config{})
	gateway := s.far.Gateway()
	protocol, err := s3.New(gateway, s3.Config{})
	s.must(err)
	s.farS3 = s.far.Serve(gateway, "s3", protocol)
	s.Setenv("AWS_ENDPOINT_URL", s.farS3)
	return s
}

func (s *sites) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// farKey makes a key of the far cluster the one that is used there.
func (s *sites) farKey(name string, grants ...string) *gateways.S3 {
	key := s.far.Key(name, grants...)
	s.Setenv("AWS_ACCESS_KEY_ID", name)
	s.Setenv("AWS_SECRET_ACCESS_KEY", key)
	s.must(subcommand.Logins{Clusters: map[string]subcommand.Login{"far": {NameNodes: s.far.Cluster.URLs(), Key: key}}}.Write())
	return gateways.Caller(s.T, s.farS3, name, key)
}

// farLockedBucket makes a directory of the far cluster a bucket with versions and object lock.
func (s *sites) farLockedBucket(dir string) client.Bucket {
	ctx, bucket := s.Context(), s.far.Operator.Bucket(dir)
	s.must(s.far.Operator.MkdirAll(ctx, dir))
	s.must(bucket.SetVersioning(ctx, true))
	s.must(bucket.SetObjectLock(ctx, client.DefaultRetention{}))
	return bucket
}

// dfs runs a command that must end with a code and say some words, and returns its output.
func (s *sites) dfs(code int, words string, args ...string) string {
	s.Helper()
	var out, said bytes.Buffer
	if got := cli.ClientMain(port.Context(s.T), args, new(bytes.Buffer), &out, &said); got != code || !strings.Contains(out.String()+said.String(), words) {
		s.Fatalf("dfs %q: exit code %d, not %d with %q:\n%s%s", args, got, code, words, &out, &said)
	}
	return out.String()
}

func (s *sites) attributes(pairs ...string) client.Attributes {
	all := make(map[string]string)
	for i := 0; i < len(pairs); i += 2 {
		all[pairs[i]] = pairs[i+1]
	}
	attributes, err := client.NewAttributes(all)
	s.must(err)
	return attributes
}

// picture is all that a restore has to keep.
func (s *sites) picture(dir string) string {
	var text strings.Builder
	for e, err := range s.near.Walk(s.Context(), dir, client.WalkOptions{}) {
		s.must(err)
		attributes, sum := maps.Collect(e.Attributes.All()), sha256.New()
		rules := dfs.LifecycleOf(e.Inode, attributes[dfs.AttrLifecycle])
		delete(attributes, dfs.AttrMTime)
		delete(attributes, dfs.AttrLifecycle)
		usage, err := s.near.Usage(s.Context(), e.Path)
		if s.must(err); e.Type == client.TypeFile {
			_, err := s.near.Download(s.Context(), e.Path, sum, client.DownloadOptions{})
			s.must(err)
		}
		if e.Implicit {
			e.MTime = time.Time{}
		}
		fmt.Fprintln(&text, e.Name, e.Type, e.Size, e.Holes, e.Links, e.MTime, e.Replication, e.ChunkSize, e.Implicit, attributes, rules, usage.Quota, sum.Sum(nil))
	}
	for o, err := range s.near.Bucket(dir+"/bucket").List(s.Context(), client.ListObjectsOptions{}) {
		s.must(err)
		fmt.Fprintln(&text, o.Key)
	}
	return text.String()
}

var oddKeys = []string{"a", "b//c", "../up", "d/", ".multipart/x", "~s3~plain", "line\nfeed +%2F", strings.Repeat("long", 100)}

func (s *sites) makeTree() {
	ctx := s.Context()
	inproc.Put(s.T, s.near, "/data/sub/large", inproc.Content(700_000, 1))
	inproc.Put(s.T, s.near, "/data/empty", nil)
	options := client.UploadOptions{Implicit: true, Replication: new(1), Attributes: s.attributes("etag", "abc-2", "mode", "600")}
	_, err := s.near.Upload(ctx, "/data/bucket/a/ü b", strings.NewReader("object"), options)
	s.must(err)
	s.must(s.near.MkdirWith(ctx, "/data/bucket/a/marker", client.MkdirOptions{Attributes: s.attributes("etag", "d41d")}))
	for _, key := range oddKeys {
		_, err := s.near.Bucket("/data/bucket").Put(ctx, key, strings.NewReader(key), client.PutObjectOptions{Implicit: true})
		s.must(err)
	}
	s.must(s.near.Symlink(ctx, "../outside", "/data/link", client.SymlinkOptions{}))
	s.must(s.near.Truncate(ctx, "/data/sub/large", 2_000_000))
	_, err = s.near.Splice(ctx, "/data/sub/large", 1000, 5, strings.NewReader("patch"))
	s.must(err)
	s.must(s.near.Link(ctx, "/data/sub/large", "/data/sub/same", client.LinkOptions{}))
	s.must(s.near.SetQuota(ctx, "/data/sub", client.Quota{Files: 9}))
	sub, err := s.near.Stat(ctx, "/data/sub")
	s.must(err)
	rules := fmt.Sprintf(`{"inode":%d,"rules":[{"days":7}]}`, sub.Inode)
	s.must(s.near.SetAttributes(ctx, sub.Path, client.AttributeChange{Set: s.attributes(dfs.AttrLifecycle, rules)}))
}

func TestOffsite(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newSites(t)
		s.makeTree()
		s.must(s.far.Operator.MkdirAll(t.Context(), "/s3/vault"))
		requests := s.farKey("runner", "read:/s3/vault", "add:/s3/vault")
		runner, keyFile, local := inproc.NewKey(t, s.near, "runner", "backup:/data"), filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "archive")
		s.dfs(0, "keep a copy", "offsite", "keygen", keyFile)
		s.dfs(1, "exists", "offsite", "keygen", keyFile)
		want := s.picture("/data")

		for i, target := range []string{"s3://vault/a", "dfs://far/s3/vault/b", local} {
			offsite := func(code int, words string, args ...string) string {
				t.Helper()
				return s.dfs(code, words, append([]string{"offsite", "--encryption-key", keyFile}, args...)...)
			}
			t.Setenv("DFS_KEY", runner)
			offsite(0, "13 files", "run", "/data", target)
			offsite(0, "; 0 B of data sent", "run", "/data", target+"/")
			offsite(1, "object lock", "run", "/data", target, "--lock-for", "1d")
			offsite(0, "0 damaged", "verify", target, "--read-data")
			s.dfs(1, "give --encryption-key", "offsite", "ls", target)
			var listed struct{ Points []struct{ Files, Bytes int } }
			s.must(json.Unmarshal([]byte(offsite(0, `"id"`, "ls", target, "--json")), &listed))
			if len(listed.Points) != 2 || listed.Points[1].Files != 13 || listed.Points[1].Bytes != 4_000_006+len(strings.Join(oddKeys, "")) {
				t.Errorf("%s: %+v", target, listed)
			}

			t.Setenv("DFS_KEY", s.secret)
			to := fmt.Sprint("/restored/", i)
			offsite(0, "13 files restored", "restore", target, "dfs:"+to)
			offsite(0, "13 already there", "restore", target, "dfs:"+to)
			s.must(s.near.Truncate(t.Context(), to+"/sub/large", 5))
			offsite(1, `"sub/large" is not restored`, "restore", target, "dfs:"+to)
			offsite(0, "0 failed", "restore", target, "dfs:"+to, "--force")
			if got := s.picture(to); got != want {
				t.Errorf("from %s came\n%sand not\n%s", target, got, want)
			}
		}

		// The runner's key destroys nothing.
		for e, err := range s.far.Operator.Walk(t.Context(), "/s3/vault", client.WalkOptions{}) {
			for _, method := range []string{http.MethodPut, http.MethodDelete} {
				if s.must(err); !e.IsDir() && requests.Do(t.Context(), method, "/vault/"+e.Name, nil).Status != http.StatusForbidden {
					t.Errorf("%s %s is allowed", method, e.Name)
				}
			}
		}
		prune := []string{"offsite", "prune", "dfs://far/s3/vault/b", "--keep-within", "0", "--keep-monthly", "0", "--encryption-key", keyFile}
		s.dfs(1, "may not", prune...)
		s.farKey("pruner", "write:/s3/vault")
		s.dfs(0, "deleted 1 points", prune...)
		prune[2] = "s3://vault/a"
		s.dfs(0, "deleted 1 points", prune...)

		s.dfs(0, "restore point", "offsite", "run", "/data", "s3://vault/a", "--encryption-key", keyFile)
		for e, err := range s.far.Operator.List(t.Context(), "/s3/vault/a/points") {
			s.must(err)
			s.must(s.far.Operator.SetAttributes(t.Context(), e.Path, client.AttributeChange{Set: s.attributes("mtime", "2001-01-01T00:00:00Z")}))
		}
		for _, prune[2] = range []string{"s3://vault/a", "dfs://far/s3/vault/a"} {
			s.dfs(0, "has the attribute mtime", prune...)
		}
		s.dfs(0, "2 points stay", prune...)

		// A dead runner shows, and its successor removes what it has left.
		sum := sha256.Sum256([]byte(local))
		s.must(s.near.TakeSnapshot(t.Context(), "/data", fmt.Sprintf("offsite-%x-dead@runner", sum[:6])))
		s.must(s.near.ReportOffsite(t.Context(), "/data", client.OffsiteReport{Target: local, Every: time.Second}))
		late := func() bool {
			status, err := admin.New(s.near).Status(t.Context())
			return err == nil && status.Has(health.OffsiteLate)
		}
		virtual.Eventually(t, "the copy is late", late)
		s.dfs(1, "Off-site   /data to s3://vault/a: ", "status")
		t.Setenv("DFS_KEY", runner)
		s.dfs(0, "restore point", "offsite", "run", "/data", local, "--encryption-key", keyFile)
		s.dfs(0, `"snapshots": []`, "snapshot", "ls", "/data", "--json")
		s.dfs(0, "", "offsite", "forget", "/data", local)
		virtual.Eventually(t, "the copy is forgotten", func() bool { return !late() })
		t.Setenv("DFS_KEY", inproc.NewKey(t, s.near, "reader", "read:/"))
		s.dfs(1, "backup:/data", "offsite", "run", "/data", local)

		t.Setenv("DFS_KEY", s.secret)
		s.renameDuringRuns()
		s.copyReduced()
		s.lockObjects()
		s.failListings()
		s.dfs(2, "needs --every and --keep", "snapshot", "schedule", "/data", "--every", "1s")
		s.dfs(0, "", "snapshot", "schedule", "/data", "--every", "1s", "--keep", "1")
		s.dfs(0, "every 1s, keep 1", "snapshot", "schedule", "/data")
		virtual.Eventually(t, "the leader takes a snapshot", func() bool { return strings.Contains(s.dfs(0, "", "snapshot", "ls", "/data"), "auto-") })
		s.dfs(0, "", "snapshot", "schedule", "/data", "--off")
	})
}

// A directory keeps moving between the two ends of the walk. Each point has it exactly once.
func (s *sites) renameDuringRuns() {
	inproc.Put(s.T, s.near, "/moving/a/file", []byte("once"))
	var mover sync.WaitGroup
	done := make(chan struct{})
	defer mover.Wait()
	defer close(done)
	mover.Go(func() {
		for from, to := "/moving/a", "/moving/z"; ; from, to = to, from {
			select {
			case <-done:
				return
			case <-time.After(time.Millisecond):
			}
			if err := s.near.Rename(s.Context(), from, to); err != nil {
				s.Error(err)
			}
		}
	})
	target := s.TempDir()
	for range 4 {
		to := s.TempDir()
		s.dfs(0, " 1 files", "offsite", "run", "/moving", target, "--max-delete", "0")
		s.dfs(0, " 1 files restored", "offsite", "restore", target, to)
		if names, err := os.ReadDir(to); err != nil || len(names) != 1 {
			s.Errorf("%v, %v", names, err)
		}
	}
}

// A chunk that is compressed, or comes several times, is sent once and restored in all its places.
func (s *sites) copyReduced() {
	const chunkSize = 128 << 10
	ctx, target := s.Context(), s.TempDir()
	s.must(s.near.MkdirAll(ctx, "/reduced/bucket"))
	_, err := s.near.SetPolicy(ctx, "/reduced", client.PolicyChange{Set: map[string]string{dfs.SettingCompression: "zstd", dfs.SettingDedup: "on"}})
	s.must(err)
	text := strings.Repeat("0123456789abcdef", 1<<17) + "end"
	for name, content := range map[string]string{"a": text, "b": text, "edited": text, "small": text[:5000]} {
		_, err := s.near.Upload(ctx, "/reduced/"+name, strings.NewReader(content), client.UploadOptions{ChunkSize: chunkSize})
		s.must(err)
	}
	_, err = s.near.Splice(ctx, "/reduced/edited", 1001, 5, strings.NewReader("patch"))
	s.must(err)
	file, err := s.near.Open(ctx, "/reduced/a")
	s.must(err)
	defer file.Close()
	layout := file.Layout()
	if id, _ := dfs.ParseChunkID(layout.Chunks[0].ID); !id.IsDecompressed() || !layout.Mapped {
		s.Fatalf("the file is not compressed, or repeats no chunk: %+v", layout)
	}
	s.dfs(0, "4 files", "offsite", "run", "/reduced", target)
	s.dfs(0, "; 0 B of data sent", "offsite", "run", "/reduced", target)
	s.dfs(0, "0 damaged", "offsite", "verify", target, "--read-data")
	s.dfs(0, "4 files restored", "offsite", "restore", target, "dfs:/expanded")
	if got, want := s.picture("/expanded"), s.picture("/reduced"); got != want {
		s.Errorf("there came\n%sand not\n%s", got, want)
	}
}

// Neither a later version nor a delete marker hides an object, and a prune leaves what is locked.
func (s *sites) lockObjects() {
	ctx, bucket := s.Context(), s.farLockedBucket("/s3/locked")
	s.farKey("locker", "write:/s3/locked")
	for _, lockFor := range []string{"1h", "30d", "1d"} {
		s.dfs(0, "restore point", "offsite", "run", "/data", "s3://locked", "--lock-for", lockFor)
	}
	for o, err := range bucket.List(ctx, client.ListObjectsOptions{}) {
		s.must(err)
		if o, err = bucket.Stat(ctx, o.Key, ""); strings.HasPrefix(o.Key, "pa") && (o.Lock.Mode != client.Compliance || time.Until(o.Lock.Until) < 29*24*time.Hour) {
			s.Errorf("%s has the lock %+v: %v", o.Key, o.Lock, err)
		}
		_, err = bucket.Put(ctx, o.Key, strings.NewReader("ransom"), client.PutObjectOptions{Overwrite: true})
		s.must(err)
		_, err = bucket.Delete(ctx, o.Key, client.DeleteObjectOptions{})
		s.must(err)
	}
	s.dfs(0, "3 points, 1 pages and 1 packs checked: 0 damaged", "offsite", "verify", "s3://locked", "--read-data")
	s.dfs(0, "3 points stay, 2 objects are still locked", "offsite", "prune", "s3://locked", "--keep-within", "0", "--keep-monthly", "0")
	s.dfs(0, "0 failed", "offsite", "restore", "s3://locked", s.TempDir())
}

// No broken listing passes for an empty or a complete one.
func (s *sites) failListings() {
	const truncated = "<ListVersionsResult><IsTruncated>true</IsTruncated>%s</ListVersionsResult>"
	for body, words := range map[string]string{
		"":                             "not a listing",
		"<html>Please log in</html>":   "not a listing",
		"<ListVersionsResult></Other>": "cannot be listed",
		fmt.Sprintf(truncated, ""):     "does not advance",
		fmt.Sprintf(truncated, "<NextKeyMarker>a</NextKeyMarker>"):    "does not advance",
		fmt.Sprintf(truncated, "<Version><Key>other</Key></Version>"): "not asked for",
	} {
		store := port.Serve(s.T, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet && r.Method != http.MethodHead {
				s.Errorf("%s %s after a failed listing", r.Method, r.URL)
			}
			_, _ = io.WriteString(w, body) // the client may be gone
		}))
		s.Setenv("AWS_ENDPOINT_URL", store.URL)
		s.dfs(1, words, "offsite", "run", "/data", "s3://vault/a")
		s.dfs(1, words, "offsite", "prune", "s3://vault/a")
		store.Close()
	}
}
