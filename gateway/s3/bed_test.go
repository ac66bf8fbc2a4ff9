package s3

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// bed is a cluster with a gateway, the bucket /box, and the key of alice, who may write everywhere.
type bed struct {
	*gateways.Bed
	*caller
}

type caller struct {
	*gateways.S3
	t *testing.T
}

func newBed(t *testing.T, config inproc.Config, change ...func(*gateway.Config)) *bed {
	t.Helper()
	b := &bed{Bed: gateways.New(t, config), caller: &caller{t: t}}
	url, key := b.gateway(change...), "anything"
	if !config.Open {
		key = b.Bed.Key("alice", "write:/")
	}
	b.caller = newCaller(t, url, "alice", key)
	b.want("200", "PUT", "/box", nil)
	return b
}

// newAuditedBed also returns the files of the audit logs of the gateway and of the NameNode.
func newAuditedBed(t *testing.T) (*bed, []string) {
	t.Helper()
	atGateway, atNameNode := filepath.Join(t.TempDir(), "gateway"), filepath.Join(t.TempDir(), "namenode")
	b := newBed(t, inproc.Config{Change: func(c *namenode.Config) { inproc.AuditTo(c, atNameNode) }}, func(c *gateway.Config) { c.AuditFile = atGateway })
	return b, []string{atGateway, atNameNode}
}

// gateway starts one more, and returns its URL.
func (b *bed) gateway(change ...func(*gateway.Config)) string {
	return b.gatewayWith(Config{}, change...)
}

func (b *bed) gatewayWith(config Config, change ...func(*gateway.Config)) string {
	gateway := b.Gateway(change...)
	protocol, err := New(gateway, config)
	check(b.t, err)
	return b.Serve(gateway, "s3", protocol)
}

func (b *bed) user(name string, grants ...string) *caller {
	return newCaller(b.t, b.URL, name, b.Bed.Key(name, grants...))
}

// publish lets everybody read below a path.
func (b *bed) publish(path string) {
	b.t.Helper()
	_, err := admin.New(b.Operator).Grant(b.t.Context(), admin.Anonymous, "read:"+path)
	check(b.t, err)
}

// webhook returns the only one of the cluster.
func (b *bed) webhook() admin.Webhook {
	b.t.Helper()
	all, err := admin.New(b.Operator).Webhooks(b.t.Context())
	check(b.t, err)
	return all[0]
}

func newCaller(t *testing.T, url, name, key string) *caller {
	return &caller{gateways.Caller(t, url, name, key), t}
}

func check(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func random(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

// pausing returns a body that calls pause once it has given so many bytes.
func pausing(content []byte, after int, pause func()) io.ReadCloser {
	return io.NopCloser(io.MultiReader(bytes.NewReader(content[:after]), pausingReader(pause), bytes.NewReader(content[after:])))
}

// pausingReader is empty, and calls itself before it says so.
type pausingReader func()

func (pause pausingReader) Read([]byte) (int, error) {
	pause()
	return 0, io.EOF
}

func (c *caller) presign(method, target string, at time.Time) string {
	c.t.Helper()
	signed, err := c.Presign(c.t.Context(), method, target, at)
	check(c.t, err)
	return signed
}

func (c *caller) want(result, method, target string, body []byte, headers ...string) gateways.Answer {
	c.t.Helper()
	a := c.Do(c.t.Context(), method, target, body, headers...)
	if a.Result() != result {
		c.t.Fatalf("%s %.100s %q: %s; want %s", method, target, headers, a, result)
	}
	return a
}

func (c *caller) holds(target string, content []byte) {
	c.t.Helper()
	if got := c.want("200", "GET", target, nil).Body; !bytes.Equal(got, content) {
		c.t.Fatalf("%s has %d bytes, %.20q; want %d, %.20q", target, len(got), got, len(content), content)
	}
}

// begin returns the target of a new multipart upload.
func (c *caller) begin(target string, headers ...string) string {
	c.t.Helper()
	return target + "?uploadId=" + c.want("200", "POST", target+"?uploads", nil, headers...).Field("UploadId")
}

// part uploads one, and returns its ETag.
func (c *caller) part(upload string, number int, content []byte, headers ...string) string {
	c.t.Helper()
	return c.want("200", "PUT", fmt.Sprint(upload, "&partNumber=", number), content, headers...).Header.Get("ETag")
}

// multipart stores an object by an upload of one part, and returns the response to its completion.
func (c *caller) multipart(target string, content []byte, headers ...string) gateways.Answer {
	c.t.Helper()
	upload := c.begin(target, headers...)
	etag := c.part(upload, 1, content)
	return c.want("200", "POST", upload, gateways.Completion(etag))
}

func (c *caller) keys(target string) []string {
	c.t.Helper()
	page, err := c.want("200", "GET", target, nil).Listing()
	check(c.t, err)
	return append(page.Keys, page.Prefixes...)
}
