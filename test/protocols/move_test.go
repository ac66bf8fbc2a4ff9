//go:build linux

package protocols

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

var (
	movedBuckets = []string{"box", "shop"} // shop has suspended versioning, so its objects have the version null
	movedKeys    = []string{"a", "private/a", "home/user0/a"}

	objectActions = strings.Fields(`GetObject GetObject PutObject PutObject DeleteObject GetObjectTagging PutObjectTagging DeleteObjectTagging
		GetObjectVersion DeleteObjectVersion GetObjectVersionTagging PutObjectVersionTagging`)
	bucketActions = strings.Fields(`ListBucket ListBucket ListBucketVersions PutBucketTagging PutLifecycleConfiguration`)
	actionsOfKeys = slices.Concat(objectActions, bucketActions, []string{"*", "*", "*", "Get*", "Delete*"})
)

// triedRequests are what each credential tries. They read or change objects, or change a bucket. The
// table in docs/dev/s3-suites.md says who else sees the settings of a bucket here.
var triedRequests = []s3Request{
	{name: "GetObject", method: "GET", target: "/B/K"},
	{name: "PutObject", method: "PUT", target: "/B/K", body: "new"},
	{name: "DeleteObject", method: "DELETE", target: "/B/K"},
	{name: "HeadObject", method: "HEAD", target: "/B/K"},
	{name: "CopyObject", method: "PUT", target: "/B/copy", headers: []string{"X-Amz-Copy-Source", "/box/K"}},
	{name: "DeleteObjects", method: "POST", target: "/B?delete", body: "<Delete><Object><Key>K</Key></Object></Delete>"},
	{name: "CreateMultipartUpload", method: "POST", target: "/B/K?uploads"},
	{name: "GetObjectTagging", method: "GET", target: "/B/K?tagging"},
	{name: "PutObjectTagging", method: "PUT", target: "/B/K?tagging", body: someTags},
	{name: "PutObjectTagging, of none", method: "PUT", target: "/B/K?tagging", body: "<Tagging><TagSet></TagSet></Tagging>"},
	{name: "DeleteObjectTagging", method: "DELETE", target: "/B/K?tagging"},
	{name: "GetObject, of a version", method: "GET", target: "/B/K?versionId=null"},
	{name: "GetObjectTagging, of a version", method: "GET", target: "/B/K?tagging&versionId=null"},
	{name: "PutObjectTagging, of a version", method: "PUT", target: "/B/K?tagging&versionId=null", body: someTags},
	{name: "DeleteObject, of a version", method: "DELETE", target: "/B/K?versionId=null"},
	{name: "ListObjects", method: "GET", target: "/B"},
	{name: "ListObjects, a prefix", method: "GET", target: "/B?list-type=2&prefix=private%2F"},
	{name: "ListObjectVersions", method: "GET", target: "/B?versions"},
	{name: "PutBucketTagging", method: "PUT", target: "/B?tagging", body: someTags},
	{name: "PutBucketLifecycleConfiguration", method: "PUT", target: "/B?lifecycle", body: someRule},
}

// move is a MinIO with random users, and the cluster that they move to.
type move struct {
	*site
	t      *testing.T
	random *rand.Rand
	home   string
	env    []string
	roots  [2]*gateways.S3 // at MinIO, and here

	users, groups, policies, accessKeys []string
	tried                               [][2]string // every access key ID and secret that there has been
	documents                           int
}

// minioCaller reuses no connection, because MinIO now and then resets one after a rejection.
func minioCaller(url, id, secret string) *gateways.S3 {
	return gateways.NewS3(url, id, secret).Over(&http.Client{Transport: &http.Transport{DisableKeepAlives: true}})
}

