//go:build linux

package protocols

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// s3Request is a kind of request. In its texts, B stands for a bucket and K for a key.
type s3Request struct {
	name, method, target, body string
	headers                    []string
}

const (
	someTags  = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
	someRule  = "<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status><Filter><Prefix>x</Prefix></Filter><Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>"
	someParts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>0cc175b9c0f1b6a831c399e269772661</ETag></Part></CompleteMultipartUpload>"
	noUpload  = "0123456789abcdef0123456789abcdef"
)

var s3Requests = []s3Request{
	{name: "GetObject", method: "GET", target: "/B/K"},
	{name: "GetObject, a range", method: "GET", target: "/B/K", headers: []string{"Range", "bytes=1-2"}},
	{name: "GetObject, beyond the end", method: "GET", target: "/B/K", headers: []string{"Range", "bytes=100-"}},
	{name: "GetObject, If-Match", method: "GET", target: "/B/K", headers: []string{"If-Match", `"other"`}},
	{name: "GetObject, If-None-Match", method: "GET", target: "/B/K", headers: []string{"If-None-Match", fmt.Sprintf(`"%x"`, md5.Sum([]byte("content")))}},
	{name: "GetObject, a wrong version", method: "GET", target: "/B/K?versionId=wrong"},
	{name: "HeadObject", method: "HEAD", target: "/B/K"},
	{name: "PutObject", method: "PUT", target: "/B/K", body: "content"},
	{name: "PutObject, Expect", method: "PUT", target: "/B/K", body: "content", headers: []string{"Expect", "100-continue"}},
	{name: "PutObject, If-None-Match", method: "PUT", target: "/B/K", body: "content", headers: []string{"If-None-Match", "*"}},
	{name: "PutObject, a wrong digest", method: "PUT", target: "/B/K", body: "content", headers: []string{"Content-MD5", "1B2M2Y8AsgTpgAmY7PhCfg=="}},
	{name: "CopyObject", method: "PUT", target: "/B/stage/copy", headers: []string{"X-Amz-Copy-Source", "/box/K"}},
	{name: "DeleteObject", method: "DELETE", target: "/B/K"},
	{name: "DeleteObjects", method: "POST", target: "/B?delete", body: "<Delete><Object><Key>K</Key></Object></Delete>"},
	{name: "GetObjectTagging", method: "GET", target: "/B/K?tagging"},
	{name: "PutObjectTagging", method: "PUT", target: "/B/K?tagging", body: someTags},
	{name: "CreateMultipartUpload", method: "POST", target: "/B/K?uploads"},
	{name: "UploadPart", method: "PUT", target: "/B/K?partNumber=1&uploadId=" + noUpload, body: "a"},
	{name: "ListParts", method: "GET", target: "/B/K?uploadId=" + noUpload},
	{name: "CompleteMultipartUpload", method: "POST", target: "/B/K?uploadId=" + noUpload, body: someParts},
	{name: "AbortMultipartUpload", method: "DELETE", target: "/B/K?uploadId=" + noUpload},
	{name: "ListObjects", method: "GET", target: "/B"},
	{name: "ListObjectsV2, a prefix", method: "GET", target: "/B?list-type=2&prefix=stage%2F&delimiter=%2F"},
	{name: "ListObjectVersions", method: "GET", target: "/B?versions"},
	{name: "ListMultipartUploads", method: "GET", target: "/B?uploads"},
	{name: "ListBuckets", method: "GET", target: "/"},
	{name: "HeadBucket", method: "HEAD", target: "/B"},
	{name: "CreateBucket", method: "PUT", target: "/box"},
	{name: "DeleteBucket", method: "DELETE", target: "/B"},
	{name: "GetBucketLocation", method: "GET", target: "/B?location"},
	{name: "GetBucketVersioning", method: "GET", target: "/B?versioning"},
	{name: "GetBucketPolicy", method: "GET", target: "/B?policy"},
	{name: "GetBucketTagging", method: "GET", target: "/B?tagging"},
	{name: "PutBucketTagging", method: "PUT", target: "/B?tagging", body: someTags},
	{name: "GetBucketLifecycleConfiguration", method: "GET", target: "/B?lifecycle"},
	{name: "PutBucketLifecycleConfiguration", method: "PUT", target: "/B?lifecycle", body: someRule},
	{name: "GetBucketCors", method: "GET", target: "/B?cors"},
	{name: "GetObjectLockConfiguration", method: "GET", target: "/B?object-lock"},
	{name: "a preflight", method: "OPTIONS", target: "/B/K", headers: []string{"Origin", "https://app.test", "Access-Control-Request-Method", "PUT"}},
}

