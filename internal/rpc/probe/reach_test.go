package probe_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	cluster  = dfs.ClusterID("0123456789abcdef0123456789abcdef")
	another  = dfs.ClusterID("fedcba9876543210fedcba9876543210")
	instance = "00000000000000000000000000000001"
)

func dialer(t *testing.T) *probe.Dialer {
	t.Helper()
	peers := peer.New(peer.Config{Network: memnet.For(t).Host("client"), DialTimeout: time.Second, ClusterID: func() dfs.ClusterID { return cluster }})
	t.Cleanup(peers.Close)
	return &probe.Dialer{Peers: peers}
}

func server(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	s := memnet.For(t).Host("server").Serve(t, handler)
	t.Cleanup(s.CloseClientConnections)
	return s.URL
}

// daemon answers as dn1.
func daemon(change ...func(*protocol.IdentityReply)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		me := protocol.IdentityReply{
			ID: "dn1", Role: dfs.RoleDataNode, ClusterID: cluster, Instance: instance, Incarnation: 3, Nonce: 7,
			Version: dfs.Version, Time: time.Now().UnixMilli(),
		}
		for _, c := range change {
			c(&me)
		}
		if r.URL.Path != protocol.Identity.Pattern {
			http.NotFound(w, r)
			return
		}
		protocol.WriteJSON(w, http.StatusOK, me)
	}
}

func nobody(t *testing.T) string { return "http://" + memnet.For(t).Addr() }

// TestDial: only the daemon that is meant is reached.
func TestDial(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		elsewhere := server(t, daemon())
		wanted := probe.Want{ID: "dn1", Role: dfs.RoleDataNode, ClusterID: cluster, Instance: instance, Incarnation: 3, Nonce: 7}
		for name, c := range map[string]struct {
			url  string
			want probe.Problem
		}{
			"it":                   {server(t, daemon()), ""},
			"it, not in a cluster": {server(t, daemon(func(me *protocol.IdentityReply) { me.ClusterID = "" })), ""},
			"another ID":           {server(t, daemon(func(me *protocol.IdentityReply) { me.ID = "dn2" })), protocol.ReachAnother},
			"another role":         {server(t, daemon(func(me *protocol.IdentityReply) { me.Role = dfs.RoleNameNode })), protocol.ReachAnother},
			"another cluster":      {server(t, daemon(func(me *protocol.IdentityReply) { me.ClusterID = another })), protocol.ReachAnother},
			"another directory":    {server(t, daemon(func(me *protocol.IdentityReply) { me.Instance = strings.Repeat("2", 32) })), protocol.ReachAnother},
			"no directory":         {server(t, daemon(func(me *protocol.IdentityReply) { me.Instance = "" })), protocol.ReachAnother},
			"another start":        {server(t, daemon(func(me *protocol.IdentityReply) { me.Incarnation = 4 })), protocol.ReachAnother},
			"another process":      {server(t, daemon(func(me *protocol.IdentityReply) { me.Nonce = 8 })), protocol.ReachAnother},
			"no such route":        {server(t, http.NotFound), protocol.ReachAnother},
			"a web server":         {server(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>")) }), protocol.ReachAnother},
			"a redirect": {server(t, func(w http.ResponseWriter, r *http.Request) {
				http.Redirect(w, r, elsewhere+r.URL.Path, http.StatusTemporaryRedirect)
			}), protocol.ReachAnother},
			"busy": {server(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(429) }), protocol.ReachTimeout},
			"too long": {server(t, func(w http.ResponseWriter, _ *http.Request) {
				_, _ = w.Write([]byte(`{"id":"dn1","x":"` + strings.Repeat("x", 70<<10) + `"}`))
			}), protocol.ReachAnother},
			"nobody":    {nobody(t), protocol.ReachNobody},
			"no URL":    {"dn1:9000", protocol.ReachNobody},
			"with path": {server(t, daemon()) + "/x", protocol.ReachNobody},
		} {
			response, problem := dialer(t).Dial(t.Context(), c.url, wanted)
			if problem != c.want {
				t.Errorf("%s: %q, want %q (%+v)", name, problem, c.want, response)
			}
		}
	})
}

func TestDialGivesUp(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		silent := server(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, problem := dialer(t).Dial(ctx, silent, probe.Want{}); problem != protocol.ReachTimeout {
			t.Errorf("%q", problem)
		}
	})
}

