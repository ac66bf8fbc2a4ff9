//go:build linux

package faults

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestSecuredUnderLoad secures an open cluster process by process, across a network. No call
// fails, what the clients see is linearizable, and strangers are refused everywhere after it.
func TestSecuredUnderLoad(t *testing.T) {
	faults.Duration(t)
	random := faults.Random(t)
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3, Network: faults.Namespaces, Open: true})
	all := slices.Concat(b.NameNodes(), b.DataNodes())
	roll := func(h *histories, mode dfs.Mode) {
		for _, i := range random.Perm(len(all)) {
			b.SetMode(all[i], mode)
			b.Stop(all[i])
			b.Start(all[i])
			b.WaitReady()
			h.goOn()
		}
		h.check()
		for _, load := range h.loads {
			if failed := load.Recorder.Failed(); failed > 0 {
				t.Errorf("%d calls have failed in %s", failed, load.Root)
			}
		}
	}
	if out, _ := b.Command("fsck").Output(); !bytes.Contains(out, []byte("OPEN")) || !strings.Contains(b.Log("dn1"), "OPEN") {
		t.Errorf("it does not say that it is open: %s", out)
	}
	roll(recordClients(t, b, random, "without"), dfs.ModeMixed)

	b.UseCredentials()
	h, operator := recordClients(t, b, random, "with"), admin.New(b.Client())
	b.WaitUntil("all DataNodes have enrolled", func() bool {
		_, err := operator.RequireCredentials(t.Context())
		return err == nil
	})
	b.Stop("dn1")
	b.Start("dn1") // with -insecure, which counts no more
	b.WaitReady()
	stranger := asker{&http.Client{Timeout: askTimeout, Transport: &http.Transport{DisableKeepAlives: true}}}
	for _, id := range all {
		if status, response := stranger.ask(http.MethodGet, b.URL(id)+protocol.Identity.Pattern, ""); status != http.StatusUnauthorized {
			t.Errorf("%s answers a stranger: %d %s", id, status, response)
		}
	}
	for _, id := range b.NameNodes() {
		if _, err := cluster.Ask(t.Context(), "nn9", b.RaftAddress(id)); err == nil || !strings.Contains(err.Error(), "only TLS") {
			t.Errorf("the Raft port of %s answers a stranger: %v", id, err)
		}
	}
	roll(h, dfs.ModeSecured)
}

// TestOnlyItsOwnMachine: without a secret and without -insecure no port answers another machine.
func TestOnlyItsOwnMachine(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	b := faults.New(t, faults.Options{NameNodes: 1, DataNodes: 1, Network: faults.Namespaces, Open: true})
	a := newAsker(b, askTimeout)
	for _, id := range []string{"nn1", "dn1"} {
		b.SetMode(id, dfs.ModeLocal)
		b.Restart(id)
		b.WaitUntil(id+" refuses", func() bool {
			status, _ := a.ask(http.MethodGet, b.URL(id)+protocol.Health.Pattern, "")
			return status == http.StatusForbidden
		})
	}
	if _, err := cluster.Ask(t.Context(), "nn9", b.RaftAddress("nn1")); err == nil || !strings.Contains(err.Error(), "only its own machine") {
		t.Errorf("the Raft port answers: %v", err)
	}
}

// TestKeysAndTicketsAcrossFailovers: a key that was removed is refused by every NameNode,
// also after the leader that removed it was killed. HDFS-14305: no access token is refused because
// another NameNode leads; each kill is followed by nine hand-overs.
func TestKeysAndTicketsAcrossFailovers(t *testing.T) {
	h := newHealing(t, 2, nil)
	h.fill(1)
	b, ctx, operator := h.b, t.Context(), admin.New(h.c)
	transport := b.Transport()
	status := func(by http.RoundTripper, url, header, value string) int {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set(header, value)
		response, err := by.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		return response.StatusCode
	}
	refused := func(key string) {
		for _, id := range b.NameNodes() {
			b.WaitUntil(id+" refuses the key", func() bool {
				got := status(transport, b.URL(id)+"/stat?path=/", protocol.HeaderAuthorization, "Bearer "+key)
				if got == http.StatusOK {
					t.Fatalf("%s serves a key that was removed", id)
				}
				return got == http.StatusUnauthorized // one that is catching up sends it on
			})
		}
	}
	failOver := func(harm func(leader string)) {
		layout := h.located(h.paths[0])
		leader := b.LeaderAmong(b.NameNodes()...)
		harm(leader)
		for _, at := range layout.Chunks[0].Locations {
			if got := status(http.DefaultTransport, at.URL+"/chunks/"+layout.Chunks[0].ID, protocol.HeaderGrant, at.Ticket); got != http.StatusOK {
				t.Fatalf("a ticket of %s is answered %d", leader, got)
			}
		}
	}
	for range faults.Rounds(2) {
		made, err := operator.AddKey(ctx, admin.Key{ID: "alice", Grants: []string{"read:/"}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = operator.RemoveKey(ctx, "alice", false)
		if err != nil {
			t.Fatal(err)
		}
		refused(made.Key)
		failOver(func(leader string) {
			b.Restart(leader)
			b.WaitReady()
			refused(made.Key)
		})
		for range 9 {
			failOver(func(leader string) {
				b.WaitUntil("another leads", func() bool { return transfer(b, h.c, b.Others(leader)[h.random.IntN(2)]) == nil })
			})
		}
	}
}

// Consul CVE-2020-7219: 2,000 handshakes that never end, on each port, cost neither the
// leadership nor a call, and are hung up on.
func TestSilentHandshakes(t *testing.T) {
	faults.Duration(t)
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 2})
	leader := b.LeaderAmong(b.NameNodes()...)
	var silent []net.Conn
	for i := range 2000 {
		for _, addr := range []string{b.RaftAddress(leader), b.URL(leader), b.URL("dn1")} {
			conn, err := net.Dial("tcp", strings.TrimPrefix(addr, "http://"))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_, _ = conn.Write([]byte("\x16\x03\x01\x02\x00")[:i%6]) // it may have been pushed out already
			silent = append(silent, conn)
		}
	}
	if _, err := b.Client().Upload(t.Context(), "/f", strings.NewReader("x"), client.UploadOptions{Overwrite: true}); err != nil {
		t.Error(err)
	}
	for _, conn := range silent {
		if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%s keeps a silent connection", conn.RemoteAddr())
		}
	}
	if next := b.LeaderAmong(b.NameNodes()...); next != leader {
		t.Errorf("%s has lost the leadership to %s", leader, next)
	}
}