// shell returns what a script prints. The exit code 1 is accepted from a script that ends with an import of keys.
func (m *move) shell(format string, args ...any) string {
	script := fmt.Sprintf(format, args...)
	cmd := exec.CommandContext(m.t.Context(), "bash", "-euc", script)
	cmd.Dir = m.home
	cmd.Env = m.env
	out, err := cmd.CombinedOutput()
	m.t.Logf("$ %s\n%s", script, out)
	if err != nil && !(strings.Contains(script, "key import old") && cmd.ProcessState.ExitCode() == 1) {
		m.t.Fatal(err)
	}
	return string(out)
}

// document writes a policy of random statements, and returns the name of its file.
func (m *move) document(statement func() map[string]any) string {
	var statements []any
	for i := range 1 + m.random.IntN(4) {
		s := statement()
		s["Effect"] = "Allow"
		if i > 0 && m.random.IntN(3) == 0 {
			s["Effect"] = "Deny"
		}
		if m.random.IntN(8) == 0 {
			s["Condition"] = map[string]any{"IpAddress": map[string]string{"aws:SourceIp": pick(m.random, []string{"127.0.0.0/8", "10.0.0.0/8"})}}
		}
		statements = append(statements, s)
	}
	text, err := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": statements})
	check(m.t, err)
	m.documents++
	name := fmt.Sprint(m.documents, ".json")
	m.t.Logf("%s: %s", name, text)
	check(m.t, os.WriteFile(filepath.Join(m.home, name), text, 0o600))
	return name
}

// some returns one to three of the texts, each with a prefix.
func (m *move) some(prefix string, texts []string) (chosen []string) {
	for range 1 + m.random.IntN(3) {
		chosen = append(chosen, prefix+pick(m.random, texts))
	}
	return chosen
}

func (m *move) keyPolicy() string {
	return m.document(func() map[string]any {
		resources := []string{"*", "box", "box/*", "box/private/*", "shop", "shop/*", "sh*", "*/private/*", "shop/home/${aws:username}/*"}
		return map[string]any{"Action": m.some("s3:", actionsOfKeys), "Resource": m.some("arn:aws:s3:::", resources)}
	})
}

func (m *move) setBucketPolicy(bucket string) {
	m.shell("mc anonymous set-json %s old/%s", m.document(func() map[string]any {
		s := map[string]any{"Principal": map[string]any{"AWS": []string{pick(m.random, []string{"*", "*", "*", "user0", "arn:aws:iam:::user/user1"})}}}
		s["Action"] = m.some("s3:", objectActions)
		s["Resource"] = m.some("arn:aws:s3:::"+bucket, []string{"/*", "/private/*", "/home/*"})
		if m.random.IntN(4) == 0 {
			s["Action"] = m.some("s3:", bucketActions)
			s["Resource"] = "arn:aws:s3:::" + bucket
		}
		return s
	}), bucket)
}

func (m *move) newSecret(id string) string {
	secret := fmt.Sprint("the-secret-", len(m.tried))
	m.tried = append(m.tried, [2]string{id, secret})
	return secret
}

func (m *move) addAccessKey(parent string) {
	id := fmt.Sprint("access", len(m.tried))
	flags := ""
	if m.random.IntN(3) > 0 {
		flags += " --policy " + m.keyPolicy()
	}
	if m.random.IntN(3) == 0 {
		flags += " --expiry " + time.Now().AddDate(0, 1, 0).Format(time.DateOnly)
	}
	m.shell("mc admin user svcacct add old %s --access-key %s --secret-key %s%s", parent, id, m.newSecret(id), flags)
	m.accessKeys = append(m.accessKeys, id)
}

func (m *move) putObjects(root *gateways.S3) {
	for _, bucket := range movedBuckets {
		for _, key := range movedKeys {
			check(m.t, root.Do(m.t.Context(), "PUT", "/"+bucket+"/"+key, []byte("old")).OK())
		}
	}
}