func (r s3Request) send(t *testing.T, c *gateways.S3, bucket, key string, presigned bool) string {
	fill := strings.NewReplacer("/B", "/"+bucket, "/K", "/"+gateways.Escape(key)).Replace
	body, target, headers := strings.Replace(r.body, ">K<", ">"+key+"<", 1), fill(r.target), []string{}
	if strings.HasPrefix(body, "<") {
		sum := md5.Sum([]byte(body))
		headers = append(headers, "Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	for _, text := range r.headers {
		headers = append(headers, fill(text))
	}
	if presigned && c.Name != "" && len(headers) == 0 {
		var err error
		target, err = c.Presign(t.Context(), r.method, target, time.Now())
		check(t, err)
		c = gateways.Caller(t, c.URL, "", "")
	}
	a := c.Do(t.Context(), r.method, target, []byte(body), headers...)
	check(t, a.Err)
	if a.Status == 200 && a.Field("Code") != "" { // of an item of DeleteObjects
		return "200 " + a.Field("Code")
	}
	return a.Result()
}

// limitedPolicy is what an application for one prefix commonly has.
const limitedPolicy = `{"Version":"2012-10-17","Statement":[
{"Effect":"Allow","Action":["s3:GetObject","s3:PutObject","s3:DeleteObject","s3:GetObjectTagging","s3:PutObjectTagging","s3:AbortMultipartUpload","s3:ListMultipartUploadParts"],"Resource":["arn:aws:s3:::box/stage/*"]},
{"Effect":"Allow","Action":["s3:ListBucket"],"Resource":["arn:aws:s3:::box"],"Condition":{"StringLike":{"s3:prefix":["stage/*"]}}},
{"Effect":"Allow","Action":["s3:GetBucketLocation"],"Resource":["arn:aws:s3:::box"]}]}`

// The keys have the same secret in both stores. Here, "granted" has a grant in place of limitedPolicy.
const (
	commonSecret = "the-same-secret"
	setUpMinIO   = `
mc admin policy create old limited limited.json
mc admin policy create old listening listening.json
for user in good limited listening granted removed disabled; do mc admin user add old $user $SECRET; done
for user in limited granted; do mc admin policy attach old limited --user $user; done
mc admin policy attach old listening --user listening
for user in good removed disabled; do mc admin policy attach old readwrite --user $user; done`
	setUpDFS = `
for user in good removed disabled; do echo $user $SECRET; done | dfs admin key import --grant own:/s3
echo granted $SECRET | dfs admin key import --grant write:/s3/box/stage
for user in limited listening; do echo $user $SECRET | dfs admin key import; dfs admin key policy $user $user.json; done
dfs admin config set s3-cors-origins '*'
dfs admin config set s3-trim-leading-slash true`
	revokeKeys = `
mc admin user rm old removed; mc admin user disable old disabled
dfs admin key rm removed; dfs admin key disable disabled`
)

// behindNginx returns the URL of a proxy with the settings that MinIO's users commonly have.
func behindNginx(t *testing.T, upstream string) string {
	dir, port := t.TempDir(), freePort(t)
	config := fmt.Sprintf(`daemon off; master_process off; pid pid; error_log stderr; events {}
http { access_log off; client_body_temp_path body; proxy_temp_path proxy; client_max_body_size 0; ignore_invalid_headers off;
  server { listen 127.0.0.1:%s; location / { proxy_pass %s; proxy_http_version 1.1; proxy_set_header Connection "";
    proxy_set_header Host $http_host; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; proxy_set_header X-Forwarded-Proto $scheme; } } }`, port, upstream)
	check(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600))
	nginx := exec.CommandContext(t.Context(), "nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf")
	nginx.Stderr, nginx.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, nginx.Start())
	t.Cleanup(func() { _ = nginx.Wait() }) // it is killed
	return "http://127.0.0.1:" + port
}

// knownDifferences reads the manual's table. A row names requests, MinIO's response and ours.
func knownDifferences(t *testing.T) (explains func(request, theirs, ours string) bool) {
	page, err := os.ReadFile("../../docs/dev/s3-suites.md")
	check(t, err)
	return func(request, theirs, ours string) bool {
		operation, _, _ := strings.Cut(request, ",")
		for line := range strings.Lines(string(page)) {
			cells := strings.Split(strings.ReplaceAll(line, "`", ""), "|")
			has := func(cell int, text string) bool {
				return slices.Contains(strings.Split(strings.TrimSpace(cells[cell]), ", "), text)
			}
			if len(cells) == 6 && has(1, operation) && has(2, theirs) && has(3, ours) {
				return true
			}
		}
		return false
	}
}

