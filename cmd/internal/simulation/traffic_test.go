package simulation

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// fetchByHand gets a replica as curl does: it trusts ca.pem, and checks the name of the host.
func (b *Bed) fetchByHand(url, chunk, accessToken string) (status int, body string) {
	b.t.Helper()
	bundle, err := os.ReadFile(filepath.Join(b.Dir("s1"), "ca.pem"))
	b.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	transport := &http.Transport{
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return b.Dial(ctx, address) },
		TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
	}
	request, err := http.NewRequestWithContext(b.t.Context(), "GET", url+"/chunks/"+chunk, nil)
	b.must(err)
	request.Header.Set(protocol.HeaderGrant, accessToken)
	response, err := transport.RoundTrip(request)
	b.must(err)
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	b.must(err)
	return response.StatusCode, string(content)
}

// expectTraffic stores a file, and checks by which schemes each of its replicas can be read.
func (b *Bed) expectTraffic(c *client.Client, encrypted bool) {
	b.t.Helper()
	_, err := c.Upload(b.t.Context(), "/letter", strings.NewReader("text"), client.UploadOptions{Overwrite: true})
	b.must(err)
	layout, err := c.Layout(b.t.Context(), "/letter")
	b.must(err)
	chunk := layout.Chunks[0]
	if len(chunk.Locations) != len(b.hosts) {
		b.t.Errorf("the chunk is at %v", chunk.Locations)
	}
	for _, at := range chunk.Locations {
		if status, body := b.fetchByHand(at.URL, chunk.ID, at.Ticket); body != "text" || strings.HasPrefix(at.URL, "https:") != encrypted {
			b.t.Errorf("encrypted is %t, and %s responds %d %s", encrypted, at.URL, status, body)
		}
		status, body := b.fetchByHand(strings.Replace(at.URL, "https:", "http:", 1), chunk.ID, at.Ticket)
		if (status == http.StatusUnauthorized) != encrypted {
			b.t.Errorf("encrypted is %t, and %s responds to plain HTTP with %d %s", encrypted, at.ID, status, body)
		}
	}
}

func TestChunkTrafficIsEncryptedUnlessTheSettingIsOff(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b, ctx := New(t, Server{}, Server{}, Server{}), t.Context()
		c := b.Client()
		time.Sleep(15 * time.Second)
		b.expectTraffic(c, true)

		// A chunk that lacks a replica shows that a DataNode has refused another one.
		working, stop := context.WithCancel(ctx)
		var user sync.WaitGroup
		defer user.Wait()
		defer stop()
		user.Go(func() {
			for i := 0; working.Err() == nil; i++ {
				name, content := fmt.Sprint("/", i), make([]byte, 1+i%2*70_000)
				var got bytes.Buffer
				_, err := c.Upload(ctx, name, bytes.NewReader(content), client.UploadOptions{})
				layout, unlisted := c.Layout(ctx, name)
				_, unread := c.ReadRange(ctx, name, &got, 0, int64(len(content)))
				if err != nil || unlisted != nil || unread != nil || got.Len() != len(content) || len(layout.Chunks[0].Locations) != 3 {
					t.Errorf("%s: %v, %v, %v, %+v", name, err, unlisted, unread, layout)
					return
				}
				time.Sleep(300 * time.Millisecond)
			}
		})
		for _, encrypted := range []bool{false, true} {
			_, err := admin.New(c).SetConfig(ctx, "encrypt-traffic", fmt.Sprint(encrypted), false)
			b.must(err)
			time.Sleep(15 * time.Second)
			b.expectTraffic(c, encrypted)
		}
	})
}

func TestTheFirstKeyFindsTheTrafficAsTheFlagSays(t *testing.T) {
	for flag, scheme := range map[string]string{"--quiet": "https:", "--encrypt-traffic": "https:", "--encrypt-traffic=false": "http:"} {
		t.Run(flag, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				b := New(t, Server{Flags: []string{flag}})
				if scheme == "http:" { // the safe value may come first
					time.Sleep(5 * time.Second)
				}
				nodes, err := admin.New(b.Client()).Nodes(t.Context())
				if err != nil || !strings.HasPrefix(nodes[0].URL, scheme) {
					t.Errorf("the DataNodes are %+v: %v", nodes, err)
				}
			})
		})
	}
}

// The server returns under the other scheme before it counts as gone, and is not taken for a copy of itself.
func TestAServerRestartsWhileTheTrafficChanges(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := New(t, Server{}, Server{}, Server{}, Server{})
		c := b.Client()
		for _, value := range []string{"false", "true"} {
			b.Kill("s4")
			_, err := admin.New(c).SetConfig(t.Context(), "encrypt-traffic", value, false)
			b.must(err)
			b.Start("s4")
			time.Sleep(5 * time.Second)
			nodes, err := admin.New(c).Nodes(t.Context())
			b.must(err)
			for _, n := range nodes {
				if n.State != admin.StateUp || strings.HasPrefix(n.URL, "https:") != (value == "true") {
					t.Errorf("encrypt-traffic is %s, and %s is %s at %s", value, n.ID, n.State, n.URL)
				}
			}
		}
		if log := b.Log("s4"); strings.Contains(log, "is refused") {
			t.Error(log)
		}
	})
}