func (m *move) populate() {
	m.shell("mc mb old/shop; mc version enable old/shop; mc version suspend old/shop")
	for _, bucket := range movedBuckets {
		m.setBucketPolicy(bucket)
	}
	m.putObjects(m.roots[0])
	for i := range 5 {
		m.policies = append(m.policies, fmt.Sprint("policy", i))
		m.shell("mc admin policy create old policy%d %s", i, m.keyPolicy())
	}
	m.users = []string{"user0", "user1", "user2", "user3", "user4", "ann@example.com"}
	for _, user := range m.users {
		m.shell("mc admin user add old %s %s; mc admin policy attach old %s --user %[1]s", user, m.newSecret(user), pick(m.random, append(m.policies, "readwrite", "readonly")))
	}
	m.groups = []string{"group0", "group1"}
	for _, group := range m.groups {
		m.shell("mc admin group add old %s %s; mc admin policy attach old %s --group %[1]s", group, strings.Join(m.some("", m.users), " "), pick(m.random, m.policies))
	}
	for range 3 {
		m.addAccessKey(m.roots[0].Name)
		m.addAccessKey(pick(m.random, m.users))
	}
}

// change makes each kind of change once, to something random. The removals come last.
func (m *move) change() {
	user, accessKey := pick(m.random, m.users), pick(m.random, m.accessKeys)
	m.shell("mc admin user add old %s %s", user, m.newSecret(user))
	m.shell("mc admin user svcacct edit old %s --policy %s", accessKey, m.keyPolicy())
	m.addAccessKey(pick(m.random, m.users))
	m.shell("mc admin policy create old %s %s", pick(m.random, m.policies), m.keyPolicy())
	m.shell("mc admin group disable old %s", pick(m.random, m.groups))
	m.setBucketPolicy(pick(m.random, movedBuckets))
	private := pick(m.random, movedBuckets)
	if a := m.roots[0].Do(m.t.Context(), "DELETE", "/"+private+"?policy", nil); a.Result() != "204" {
		m.t.Fatalf("the policy of %s stays: %s", private, a)
	}
	m.shell("mc admin user svcacct disable old %s", pick(m.random, m.accessKeys))
	m.shell("mc admin user svcacct rm old %s", pick(m.random, m.accessKeys))
	m.shell("mc admin user disable old %s", pick(m.random, m.users))
	m.shell("mc admin user rm old %s", pick(m.random, m.users))
}

var (
	givenPolicy   = regexp.MustCompile(`s3://(\w+): its bucket policy;.*'dfs bucket policy': (\{.*\})`)
	earlierPolicy = regexp.MustCompile(`s3://(\w+) has no bucket policy to take over`)
	stillWorks    = regexp.MustCompile(`(?m)^(?:keep (\S+): |skip (\S+): it still works here)`)
	notImported   = regexp.MustCompile(`(?m)^skip (\S+): `)
)

// followManual takes the steps of docs/migrate.md, and returns what the import of keys has said.
func (m *move) followManual() string {
	said := m.shell("dfs import s3:// /s3 --overwrite")
	keys := m.shell("rm -f old-iam-info.zip; mc admin cluster iam export old; dfs admin key import old-iam-info.zip --root-user $AWS_ACCESS_KEY_ID")
	m.shell("echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY | dfs admin key import --grant own:/s3")
	for _, found := range givenPolicy.FindAllStringSubmatch(said, -1) {
		check(m.t, os.WriteFile(filepath.Join(m.home, "given.json"), []byte(found[2]), 0o600))
		m.shell("dfs bucket policy %s --file given.json", found[1])
	}
	for _, found := range earlierPolicy.FindAllStringSubmatch(said, -1) {
		m.shell("dfs bucket policy %s --clear", found[1])
	}
	return keys
}

func names(pattern *regexp.Regexp, said, id string) bool {
	return slices.ContainsFunc(pattern.FindAllStringSubmatch(said, -1), func(found []string) bool { return slices.Contains(found[1:], id) })
}

