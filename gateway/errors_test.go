package gateway_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	pkgsftp "github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3"
	"github.com/dfs-go/dfs-go/gateway/sftp"
	"github.com/dfs-go/dfs-go/gateway/webdav"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// site is a cluster with a gateway that serves all three protocols.
type site struct {
	*gateways.Bed
	t                       *testing.T
	gateway                 *gateway.Gateway
	s3Protocol, davProtocol gateway.Protocol
	s3, webdav, sftp        string
	keys                    map[string]string
}

func newSite(t *testing.T, change ...func(*gateway.Config)) *site {
	s := &site{Bed: gateways.New(t, inproc.Config{}), t: t, keys: make(map[string]string)}
	s.serve(s.Gateway(change...))
	return s
}

// serve makes a gateway the one that the site's clients use.
func (s *site) serve(gw *gateway.Gateway) {
	s.gateway = gw
	var err error
	s.s3Protocol, err = s3.New(s.gateway, s3.Config{})
	s.must(err)
	s.davProtocol, err = webdav.New(s.gateway, webdav.Config{})
	s.must(err)
	server, err := sftp.New(s.gateway, sftp.Config{HostKeyFile: filepath.Join(s.t.TempDir(), "host-key")})
	s.must(err)
	s.s3 = s.Serve(s.gateway, "s3", s.s3Protocol)
	s.webdav = s.Serve(s.gateway, "webdav", s.davProtocol)
	s.sftp = s.Listen(server.Serve)
}

func (s *site) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) addKey(name string, grants ...string) { s.keys[name] = s.Key(name, grants...) }

func (s *site) store(path string, content []byte, options client.UploadOptions) {
	s.t.Helper()
	options.Overwrite = true
	_, err := s.Operator.Upload(s.t.Context(), path, bytes.NewReader(content), options)
	s.must(err)
}

func (s *site) overS3(key string) *gateways.S3 { return gateways.Caller(s.t, s.s3, key, s.keys[key]) }

// davRequest takes headers as names and values in turn.
func (s *site) davRequest(key, method, url string, headers ...string) *http.Request {
	r, err := http.NewRequestWithContext(s.t.Context(), method, url, nil)
	s.must(err)
	r.SetBasicAuth(key, s.keys[key])
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return r
}

func (s *site) overSFTP(key string) *pkgsftp.Client {
	config := &ssh.ClientConfig{User: key, Auth: []ssh.AuthMethod{ssh.Password(s.keys[key])}, HostKeyCallback: ssh.InsecureIgnoreHostKey()}
	conn, channels, requests, err := ssh.NewClientConn(port.Dial(s.t, s.sftp), s.sftp, config)
	s.must(err)
	c, err := pkgsftp.NewClient(ssh.NewClient(conn, channels, requests))
	s.must(err)
	s.t.Cleanup(func() { _ = conn.Close() }) // the test is over
	return c
}

// result is what each protocol says. "" is for one that is not asked.
type result struct{ s3, webdav, sftp string }

var (
	denied  = result{"403 AccessDenied", "403", "denied"}
	missing = result{"404 NoSuchKey", "404", "missing"}
)

// try does the same to a path below /s3 in the protocols that want names.
func (s *site) try(key, action, path string, want result) (got result) {
	ctx, full := s.t.Context(), "/s3"+path
	if want.s3 != "" {
		method := map[string]string{"read": "GET", "stat": "HEAD", "list": "GET", "write": "PUT", "mkdir": "PUT", "delete": "DELETE"}[action]
		target := path
		if bucket, prefix, _ := strings.Cut(path[1:], "/"); action == "list" {
			target = "/" + bucket + "?prefix=" + prefix
		}
		got.s3 = s.overS3(key).Do(ctx, method, target, nil).Result()
	}
	if want.webdav != "" {
		method := map[string]string{"read": "GET", "stat": "HEAD", "list": "PROPFIND", "write": "PUT", "mkdir": "MKCOL", "delete": "DELETE"}[action]
		r := s.davRequest(key, method, s.webdav+full)
		if action == "list" {
			r.Header.Set("Depth", "1")
		}
		got.webdav = strconv.Itoa(s.overS3("").Fetch(r).Status)
	}
	if want.sftp != "" {
		got.sftp = s.trySFTP(s.overSFTP(key), action, full)
	}
	return got
}

