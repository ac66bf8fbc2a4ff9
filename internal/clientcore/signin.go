package clientcore

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Client is a *client.Client. It needs no credential.
type Client interface{ Session() any }

func signInCall(ctx context.Context, c Client, route protocol.Route, body, out any) error {
	s := c.Session().(*Session)
	return s.Outcome(s.Call(ctx, route, leader.Call{Body: body, Out: out}))
}

// BeginSignIn returns the URL at which the browser signs in.
func BeginSignIn(ctx context.Context, c Client, request protocol.AuthorizeRequest) (string, error) {
	var reply protocol.AuthorizeReply
	err := signInCall(ctx, c, protocol.BeginLogin, request, &reply)
	return reply.URL, err
}

// RedeemSignIn exchanges the code that the browser has brought back for a login.
func RedeemSignIn(ctx context.Context, c Client, request protocol.CodeRequest) (issued protocol.Issued, err error) {
	err = signInCall(ctx, c, protocol.LoginWithCode, request, &issued)
	return issued, err
}