func TestASlowDaemonIsToldFromAnAddressThatTakesNoConnection(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		silent := server(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		if response, problem := dialer(t).Dial(t.Context(), silent, probe.Want{}); problem != protocol.ReachTimeout || !response.Slow {
			t.Errorf("a daemon that does not respond: %q, %+v", problem, response)
		}
		memnet.For(t).Cut("client", "server")
		if response, problem := dialer(t).Dial(t.Context(), silent, probe.Want{}); problem != protocol.ReachTimeout || response.Slow {
			t.Errorf("a cut link: %q, %+v", problem, response)
		}
		memnet.For(t).Heal()
	})
}

func TestAKeptConnectionHidesNoFirewall(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		url := server(t, func(w http.ResponseWriter, _ *http.Request) {
			protocol.WriteJSON(w, http.StatusOK, protocol.ReachReply{Reached: true})
		})
		d := dialer(t)
		witness := probe.Witness{Role: dfs.RoleNameNode, URL: url}
		if _, ok := d.Ask(t.Context(), witness, protocol.ReachRequest{}); !ok {
			t.Fatal("the first request has failed")
		}
		defer memnet.For(t).Firewall("server")()
		if _, problem := d.Dial(t.Context(), url, probe.Want{}); problem != protocol.ReachTimeout {
			t.Errorf("the probe has the problem %q", problem)
		}
		if _, ok := d.Ask(t.Context(), witness, protocol.ReachRequest{}); !ok {
			t.Error("the kept connection is gone")
		}
	})
}

// TestSkew: a clock is wrong only beyond what the way explains.
func TestSkew(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, c := range []struct{ theirs, from, to time.Duration }{
			{0, 0, 0}, {-time.Hour, -time.Hour - time.Minute, -time.Hour + time.Minute}, {time.Hour, time.Hour - time.Minute, time.Hour + time.Minute},
		} {
			url := server(t, daemon(func(me *protocol.IdentityReply) { me.Time = time.Now().Add(c.theirs).UnixMilli() }))
			response, problem := dialer(t).Dial(t.Context(), url, probe.Want{ID: "dn1"})
			if problem != "" || response.Skew < c.from || response.Skew > c.to {
				t.Errorf("%s: skew %s, %q", c.theirs, response.Skew, problem)
			}
		}
	})
}

func desk(t *testing.T) *probe.Desk {
	return probe.NewDesk(dialer(t), func() dfs.ClusterID { return cluster }, nil)
}

// TestDesk: a daemon says whether it reaches another, and nothing else.
func TestDesk(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		there := server(t, daemon())
		for name, c := range map[string]struct {
			request protocol.ReachRequest
			want    protocol.ReachReply
			code    dfs.Code
		}{
			"reached":     {protocol.ReachRequest{ID: "dn1", Role: dfs.RoleDataNode, Instance: instance, URL: there}, protocol.ReachReply{Reached: true}, ""},
			"another":     {protocol.ReachRequest{ID: "dn2", Role: dfs.RoleDataNode, URL: there}, protocol.ReachReply{Problem: protocol.ReachAnother}, ""},
			"nobody":      {protocol.ReachRequest{ID: "dn1", Role: dfs.RoleDataNode, URL: nobody(t)}, protocol.ReachReply{Problem: protocol.ReachNobody}, ""},
			"no ID":       {protocol.ReachRequest{Role: dfs.RoleDataNode, URL: there}, protocol.ReachReply{}, dfs.Invalid},
			"no role":     {protocol.ReachRequest{ID: "dn1", URL: there}, protocol.ReachReply{}, dfs.Invalid},
			"no address":  {protocol.ReachRequest{ID: "dn1", Role: dfs.RoleDataNode}, protocol.ReachReply{}, dfs.Invalid},
			"bad address": {protocol.ReachRequest{ID: "dn1", Role: dfs.RoleDataNode, URL: there + "/x?y"}, protocol.ReachReply{}, dfs.Invalid},
			"Raft":        {protocol.ReachRequest{ID: "dn1", Role: dfs.RoleDataNode, URL: there, RaftAddr: "h:1"}, protocol.ReachReply{}, dfs.Invalid},
		} {
			got, err := desk(t).Reach(t.Context(), c.request)
			if got != c.want || dfs.CodeOf(err) != c.code {
				t.Errorf("%s: %+v, %v", name, got, err)
			}
		}
	})
}