// killLeader returns when a server that has not led serves a caller again.
func killLeader(s *site, gateway string, c *gateways.S3) {
	for s.Leader() == gateway { // it has been elected meanwhile
		check(s.t, s.Command("admin", "transfer", s.Others(gateway)[0]).Run())
	}
	s.Kill(s.Leader())
	s.WaitUntil("another server leads", func() bool { return c.Do(s.t.Context(), "HEAD", "/box/kept", nil).OK() == nil })
}

// TestSameResponsesAsMinIO sends the same random requests to both stores, directly and through nginx.
// Each difference in status or error code must be in the table of docs/dev/s3-suites.md. Listeners must
// hear the same events at both, although our leader is killed halfway.
func TestSameResponsesAsMinIO(t *testing.T) {
	if !*otherStoresFlag {
		t.Skip("run by 'make suite NAME=import-stores', in a network namespace of its own")
	}
	need(t, "minio", "mc", "nginx")
	minio := peers.MinIOOn(t, t.TempDir())
	s := &site{Bed: faults.New(t, faults.Options{Servers: make([]faults.Server, 3)}), t: t}
	home := t.TempDir()
	check(t, os.WriteFile(filepath.Join(home, "limited.json"), []byte(limitedPolicy), 0o600))
	check(t, os.WriteFile(filepath.Join(home, "listening.json"), []byte(listeningPolicy), 0o600))
	check(t, os.Symlink(s.Command().Path, filepath.Join(home, "dfs")))
	operate := func(script string) {
		alias := "MC_HOST_old=" + strings.Replace(minio.URL, "//", "//"+minio.Name+":"+minio.Key+"@", 1)
		run(t, home, append(s.Command().Env, "HOME="+home, "PATH="+home+":"+os.Getenv("PATH"), "SECRET="+commonSecret, alias), "bash", "-euc", script)
	}
	operate(setUpMinIO + setUpDFS)
	gateway := s.Others(s.Leader())[0]
	ours := strings.Replace(s.S3URL(gateway), "https:", "http:", 1)
	routes := [][2]string{{minio.URL, ours}, {behindNginx(t, minio.URL), behindNginx(t, ours)}}
	keys := []string{"stage/a", "stage/b c+ü", "/stage/slash", "prod/a", "prod/b"}
	for _, url := range slices.Concat(routes[0][:], routes[1][:]) {
		for _, user := range []string{"removed", "disabled"} { // so that both stores have seen them
			c := gateways.Caller(t, url, user, commonSecret)
			s.WaitUntil(user+" is served", func() bool { return c.Do(t.Context(), "PUT", "/box/kept", []byte("content")).OK() == nil })
		}
	}
	s.WaitUntil("the settings are in force", func() bool {
		return gateways.Caller(t, ours, "good", commonSecret).Do(t.Context(), "GET", "/box//kept", nil).OK() == nil
	})
	operate(revokeKeys)

	callers := make(map[string]*gateways.S3)
	caller := func(url, user string) *gateways.S3 {
		if callers[url+user] == nil {
			name, mistake, _ := strings.Cut(user, " with ")
			callers[url+user] = gateways.Caller(t, url, name, commonSecret+mistake)
		}
		return callers[url+user]
	}
	users := []string{"good", "good", "good", "limited", "limited", "granted", "granted", "removed", "disabled", "unknown", "good with a wrong secret", ""}
	random, explains := faults.Random(t), knownDifferences(t)
	differences, results := make(map[string]int), make(map[string]bool)
	rounds, heard := faults.Rounds(6000), listenAtBoth(s, routes[0])
	for round := range rounds {
		if round == rounds/2 {
			heard.causeOtherEvents()
			killLeader(s, gateway, caller(ours, "good"))
			heard.causeOtherEvents()
		}
		r, user, key, route := pick(random, s3Requests), pick(random, users), pick(random, keys), pick(random, routes)
		bucket, presigned := pick(random, []string{"box", "box", "box", "none"}), random.IntN(4) == 0
		idle := r.name == "DeleteObjects" && caller(minio.URL, "good").Do(t.Context(), "HEAD", "/box/"+gateways.Escape(key), nil).Status == 404
		theirs := r.send(t, caller(route[0], user), bucket, key, presigned)
		got := r.send(t, caller(route[1], user), bucket, key, presigned)
		results[got] = true
		if idle && theirs == "200" {
			heard.idleDeletes[strings.TrimLeft(key, "/")]++
		}
		if got != theirs && !explains(r.name, theirs, got) {
			differences[fmt.Sprintf("%s: MinIO says %s, and we say %s (bucket %s, key %q)", r.name, theirs, got, bucket, user)]++
		}
	}
	heard.compare()
	for _, difference := range slices.Sorted(maps.Keys(differences)) {
		t.Errorf("%d times: %s", differences[difference], difference)
	}
	t.Logf("the responses were: %s", strings.Join(slices.Sorted(maps.Keys(results)), ", "))
}
