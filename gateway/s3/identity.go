package s3

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// identity is who has signed a request. It is zero for an anonymous one, and in a cluster without keys.
type identity struct {
	accessKey string
	signer    gateway.Signer
}

// owner returns the name of the caller's key.
func (c *call) owner() string { return cmp.Or(c.identity.signer.Key, string(dfs.Anonymous)) }

// anonymous tells whether the request lacks a signature in a cluster that has keys.
func (c *call) anonymous() bool { return c.identity.accessKey == "" && !c.face.gate.Keyless() }

// identify sets the identity if one of the secrets of an access key ID signs the request.
func (c *call) identify(accessKey string, signs func(secret string) bool) (bool, error) {
	if c.header.Get("X-Amz-Security-Token") != "" || c.query.Get("X-Amz-Security-Token") != "" {
		return false, problem(http.StatusBadRequest, "InvalidToken", "The provided token is malformed or otherwise invalid.")
	}
	signer, found, err := c.face.gate.FindSigner(accessKey, signs)
	if dfs.CodeOf(err) == dfs.NotFound {
		err = problem(http.StatusForbidden, "InvalidAccessKeyId", "The AWS Access Key Id you provided does not exist in our records.").with("AWSAccessKeyId", accessKey)
	}
	if found {
		c.identity = identity{accessKey, signer}
	}
	return found, err
}

// enter has all calls with c.user and c.Context act for the identity.
func (c *call) enter() (err error) {
	c.Context, c.user, err = c.face.gate.ActFor(c.Context, c.identity.signer, string(c.facts()))
	return err
}

// requestTags has tags from a body count for policies as those of x-amz-tagging do.
func (c *call) requestTags(tags string) error {
	c.header = c.header.Clone()
	c.header.Set("X-Amz-Tagging", tags)
	return c.enter()
}

// policyHeaders are iam.Headers as net/http spells them.
var policyHeaders = func() (all []string) {
	for _, name := range iam.Headers {
		all = append(all, http.CanonicalHeaderKey(name))
	}
	return all
}()

// facts returns what the conditions of policies may ask for. Requests with the same facts share batches.
func (c *call) facts() iam.Context {
	connection := iam.Context("").With(iam.Address, dfs.HostOf(c.Request.RemoteAddr)).With(iam.Secure, strconv.FormatBool(c.Request.TLS != nil))
	all := connection.With(iam.Operation, c.op.name)
	for i, header := range policyHeaders {
		value := strings.Join(c.header[header], ",")
		if header == "X-Amz-Copy-Source" && value != "" { // it has many spellings
			source, _ := parseCopySource(c.header.Get(header)) // the handler refuses one that is wrong
			value = source.bucket + "/" + source.key
		}
		all = all.With(iam.Headers[i], value)
	}
	if len(all) > iam.MaxContext {
		return connection // the headers are unknown then
	}
	return all
}
