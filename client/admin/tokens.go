package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Token lets machines join the cluster with 'dfs server --join', and so obtain the cluster's secret.
type Token struct {
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`
	Text    string    `json:"token,omitempty"` // only from AddToken
}

// AddToken makes a token that is valid for one second to 30 days. It needs the secret of the
// cluster: with a key the error is client.ErrForbidden.
func (c *Client) AddToken(ctx context.Context, life time.Duration) (Token, error) {
	var token Token
	secret := credential.NewTokenSecret()
	request := protocol.TokenRequest{Hash: secret.Hash(), Seconds: int64(life / time.Second)}
	if err := c.call(ctx, protocol.AddToken, leader.Request{Body: request, Out: &token}); err != nil {
		return Token{}, err
	}
	fingerprints, err := c.Fingerprints(ctx)
	if err != nil {
		return Token{}, err
	}
	group, err := c.Leader(ctx)
	if err != nil {
		return Token{}, err
	}
	var hosts []string // those that respond come first
	for _, m := range group.Members {
		_, host, found := strings.Cut(m.URL, "://")
		if !found {
			continue
		}
		if m.Problem == "" {
			hosts = slices.Insert(hosts, 0, host)
		} else {
			hosts = append(hosts, host)
		}
	}
	if len(hosts) == 0 || len(fingerprints) == 0 {
		return Token{}, c.session.Result(dfs.Errorf(dfs.Unavailable, "the cluster does not know its addresses yet; try again"))
	}
	token.Text = credential.Token{
		Secret:  secret,
		Cluster: dfs.ClusterID(group.ClusterID),
		CA:      dfs.Fingerprint(fingerprints[0]), // of the secret in use
		Hosts:   hosts[:min(len(hosts), credential.MaxTokenHosts)],
	}.Text()
	return token, nil
}

// Tokens returns the tokens that are valid, without their texts.
func (c *Client) Tokens(ctx context.Context) ([]Token, error) {
	var reply struct {
		Tokens []Token `json:"tokens"`
	}
	err := c.call(ctx, protocol.ListTokens, leader.Request{Out: &reply})
	return reply.Tokens, err
}

// RevokeToken ends a token. Servers that have joined with it stay. Errors: client.ErrNotFound.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.call(ctx, protocol.RevokeToken, leader.Request{Body: protocol.RevokeTokenRequest{ID: id}})
}
