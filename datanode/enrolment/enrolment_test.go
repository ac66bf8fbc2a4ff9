package enrolment_test

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/enrolment"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// nameNodes answer every enrolment alike.
type nameNodes struct {
	reply protocol.EnrollReply
	err   error
}

func (n nameNodes) Do(_ context.Context, _ protocol.Route, request leader.Request) error {
	*request.Out.(*protocol.EnrollReply) = n.reply
	return n.err
}

func TestLifeOfAnEnrolment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		join, mint := credential.NewSecret().Join(), accesstoken.NewMint([][32]byte{{1}}, 0, nil, true)
		e, err := enrolment.Open(enrolment.Config{
			ID: "dn1", Secrets: credential.Secrets{Joins: []credential.Join{join}}, Keep: func(dfs.Trust) error { return nil }, Logger: hclog.NewNullLogger(),
		})
		if err != nil {
			t.Fatal(err)
		}
		busy := nameNodes{err: dfs.Errorf(dfs.OverLimit, "busy")}
		if _, err := e.Ensure(t.Context(), busy); err == nil {
			t.Error("it reports before it has enrolled")
		}
		for _, dropped := range [][]dfs.Fingerprint{{join.CA}, nil} {
			e.Heard("another")
			reply := protocol.EnrollReply{Stamp: "stamp", Keys: []string{base64.StdEncoding.EncodeToString(mint.Keys("dn1")[0])}, Dropped: dropped}
			if _, err := e.Ensure(t.Context(), nameNodes{reply: reply}); err != nil || len(e.TLSIdentity().Believed) > 0 {
				t.Errorf("it believes a secret that was dropped: %v", err)
			}
		}

		r := httptest.NewRequest(http.MethodGet, "/identity", nil)
		accesstoken.Sign(r, mint.AccessToken("dn1", accesstoken.Scope{Operation: accesstoken.Probe}), nil)
		for _, silence := range []time.Duration{59 * time.Minute, 59 * time.Minute, 61 * time.Minute} {
			e.Heard("stamp")
			time.Sleep(silence)
			if _, err := e.Admit(r, &protocol.Identity); (err == nil) != (silence < time.Hour) {
				t.Errorf("after %s without a leader: %v", silence, err)
			}
		}

		e.Heard("another")
		if _, err := e.Ensure(t.Context(), busy); err != nil {
			t.Errorf("a busy leader stops its heartbeats: %v", err)
		}
	})
}
