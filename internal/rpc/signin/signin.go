package signin

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/internal/rpc/session"
)

// Client is a *client.Client. It needs no credential.
type Client interface{ Session() any }

func call(ctx context.Context, c Client, route protocol.Route, body, out any) error {
	s := c.Session().(*session.Session)
	return s.Outcome(s.Call(ctx, route, leader.Call{Body: body, Out: out}))
}

// Begin returns the URL at which the browser signs in.
func Begin(ctx context.Context, c Client, request protocol.AuthorizeRequest) (string, error) {
	var reply protocol.AuthorizeReply
	err := call(ctx, c, protocol.BeginLogin, request, &reply)
	return reply.URL, err
}

// Redeem exchanges the code that the browser has brought back for a login.
func Redeem(ctx context.Context, c Client, request protocol.CodeRequest) (issued protocol.Issued, err error) {
	err = call(ctx, c, protocol.LoginWithCode, request, &issued)
	return issued, err
}
