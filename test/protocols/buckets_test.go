//go:build linux

package protocols

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// beforeVersions is the commit of release 0.5.0, which knows neither versions nor object lock.
const beforeVersions = "d605056"

func wantS3(t *testing.T, c *gateways.S3, result, method, target, body string, headers ...string) gateways.Answer {
	t.Helper()
	a := c.Do(t.Context(), method, target, []byte(body), headers...)
	if a.Result() != result {
		t.Fatalf("%s %s: %s; want %s", method, target, a, result)
	}
	return a
}

// TestBucketsOfAnEarlierRelease upgrades a cluster with a bucket, and locks that. Its objects are
// unchanged, and neither the gateway nor a mount destroys them.
func TestBucketsOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	faults.Duration(t)
	binary := faults.Earlier(t, beforeVersions)
	s := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2, Binary: binary})
	earlier := *s
	earlier.binary = binary
	old := earlier.gateway("old-gateway")
	keys := []string{"100% ü", "a.b", "a/b", "appended", "copied", "cut", "deleted", "folder/", "moved", "native", "parts", "put", "removed", "replaced", "~s3~a"}
	etags := fillBucket(t, &earlier, old.caller(), keys)

	old.kill()
	s.UpgradeAll()
	s.WaitReady()
	s.setPolicy()
	current := s.gateway("gateway").caller()
	if page, err := wantS3(t, current, "200", "GET", "/box", "").Listing(); err != nil || !slices.Equal(page.Keys, keys) {
		t.Fatalf("the keys are %q, %v", page.Keys, err)
	}
	unchanged := func(t *testing.T, query string) {
		t.Helper()
		for _, key := range keys {
			if a := wantS3(t, current, "200", "GET", targetOf(key)+query, ""); string(a.Body) != contentOf(key) || a.Header.Get("ETag") != etags[key] {
				t.Errorf("%s has %q and the ETag %s; want %s", key, a.Body, a.Header.Get("ETag"), etags[key])
			}
		}
	}
	unchanged(t, "")

	bucket := s.Client().Bucket("/s3/box")
	check(t, bucket.SetVersioning(t.Context(), true))
	check(t, bucket.SetObjectLock(t.Context(), client.DefaultRetention{Mode: dfs.Compliance, Days: 1}))
	keys = slices.DeleteFunc(keys, func(key string) bool { return key == "folder/" }) // a directory takes no lock
	for _, key := range keys {
		wantS3(t, current, "200", "PUT", targetOf(key)+"?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
	}
	t.Run("mount", func(t *testing.T) {
		here := *s
		here.t = t
		changeThroughMount(t, here.mount().dir+"/s3/box/")
		unchanged(t, "?versionId=null")
	})
	wantS3(t, current, "200", "PUT", "/box/put", "other")
	wantS3(t, current, "200", "PUT", "/box/copied", "", "X-Amz-Copy-Source", "/box/put")
	uploadInParts(t, current, "/box/parts", "other")
	written := "/box/put?versionId=" + wantS3(t, current, "200", "HEAD", "/box/put", "").Header.Get("X-Amz-Version-Id")
	wantS3(t, current, "403 AccessDenied", "DELETE", "/box/deleted?versionId=null", "")
	for _, key := range append(slices.Clone(keys), "folder/") {
		wantS3(t, current, "204", "DELETE", targetOf(key), "")
	}
	wantS3(t, current, "409 BucketNotEmpty", "DELETE", "/box", "")
	unchanged(t, "?versionId=null")
	wantS3(t, current, "403 AccessDenied", "DELETE", written, "") // it has got the default retention
}

func targetOf(key string) string { return gateways.Escape("/box/" + key) }

func contentOf(key string) string {
	if strings.HasSuffix(key, "/") {
		return ""
	}
	return key
}

// fillBucket returns the ETags by key.
func fillBucket(t *testing.T, s *site, c *gateways.S3, keys []string) map[string]string {
	wantS3(t, c, "200", "PUT", "/box", "")
	etags := make(map[string]string)
	for _, key := range keys {
		switch key {
		case "native":
			upload := s.CommandWith(s.binary, "upload", "-", "/s3/box/"+key)
			upload.Stdin = strings.NewReader(key)
			check(t, upload.Run())
		case "parts":
			uploadInParts(t, c, targetOf(key), key)
		default:
			wantS3(t, c, "200", "PUT", targetOf(key), contentOf(key))
		}
		etags[key] = wantS3(t, c, "200", "HEAD", targetOf(key), "").Header.Get("ETag")
	}
	return etags
}