func (s *site) trySFTP(c *pkgsftp.Client, action, path string) string {
	var err error
	var file *pkgsftp.File
	switch action {
	case "read":
		file, err = c.Open(path)
	case "stat":
		_, err = c.Stat(path)
	case "list":
		_, err = c.ReadDir(path)
	case "write":
		file, err = c.Create(path)
	case "mkdir":
		err = c.Mkdir(path)
	case "delete":
		err = c.Remove(path)
	}
	if file != nil {
		err = file.Close()
	}
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, fs.ErrNotExist):
		return "missing"
	case errors.Is(err, fs.ErrPermission):
		return "denied"
	}
	return "failure"
}

// failing is a protocol that fails with one error, which the real face words.
type failing struct {
	gateway.Protocol
	err *error
}

func (f failing) Serve(*gateway.Exchange) error { return *f.err }

// Clients act on an error. After "missing" they begin anew or fill in zeros. SDKs repeat a request after
// 500 and 503, and after the codes RequestTimeout, SlowDown and InternalError, and give up after any other.
func TestErrorsTellClientsWhatToDo(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newSite(t)
		s.store("/s3/data/prod/state", []byte("x"), client.UploadOptions{})
		s.store("/s3/data/drop/there", []byte("x"), client.UploadOptions{})
		s.store("/s3/other/k", []byte("x"), client.UploadOptions{})
		s.addKey("all", "write:/s3")
		s.addKey("stage", "write:/s3/data/stage", "read:/s3/later/public")
		s.addKey("reader", "read:/s3/data")
		s.addKey("adder", "add:/s3")
		s.addKey("maker", "buckets:/s3")
		checkRights(s)
		checkUploads(s)
		checkCodes(s)
	})
}

// It calls the NameNodes with the key of each user, and has to say that it is a gateway.
func TestAGatewayWithoutTheSecretRefusesToo(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newSite(t)
		s.addKey("stage", "write:/s3/data/stage")
		s.store("/s3/data/prod/state", []byte("x"), client.UploadOptions{})
		s.serve(s.Gateway(func(config *gateway.Config) { config.Client.Credential = s.Key("gateway", "read:/pub") }))
		refused := result{"", "403", "denied"}
		for _, c := range []struct {
			action, path string
			want         result
		}{
			{"read", "/data/prod/state", refused},
			{"read", "/data/prod/none", refused},
			{"stat", "/data/prod/state", refused},
			{"list", "/data/prod", refused},
			{"delete", "/data/prod/state", refused},
			{"read", "/data/stage/none", result{"", "404", "missing"}},
			{"write", "/data/stage/new", result{"", "201", "ok"}},
			{"read", "/data/stage/new", result{"", "200", "ok"}},
		} {
			if got := s.try("stage", c.action, c.path, c.want); got != c.want {
				t.Errorf("%s %s: %q; want %q", c.action, c.path, got, c.want)
			}
		}
	})
}

