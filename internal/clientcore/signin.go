package clientcore

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// BeginSignIn returns the URL at which the browser signs in. It needs no credential.
func (s *Session) BeginSignIn(ctx context.Context, request protocol.AuthorizeRequest) (string, error) {
	var reply protocol.AuthorizeReply
	err := s.Call(ctx, protocol.BeginLogin, leader.Request{Body: request, Out: &reply})
	return reply.URL, s.Result(err)
}

// RedeemSignIn exchanges the code that the browser has brought back for a login.
func (s *Session) RedeemSignIn(ctx context.Context, request protocol.CodeRequest) (issued protocol.Issued, _ error) {
	err := s.Call(ctx, protocol.LoginWithCode, leader.Request{Body: request, Out: &issued})
	return issued, s.Result(err)
}