// TestDeskIsBounded: what is dialled for others at the same time has an end.
func TestDeskIsBounded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		arrived := make(chan struct{}, 100)
		silent := server(t, func(_ http.ResponseWriter, r *http.Request) {
			arrived <- struct{}{}
			<-r.Context().Done()
		})
		d := desk(t)
		request := protocol.ReachRequest{ID: "dn1", Role: dfs.RoleDataNode, URL: silent}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		const most = 16
		for range most {
			go func() { // ends with ctx, and is waited for below
				_, _ = d.Reach(ctx, request)
				done <- struct{}{}
			}()
		}
		for range most {
			<-arrived
		}
		if _, err := d.Reach(t.Context(), request); dfs.CodeOf(err) != dfs.OverLimit {
			t.Errorf("one too many: %v", err)
		}
		cancel()
		for range most {
			<-done
		}
	})
}

// TestAsk: only the witness that is meant is one, and only if it can answer.
func TestAsk(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		there := server(t, daemon())
		d := desk(t)
		witness := func(id string) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(protocol.HeaderNodeID, id)
				var request protocol.ReachRequest
				err := protocol.DecodeJSON(r.Body, 1<<10, true, &request)
				if err != nil {
					protocol.WriteError(w, err)
					return
				}
				reply, err := d.Reach(r.Context(), request)
				if err != nil {
					protocol.WriteError(w, err)
					return
				}
				protocol.WriteJSON(w, http.StatusOK, reply)
			}
		}
		for name, c := range map[string]struct {
			witness, subject string
			reached, ok      bool
		}{
			"reached":         {server(t, witness("nn2")), there, true, true},
			"not reached":     {server(t, witness("nn2")), nobody(t), false, true},
			"another witness": {server(t, witness("nn3")), there, false, false},
			"a web server":    {server(t, http.NotFound), there, false, false},
			"no witness":      {nobody(t), there, false, false},
		} {
			request := protocol.ReachRequest{ID: "dn1", Role: dfs.RoleDataNode, URL: c.subject}
			reached, ok := dialer(t).Ask(t.Context(), probe.Witness{ID: "nn2", URL: c.witness}, request)
			if reached != c.reached || ok != c.ok {
				t.Errorf("%s: reached %t, ok %t", name, reached, ok)
			}
		}
	})
}

// signed is a response that proves itself, as those of a DataNode do.
type signed struct {
	http.ResponseWriter
	signature accesstoken.Signature
}

func (s signed) Sign(status int, body []byte) {
	s.Header().Set(protocol.HeaderResponseMAC, s.signature.OfResponse(status, body))
}

// A follower that is behind makes an access token which a new DataNode refuses. That is no reason to
// say that it cannot be reached; that another DataNode answers there is one.
func TestWitnessThatIsBehind(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		roots := [][32]byte{{1}}
		knows, behind := accesstoken.NewMint(roots, 1, map[dfs.NodeID]dfs.Fingerprint{"dn1": "key"}, true), accesstoken.NewMint(roots, 1, nil, true)
		url := server(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(protocol.HeaderNodeID, "dn1")
			w.Header().Set(protocol.HeaderClusterID, string(cluster))
			signature, err := accesstoken.Ring{Keys: knows.Keys("dn1"), Epoch: 1}.Check(r, accesstoken.Probe, 0)
			if err != nil {
				protocol.WriteError(w, err)
				return
			}
			daemon()(signed{w, signature}, r)
		})
		for name, c := range map[string]struct {
			mint    *accesstoken.Mint
			about   dfs.NodeID
			of      dfs.ClusterID
			reached bool
			code    dfs.Code
		}{
			"it knows the DataNode":              {knows, "dn1", cluster, true, ""},
			"it is behind":                       {behind, "dn1", cluster, false, dfs.Unavailable},
			"another answers":                    {behind, "dn2", cluster, false, ""},
			"another cluster's answers":          {behind, "dn1", another, false, ""},
			"a DataNode asks":                    {nil, "dn1", cluster, true, ""},
			"a DataNode meets another cluster's": {nil, "dn1", another, false, ""},
		} {
			peers := peer.New(peer.Config{Network: memnet.For(t).Host("client"), Mint: func() *accesstoken.Mint { return c.mint }})
			t.Cleanup(peers.Close)
			desk := probe.NewDesk(&probe.Dialer{Peers: peers}, func() dfs.ClusterID { return c.of }, nil)
			reply, err := desk.Reach(t.Context(), protocol.ReachRequest{ID: c.about, Role: dfs.RoleDataNode, URL: url})
			if reply.Reached != c.reached || dfs.CodeOf(err) != c.code {
				t.Errorf("%s: %+v, %v", name, reply, err)
			}
		}
	})
}
