package scenario

import (
	"strings"
)

// area is a directory that users work in. Each has its own storage policy.
type area = string

const (
	versionedBucket = "kept"        // with object lock
	expiringBucket  = "temp"        // with a lifecycle rule
	secretArea      = "/s3/team/hr" // which the bucket policy denies to bob
)

var areas = []area{"/users/a", "/users/b", "/s3/inbox/d", "/s3/owned/d", "/s3/kept/d", "/s3/temp/d", "/s3/team/d", secretArea}

// user is the name of a key.
type user string

const (
	root   user = "root"   // an admin, for the operator's S3 requests and for checks
	alice  user = "alice"  // has grants, and a mount
	bob    user = "bob"    // the same, but is denied secretArea
	olga   user = "olga"   // owns a bucket
	pat    user = "pat"    // may use a bucket by the policy of the key
	rita   user = "rita"   // may only read
	runner user = "runner" // makes off-site copies
)

var (
	people     = []user{alice, bob, olga, pat, rita}
	mountUsers = []user{alice, bob}
	grants     = map[user][]string{
		root:   {"admin"},
		alice:  {"write:/users", "write:/s3"},
		bob:    {"write:/users", "write:/s3"},
		olga:   {"buckets:/s3"},
		pat:    {"read:/elsewhere"},
		rita:   {"read:/s3"},
		runner: {"backup:/"},
	}
)

// mayRead is docs/security.md for these users. Denies cover snapshots, and allows do not.
func (u user) mayRead(name string) bool {
	switch u {
	case bob:
		return !strings.HasPrefix(snapshotPart.ReplaceAllString(name, ""), secretArea+"/")
	case olga:
		return bucketOf(name) == "owned"
	case pat:
		return bucketOf(name) == "inbox"
	case rita:
		return strings.HasPrefix(name, "/s3/")
	}
	return true
}

func (u user) mayWrite(name string) bool { return u != rita && u.mayRead(name) }

const (
	allowInbox = `{"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::inbox","arn:aws:s3:::inbox/*"]}`
	denyBob    = `{"Effect":"Deny","Principal":{"AWS":"bob"},"Action":"s3:*","Resource":"arn:aws:s3:::team/hr/*"}`
)

// idleDenies are common statements that match no request of this test.
var idleDenies = []string{
	`{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::team/*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}`,
	`{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::team/*","Condition":{"NotIpAddress":{"aws:SourceIp":["10.0.0.0/8","127.0.0.0/8"]}}}`,
	`{"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::team/*","Condition":{"StringEquals":{"s3:x-amz-acl":"public-read"}}}`,
}

func policyOf(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

func createUsersAndAreas(r *run) {
	r.insist("attach a policy to a key", func() error {
		_, err := r.as(root).dfs(policyOf(allowInbox), "admin", "key", "policy", string(pat), "-")
		return err
	})
	r.createBucket(olga, "owned")
	r.createBucket(root, versionedBucket, "X-Amz-Bucket-Object-Lock-Enabled", "true")
	r.must(append([]string{"mkdir", "-p"}, areas...)...)
	r.configure("/team?policy", policyOf(denyBob))
	for _, dir := range r.areas {
		setStoragePolicyOf(r, dir)
	}
}
