package peer_test

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// daemon is a server with a certificate of the secret.
func daemon(t *testing.T, secret credential.Secret, role dfs.Role, id dfs.NodeID, handler http.HandlerFunc) *httptest.Server {
	own, err := credential.Issuer{Secrets: []credential.Secret{secret}, Now: time.Now()}.Issue(credential.Identity{Role: role, ID: id})
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: port.Listen(t), Config: &http.Server{Handler: handler}}
	server.TLS, server.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{*own}}, log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server
}

// HDFS CVE-2020-9492: wherever a caller is sent, only a NameNode of its cluster gets its
// key. That covers a rogue NameNode, a stolen DataNode and a downgrade.
func TestKeyGoesToNameNodesOnly(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		secret := credential.NewSecret()
		got := make(chan string, 1)
		note := func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(protocol.HeaderNodeID, "dn1")
			got <- "call " + r.Header.Get("Authorization")
		}
		plain := memnet.For(t).Host("server").Serve(t, http.HandlerFunc(note))
		dataNode := daemon(t, secret, dfs.RoleDataNode, "dn1", note).URL
		for name, test := range map[string]struct {
			mode  dfs.Mode
			route protocol.Route
			to    protocol.Target
			want  string
		}{
			"NameNode":                   {"", protocol.Mkdir, protocol.Target{URL: daemon(t, secret, dfs.RoleNameNode, "nn1", note).URL}, "call Bearer key"},
			"rogue NameNode":             {"", protocol.Mkdir, protocol.Target{URL: daemon(t, credential.NewSecret(), dfs.RoleNameNode, "nn1", note).URL}, ""},
			"DataNode as a NameNode":     {"", protocol.Mkdir, protocol.Target{URL: dataNode}, ""},
			"DataNode":                   {"", protocol.StatChunks, protocol.Target{ID: "dn1", URL: dataNode}, "call "},
			"DataNode as another":        {"", protocol.StatChunks, protocol.Target{ID: "dn2", URL: dataNode}, ""},
			"https without TLS":          {"", protocol.Mkdir, protocol.Target{URL: strings.Replace(plain.URL, "http", "https", 1)}, ""},
			"open cluster on loopback":   {"", protocol.Mkdir, protocol.Target{URL: plain.URL}, "call "},
			"downgrade elsewhere":        {"", protocol.Mkdir, protocol.Target{URL: strings.Replace(plain.URL, "127.0.0.1", "0.0.0.0", 1)}, ""},
			"downgrade of a daemon":      {dfs.ModeSecured, protocol.Mkdir, protocol.Target{URL: plain.URL}, ""},
			"daemon while being secured": {dfs.ModeMixed, protocol.Mkdir, protocol.Target{URL: plain.URL}, "call "},
		} {
			tlsIdentity := &credential.TLSIdentity{Mode: test.mode, Believed: []dfs.Fingerprint{secret.Fingerprint()}, Bearer: "key"}
			c := client(t, peer.Config{TLSIdentity: func() *credential.TLSIdentity { return tlsIdentity }})
			err := c.Ask(t.Context(), peer.Request{Route: test.route, To: test.to}, protocol.Empty{}, nil)
			seen := ""
			if len(got) > 0 {
				seen = <-got
			}
			if seen != test.want || (err == nil) != (test.want != "") {
				t.Errorf("%s: it saw %q, want %q; %v", name, seen, test.want, err)
			}
		}
	})
}

// Ceph CVE-2018-1128: a response that was captured proves nothing for the next request.
func TestReplayedAnswer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		mint := accesstoken.NewMint([][32]byte{{1}}, 0, map[dfs.NodeID]dfs.Fingerprint{"dn1": "key"}, true)
		var captured atomic.Pointer[string]
		server := memnet.For(t).Host("server").Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			signature, err := accesstoken.Ring{Keys: mint.Keys("dn1")}.Check(r, accesstoken.Stat, 0)
			if err != nil {
				t.Error(err)
			}
			captured.CompareAndSwap(nil, new(signature.OfResponse(http.StatusOK, nil)))
			w.Header().Set(protocol.HeaderResponseMAC, *captured.Load())
			w.Header().Set(protocol.HeaderNodeID, "dn1")
		}))
		c := client(t, peer.Config{Mint: func() *accesstoken.Mint { return mint }})
		request := peer.Request{Route: protocol.StatChunks, To: protocol.Target{ID: "dn1", URL: server.URL}}
		if err := c.Ask(t.Context(), request, protocol.Empty{}, nil); err != nil {
			t.Fatal(err)
		}
		if err := c.Ask(t.Context(), request, protocol.Empty{}, nil); err == nil || !strings.Contains(err.Error(), "not signed") {
			t.Errorf("the replay was believed: %v", err)
		}
	})
}