func uploadInParts(t *testing.T, c *gateways.S3, target, content string) {
	upload := target + "?uploadId=" + wantS3(t, c, "200", "POST", target+"?uploads", "").Field("UploadId")
	etag := wantS3(t, c, "200", "PUT", upload+"&partNumber=1", content).Header.Get("ETag")
	wantS3(t, c, "200", "POST", upload, string(gateways.Completion(etag)))
}

func changeThroughMount(t *testing.T, box string) {
	file, err := os.OpenFile(box+"appended", os.O_WRONLY|os.O_APPEND, 0)
	check(t, err)
	_, err = file.WriteString("more")
	check(t, errors.Join(err, file.Close(), os.WriteFile(box+"native", []byte("other"), 0o644), os.Truncate(box+"cut", 1),
		os.Rename(box+"moved", box+"replaced"), os.Remove(box+"removed")))
	if os.Rename(box+"a", box+"../out") == nil || os.Rename(box, box+"../out") == nil {
		t.Error("a directory with locked versions was moved")
	}
	check(t, os.RemoveAll(box+"a"))
}

func (g *gateway) sftpClient() *sftp.Client {
	t := g.site.t
	text, err := os.ReadFile(g.site.Path("host-key"))
	check(t, err)
	host, err := ssh.ParsePrivateKey(text)
	check(t, err)
	conn, err := ssh.Dial("tcp", "127.0.0.1:"+g.sftp, &ssh.ClientConfig{User: "alice", Auth: []ssh.AuthMethod{ssh.Password(g.site.key)}, HostKeyCallback: ssh.FixedHostKey(host.PublicKey())})
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // the gateway may have ended first
	c, err := sftp.NewClient(conn)
	check(t, err)
	return c
}

// TestAPolicyBindsTheMountAndSFTP continues TestOnePolicyBindsEveryProtocol of gateway/s3.
func TestAPolicyBindsTheMountAndSFTP(t *testing.T) {
	t.Parallel()
	s := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	g := s.gateway("gateway")
	c, denied := g.caller(), []string{"GetObject", "PutObject", "DeleteObject", "GetObjectTorrent"} // the last binds no file system
	wantS3(t, c, "200", "PUT", "/box", "")
	var statements []string
	for _, action := range denied {
		wantS3(t, c, "200", "PUT", "/box/sftp/"+action, "x")
		wantS3(t, c, "200", "PUT", "/box/mount/"+action, "x")
		statements = append(statements, fmt.Sprintf(`{"Effect":"Deny","Principal":"*","Action":"s3:%s","Resource":"arn:aws:s3:::box/*/%[1]s"}`, action))
	}
	wantS3(t, c, "204", "PUT", "/box?policy", `{"Statement":[`+strings.Join(statements, ",")+`]}`)
	try := func(t *testing.T, dir string, open func(string, int) (io.ReadWriteCloser, error), remove func(string) error) {
		for _, name := range denied {
			file, get := open(dir+name, os.O_RDONLY)
			if get == nil {
				_, get = io.ReadAll(file)
				get = errors.Join(get, file.Close())
			}
			file, put := open(dir+name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
			if put == nil {
				_, put = file.Write([]byte("y"))
				put = errors.Join(put, file.Close())
			}
			for action, err := range map[string]error{"GetObject": get, "PutObject": put, "DeleteObject": remove(dir + name)} {
				if action == "PutObject" && name == "GetObject" { // an edit in place also reads
					continue
				}
				if action == name && !errors.Is(err, fs.ErrPermission) || action != name && err != nil {
					t.Errorf("%s where %s is denied: %v", action, name, err)
				}
			}
		}
	}
	remote := g.sftpClient()
	try(t, "/s3/box/sftp/", func(name string, flags int) (io.ReadWriteCloser, error) { return remote.OpenFile(name, flags) }, remote.Remove)
	t.Run("mount", func(t *testing.T) {
		alice := *s
		alice.t, alice.env = t, []string{"DFS_KEY=" + s.key}
		try(t, alice.mount().dir+"/s3/box/mount/", func(name string, flags int) (io.ReadWriteCloser, error) { return os.OpenFile(name, flags, 0o644) }, os.Remove)
	})
}
