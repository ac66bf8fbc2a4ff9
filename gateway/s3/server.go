package s3

import (
	"cmp"
	"net/http"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const defaultRegion = "us-east-1"

// Config says how the face looks.
type Config struct {
	Root   string // the directory that holds the buckets; "" for /s3
	Region string // that requests are signed for; "" for us-east-1
	Domain string // for requests to BUCKET.DOMAIN; "" for none
	// DisksEncrypted is the operator's statement that all disks of the cluster are encrypted.
	// Only then are requests for server-side encryption with AES256 accepted.
	DisksEncrypted bool
	// ACLs gives new buckets the ownership ObjectWriter, so that the ACLs of objects count.
	ACLs bool
}

// Face is a gateway.Face.
type Face struct {
	gate   *gateway.Gate
	config Config
	root   dfs.Path

	signingKeys *lru.Cache[[2]string, []byte] // by secret and scope
}

// New returns the face. Errors: dfs.Invalid.
func New(gate *gateway.Gate, config Config) (*Face, error) {
	root, err := dfs.ParsePath(cmp.Or(config.Root, dfs.BucketsDir))
	if err != nil {
		return nil, err
	}
	if !gate.Keyless() && !gate.HasCredential() {
		return nil, dfs.Errorf(dfs.Invalid, "to check signatures of S3 the gateway must look keys up: give it --secret-file, or a key with admin or own in DFS_KEY_FILE")
	}
	config.Region = cmp.Or(config.Region, defaultRegion)
	f := &Face{gate: gate, config: config, root: root}
	f.signingKeys, _ = lru.New[[2]string, []byte](1024) // it fails only for a size below 1
	return f, nil
}

// Serve implements gateway.Face.
func (f *Face) Serve(x *gateway.Exchange) error {
	x.Context = client.WithoutLinks(x.Context) // they would lead out of the bucket that a URL was signed for
	c := &call{Exchange: x, face: f, header: x.Request.Header}
	c.values = c.firstValues[:0]
	c.set("X-Amz-Request-Id", x.ID)
	c.set("X-Amz-Id-2", x.ID)
	if c.header[dfs.HeaderIdentity] != nil {
		c.set(dfs.HeaderIdentity, f.gate.Own.ClusterID()+" "+f.root.String())
	}
	err := c.serve()
	if c.identity.accessKey != "" && dfs.CodeOf(err) == dfs.Unauthenticated {
		f.gate.ForgetSigner(c.identity.accessKey)
	}
	return err
}

// Refuse implements gateway.Face.
func (f *Face) Refuse(x *gateway.Exchange, err error) {
	answer := refusal(err)
	x.Header().Set("X-Amz-Request-Id", x.ID)
	x.Header().Set("X-Amz-Id-2", x.ID)
	for _, h := range answer.headers {
		x.Header().Set(h.name, h.value)
	}
	if answer.status == http.StatusNotModified {
		x.WriteHeader(answer.status)
		return
	}
	x.Reply(answer.status, xmlType, answer.body(x.ID))
}
