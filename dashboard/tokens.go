package dashboard

import (
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const maxSecret = 4 << 10

func listTokens(c *request) (any, error) { return c.admin.Tokens(c.ctx) }

func revokeToken(c *request) (any, error) { return nil, c.admin.RevokeToken(c.ctx, c.query.Get("id")) }

// addToken creates a join token. The body must be the secret of the cluster, which is not stored. A key is not
// enough, because a join token gives its holder that secret.
func (d *Dashboard) addToken(c *request) (any, error) {
	text, err := c.body(maxSecret)
	if err != nil {
		return nil, err
	}
	seconds, err := c.number("seconds")
	if err != nil || seconds < 1 || seconds > int64(protocol.MaxTokenLife/time.Second) {
		return nil, dfs.Errorf(dfs.Invalid, "a token is valid for one second to 30 days")
	}
	if _, err := c.admin.Tokens(c.ctx); err != nil { // fails for all but administrators, so no others can guess secrets
		return nil, err
	}
	fingerprints, err := c.admin.Fingerprints(c.ctx)
	if err != nil {
		return nil, err
	}
	secret, err := credential.ParseSecret(credential.Clean(string(text)))
	if err != nil || len(fingerprints) == 0 || string(secret.Fingerprint()) != fingerprints[0] {
		return nil, dfs.Errorf(dfs.Forbidden, "that is not the secret of this cluster; it is in the file secret in the directory of each server")
	}
	operator, err := client.New(client.Config{
		NameNodes: d.host.Members(), Credential: secret.Text(), Timeout: retryTimeout, Network: network.FromContext(d.ctx),
	})
	if err != nil {
		return nil, err
	}
	defer operator.Close()
	ctx := dfs.OnBehalf(c.ctx, "") // undo vouch: this call is made with the secret, not on behalf of the viewer
	return admin.New(operator).AddToken(ctx, time.Duration(seconds)*time.Second)
}