func checkRights(s *site) {
	for _, c := range []struct {
		key, action, path string
		want              result
	}{
		{"all", "read", "/data/none", missing},
		{"all", "read", "/none/k", result{"404 NoSuchBucket", "404", "missing"}},
		{"stage", "read", "/data/stage/none", missing},
		{"reader", "read", "/data/none", missing},
		{"maker", "list", "/none", result{"404 NoSuchBucket", "404", "missing"}},
		{"stage", "stat", "/later", result{"404", "404", "missing"}},

		// What a key may not read is refused, whether it exists or not.
		{"stage", "read", "/data/prod/state", denied},
		{"stage", "read", "/data/prod/none", denied},
		{"stage", "stat", "/data/prod/state", result{"403", "403", "denied"}},
		{"stage", "stat", "/data/prod/none", result{"403", "403", "denied"}},
		{"stage", "read", "/other/k", denied},
		{"stage", "read", "/none/k", denied},
		{"stage", "stat", "/other", result{"403", "403", "denied"}},
		{"stage", "stat", "/none", result{"403", "403", "denied"}},
		{"stage", "list", "/data/prod/", denied},
		{"stage", "list", "/other", denied},
		{"stage", "list", "/none", denied},
		{"stage", "write", "/other/k", denied},
		{"stage", "write", "/none/k", denied},
		{"stage", "mkdir", "/new", denied},
		{"stage", "delete", "/data/prod/state", denied},
		{"stage", "delete", "/other/none", denied},
		{"stage", "delete", "/other", denied},
		{"stage", "read", "/other?location", result{s3: denied.s3}},
		{"stage", "read", "/other?policy", result{s3: denied.s3}},
		{"stage", "read", "/other?versioning", result{s3: denied.s3}},
		{"stage", "read", "/other?uploads", result{s3: denied.s3}},
		{"stage", "read", "/data/prod/state?tagging", result{s3: denied.s3}},
		{"stage", "delete", "/data/prod/state?tagging", result{s3: denied.s3}},
		{"stage", "read", "/data/.snapshot/a/prod/state", denied},
		{"maker", "read", "/data/prod/state", denied},
		{"reader", "write", "/data/new", denied},

		// File clients look before they upload, and must find nothing. A download is refused.
		{"adder", "stat", "/data/drop/there", result{"403", "404", "missing"}},
		{"adder", "stat", "/data", result{s3: "403"}},
		{"adder", "read", "/data/drop/there", denied},
		{"adder", "read", "/data/drop/none", denied},
		{"adder", "write", "/data/drop/there", denied},
	} {
		if got := s.try(c.key, c.action, c.path, c.want); got != c.want {
			s.t.Errorf("%s: %s %s: %q; want %q", c.key, c.action, c.path, got, c.want)
		}
	}

	ctx, stage := s.t.Context(), s.overS3("stage")
	message := func(name string) string {
		r := s.davRequest("stage", "GET", s.webdav+"/s3/other/"+name)
		return strings.ReplaceAll(string(stage.Fetch(r).Body), name, "")
	}
	s.store("/s3/other/folder/file", nil, client.UploadOptions{})
	if there, absent := message("folder"), message("absent"); there != absent {
		s.t.Errorf("a refusal tells what is there: %q and %q", there, absent)
	}
	if a := stage.Do(ctx, "PUT", "/data/stage/copy", nil, "X-Amz-Copy-Source", "/data/prod/state"); a.Result() != denied.s3 {
		s.t.Errorf("a copy of what the key may not read: %s", a)
	}
	own := inproc.ClientWith(s.t, s.Cluster, s.keys["stage"])
	if _, err := own.Stat(ctx, "/s3/data/prod/state"); !errors.Is(err, client.ErrNotFound) {
		s.t.Errorf("the cluster's own API says %v", err)
	}
	_, err := admin.New(s.Operator).RemoveKey(ctx, "reader", false)
	s.must(err)
	for range 2 { // the gateway knows the key at first
		if a := s.overS3("reader").Do(ctx, "GET", "/data/prod/state", nil); a.Result() != "403 InvalidAccessKeyId" {
			s.t.Errorf("a key that was removed: %s", a)
		}
	}
}

func checkUploads(s *site) {
	ctx, all, stage := s.t.Context(), s.overS3("all"), s.overS3("stage")
	begin := func(by *gateways.S3, target string) string {
		return target + "?partNumber=1&uploadId=" + by.Do(ctx, "POST", target+"?uploads", nil).Field("UploadId")
	}
	foreign, own := begin(all, "/data/prod/big"), begin(stage, "/data/stage/big")
	for _, c := range []struct{ method, target, want string }{
		{"PUT", foreign, denied.s3},
		{"DELETE", foreign, denied.s3},
		{"DELETE", own, "204"},
		{"PUT", own, "404 NoSuchUpload"},
		{"DELETE", own, "404 NoSuchUpload"},
	} {
		if a := stage.Do(ctx, c.method, c.target, nil); a.Result() != c.want {
			s.t.Errorf("%s %s: %s; want %s", c.method, c.target, a, c.want)
		}
	}

	stall := func(r *http.Request, size int) string {
		conn := port.Dial(s.t, r.URL.Host)
		fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n", r.Method, r.URL.RequestURI(), r.URL.Host, size)
		s.must(r.Header.Write(conn))
		fmt.Fprint(conn, "\r\nthe beginning")
		s.must(conn.SetReadDeadline(time.Now().Add(time.Minute)))
		response, err := http.ReadResponse(bufio.NewReader(conn), r)
		s.must(err)
		body, err := io.ReadAll(response.Body)
		s.must(err)
		return gateways.Answer{Status: response.StatusCode, Body: body}.Result()
	}
	for _, size := range []int{100, 10 << 20} {
		for _, target := range []string{"/data/stalled", foreign, "/data?tagging"} {
			if size > 100 && target == "/data?tagging" {
				continue
			}
			r, err := all.Request(ctx, "PUT", target, make([]byte, size))
			s.must(err)
			if got := stall(r, size); got != "400 RequestTimeout" {
				s.t.Errorf("S3: %d bytes to %s stall: %s", size, target, got)
			}
		}
		if got := stall(s.davRequest("all", "PUT", s.webdav+"/s3/data/stalled"), size); got != "408" {
			s.t.Errorf("WebDAV: %d bytes stall: %s", size, got)
		}
	}
}

