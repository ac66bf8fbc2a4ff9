package security

import (
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

func tokenInfo(t access.Token) protocol.TokenInfo {
	return protocol.TokenInfo{ID: t.Hash.Short(), Expires: time.UnixMilli(t.Expires).UTC()}
}

// addToken creates a token with which a server can join. Only holders of the cluster's secret may do so. A token is
// exchanged for that secret, so a key that could create tokens would be worth as much as the secret, and a stolen
// key would outlive every rotation.
func (s *Security) addToken(c *api.Request) (api.Reply, error) {
	var request protocol.TokenRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	switch {
	case len(request.Hash) != dfs.FingerprintLength || strings.Trim(string(request.Hash), "0123456789abcdef") != "":
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "the hash of a token is %d lower-case hexadecimal digits", dfs.FingerprintLength)
	case request.Seconds < 1 || request.Seconds > int64(protocol.MaxTokenLife/time.Second):
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "a token is valid for one second to 30 days")
	case c.Peer.Role == "": // the caller has not shown the cluster's secret
		return api.Reply{}, dfs.Errorf(dfs.Forbidden, "a token gives away the secret of the cluster, so no key can make one: run this on a server, with --secret-file DIR/secret")
	}
	c.Subject = request.Hash.Short()
	expires := s.Guard.Time().Add(time.Duration(request.Seconds) * time.Second).UnixMilli()
	if _, err := s.State.Propose(c.Context(), &fsm.AddToken{Hash: request.Hash, Expires: expires}, c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	// Read the token back, because the request may be a retry, whose newly computed expiry was not used.
	token, found := s.Guard.Keyring().Policy.Token(request.Hash)
	if !found {
		return api.Reply{}, dfs.Errorf(dfs.Conflict, "somebody has revoked the token meanwhile")
	}
	return api.Created(tokenInfo(token)), nil
}

func (s *Security) listTokens(*api.Request) (api.Reply, error) {
	reply := protocol.TokensReply{Tokens: []protocol.TokenInfo{}}
	for _, token := range s.Guard.Keyring().Policy.Tokens {
		if info := tokenInfo(token); info.Expires.After(s.Guard.Time()) {
			reply.Tokens = append(reply.Tokens, info)
		}
	}
	return api.OK(reply), nil
}

func (s *Security) revokeToken(c *api.Request) (api.Reply, error) {
	var request protocol.RevokeTokenRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := s.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	command := new(fsm.RemoveToken)
	tokens := s.Guard.Keyring().Policy.Tokens
	if i := slices.IndexFunc(tokens, func(t access.Token) bool { return t.Hash.Short() == request.ID }); i >= 0 {
		command.Hash = tokens[i].Hash
		c.Subject = request.ID
	}
	// Propose the command even for an unknown token. Apply then refuses it or, if this is the retry of a revocation
	// that has succeeded, repeats that result.
	_, err := s.State.Propose(c.Context(), command, c.RequestInfo())
	return api.OK(protocol.Empty{}), err
}

// redeemToken gives the secret of the cluster to the holder of a valid token.
func (s *Security) redeemToken(c *api.Request) (api.Reply, error) {
	var request protocol.RedeemRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if c.TLS == nil {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "a token is redeemed only over TLS")
	}
	if err := s.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	k := s.Guard.Keyring()
	token, found := k.Policy.Token(credential.TokenSecret(request.Secret).Hash())
	info := tokenInfo(token)
	c.Subject = info.ID
	switch {
	case !found:
		return api.Reply{}, s.Guard.RefuseToken(c.Request, "the cluster does not know this token: it was revoked, or ended by a rotation of the secret")
	case !info.Expires.After(s.Guard.Time()):
		return api.Reply{}, s.Guard.RefuseToken(c.Request, "the token expired at "+info.Expires.Format(time.RFC3339))
	case len(k.Issuer.Secrets) != 1: // whoever stole the old secret must not get the new one
		return api.Reply{}, dfs.Errorf(dfs.Conflict, "no server can join while the secret is being rotated; finish that, and make a new token")
	}
	s.Logger.Info("a token was redeemed", "token", info.ID, "from", c.RemoteAddr)
	return api.OK(protocol.RedeemReply{Secret: k.Issuer.Secrets[0].Text()}), nil
}