// succeeds sends a request to one store, and puts back what it has deleted.
func (m *move) succeeds(root, c *gateways.S3, r s3Request, bucket, key string) bool {
	result := r.send(m.t, c, bucket, key, false)
	if result == "200" || result == "204" {
		if strings.HasPrefix(r.name, "DeleteObject") && r.name != "DeleteObjectTagging" {
			check(m.t, root.Do(m.t.Context(), "PUT", "/"+bucket+"/"+key, []byte("old")).OK())
		}
		return true
	}
	if !strings.HasPrefix(result, "403") && result != "200 AccessDenied" && result != "200 InvalidAccessKeyId" && result != "200 SignatureDoesNotMatch" {
		m.t.Errorf("%s of %s/%s by %q at %s: %s", r.name, bucket, key, c.Name, c.URL, result)
	}
	return false
}

// compare has every credential, and a caller without one, try all requests at both stores.
func (m *move) compare(said string) {
	m.putObjects(m.roots[1]) // imported versions have new IDs, and the requests name the version null
	counts := make(map[string]int)
	for _, pair := range append(m.tried, [2]string{}) {
		id := pair[0]
		theirs, ours := minioCaller(m.roots[0].URL, id, pair[1]), gateways.Caller(m.t, m.roots[1].URL, id, pair[1])
		for _, bucket := range movedBuckets {
			for i, key := range movedKeys {
				for n, r := range triedRequests {
					namesKey := strings.Contains(fmt.Sprint(r.target, r.body, r.headers), "/K") || r.name == "DeleteObjects"
					if i > 0 && !namesKey || bucket != "shop" && strings.Contains(r.target, "versionId") {
						continue
					}
					there, here := m.succeeds(m.roots[0], theirs, r, bucket, key), m.succeeds(m.roots[1], ours, r, bucket, key)
					counts[fmt.Sprintf("there %t and here %t", there, here)]++
					switch {
					case here && !there && !names(stillWorks, said, id):
						m.t.Errorf("%q gains %s of %s/%s", id, r.name, bucket, key)
					case there && !here && n < 3 && !names(notImported, said, id) && (id != "" || r.method == "GET"):
						m.t.Errorf("%q loses %s of %s/%s", id, r.name, bucket, key)
					}
				}
			}
		}
	}
	for _, result := range slices.Sorted(maps.Keys(counts)) {
		m.t.Logf("%d requests succeed %s", counts[result], result)
	}
	if counts["there true and here true"] == 0 || counts["there false and here false"] == 0 {
		m.t.Error("the policies tell nothing apart")
	}
}

// TestNobodyGainsARightByTheMove imports random users, groups, access keys and bucket policies from a real
// MinIO, changes them there, and imports again. No request succeeds here that fails there, unless the
// import has said that its credential still works. Whoever could get, put or delete an object still can.
func TestNobodyGainsARightByTheMove(t *testing.T) {
	if !*otherStoresFlag {
		t.Skip("run by 'make suite NAME=import-stores', in a network namespace of its own")
	}
	need(t, "minio", "mc")
	minio := peers.MinIOOn(t, t.TempDir())
	s := &site{Bed: faults.New(t, faults.Options{Servers: make([]faults.Server, 1)}), t: t}
	m := &move{site: s, t: t, random: faults.Random(t), home: t.TempDir()}
	m.roots = [2]*gateways.S3{minioCaller(minio.URL, minio.Name, minio.Key), gateways.Caller(t, strings.Replace(s.S3URL(s.Leader()), "https:", "http:", 1), minio.Name, minio.Key)}
	check(t, os.Symlink(s.Command().Path, filepath.Join(m.home, "dfs")))
	m.env = append(s.Command().Env, "HOME="+m.home, "PATH="+m.home+":"+os.Getenv("PATH"), "MC_UPDATE=off", "AWS_EC2_METADATA_DISABLED=true", "AWS_REGION=us-east-1",
		"MC_HOST_old="+strings.Replace(minio.URL, "//", "//"+minio.Name+":"+minio.Key+"@", 1),
		"AWS_ENDPOINT_URL="+minio.URL, "AWS_ACCESS_KEY_ID="+minio.Name, "AWS_SECRET_ACCESS_KEY="+minio.Key)
	m.populate()
	m.compare(m.followManual())
	m.change()
	m.compare(m.followManual())
}