// checkCodes has each of the cluster's codes reach a client.
func checkCodes(s *site) {
	var failure error
	caller := s.overS3("")
	s3URL := s.Serve(s.gateway, "s3", failing{s.s3Protocol, &failure})
	davURL := s.Serve(s.gateway, "webdav", failing{s.davProtocol, &failure})
	coded := func(code dfs.Code) error { return dfs.Errorf(code, "%s", code) }
	for _, c := range []struct {
		err    error
		s3     string
		webdav int
	}{
		{coded(dfs.NotFound), "404 NoSuchKey", 404},
		{coded(dfs.NoSuchKey), "404 NoSuchKey", 404},
		{coded(dfs.NoSuchBucket), "404 NoSuchBucket", 404},
		{coded(dfs.NoSuchVersion), "404 NoSuchVersion", 404},

		// The same request may succeed later.
		{coded(dfs.Unavailable), "503 SlowDown", 503},
		{coded(dfs.Unreachable), "503 SlowDown", 503},
		{coded(dfs.NotLeader), "503 SlowDown", 503},
		{coded(dfs.WrongCluster), "503 SlowDown", 503},
		{coded(dfs.Timeout), "503 SlowDown", 503},
		{coded(dfs.UnknownOutcome), "503 SlowDown", 503},
		{coded(dfs.OverLimit), "503 SlowDown", 503},
		{coded(dfs.Corrupt), "500 InternalError", 500},
		{coded(dfs.Internal), "500 InternalError", 500},

		// Somebody has to act first.
		{coded(dfs.Invalid), "400 InvalidArgument", 400},
		{coded(dfs.TooLarge), "400 EntityTooLarge", 413},
		{coded(dfs.ACLsDisabled), "400 AccessControlListNotSupported", 400},
		{coded(dfs.Unauthenticated), "403 AccessDenied", 401},
		{coded(dfs.Forbidden), "403 AccessDenied", 403},
		{coded(dfs.Retained), "403 AccessDenied", 403},
		{coded(dfs.MethodNotAllowed), "405 MethodNotAllowed", 405},
		{coded(dfs.Exists), "409 OperationAborted", 409},
		{coded(dfs.Conflict), "409 OperationAborted", 409},
		{coded(dfs.Fenced), "409 OperationAborted", 409},
		{coded(dfs.TooLate), "409 OperationAborted", 409},
		{coded(dfs.Locked), "409 OperationAborted", 423},
		{coded(dfs.NotEmpty), "409 BucketNotEmpty", 409},
		{coded(dfs.IsDirectory), "409 ExistingObjectIsDirectory", 409},
		{coded(dfs.NotDirectory), "409 ObjectParentIsFile", 409},
		{coded(dfs.IsSymlink), "409 ObjectParentIsFile", 409},
		{coded(dfs.CrossDevice), "409 InvalidBucketState", 409},
		{coded(dfs.NoSpace), "507 InsufficientStorage", 507},
		{coded(dfs.OverQuota), "507 QuotaExceeded", 507},
		{dfs.TableFull("too many buckets"), "400 TooManyBuckets", 507},
	} {
		failure = c.err
		overS3 := caller.Fetch(s.davRequest("all", "GET", s3URL)).Result()
		overDAV := caller.Fetch(s.davRequest("all", "GET", davURL)).Status
		if overS3 != c.s3 || overDAV != c.webdav {
			s.t.Errorf("%v is %s and %d; want %s and %d", c.err, overS3, overDAV, c.s3, c.webdav)
		}
	}
}
