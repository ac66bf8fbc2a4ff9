package entry

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
)

const probeTries = 3 // a busy machine may miss one

// Port is a port that a server listens on.
type Port struct {
	Name   string // like "the NameNode"
	Listen string // [HOST]:PORT
	Dial   string // HOST:PORT at which the other servers must reach it; "" if they need not
}

// CheckFree refuses ports that cannot be listened on.
func CheckFree(ctx context.Context, ports []Port) error {
	listeners, err := listen(ctx, ports)
	return errors.Join(err, closeAll(listeners))
}

// listen opens the ports in order. Even with an error it returns the listeners opened so far, for the caller to close.
func listen(ctx context.Context, ports []Port) (listeners []net.Listener, err error) {
	for _, port := range ports {
		listener, err := network.Listen(ctx, network.FromContext(ctx), port.Listen)
		if errors.Is(err, syscall.EADDRINUSE) {
			return listeners, fmt.Errorf("the port %s, for %s, is in use; stop what uses it, or move all ports with --port-base", port.Listen, port.Name)
		} else if err != nil {
			return listeners, fmt.Errorf("%s cannot listen on %s: %w", port.Name, port.Listen, err)
		}
		listeners = append(listeners, listener)
	}
	return listeners, nil
}

func closeAll(listeners []net.Listener) (err error) {
	for _, listener := range listeners {
		err = errors.Join(err, listener.Close())
	}
	return err
}

// CheckReached verifies that this machine and the members of the cluster reach this process at each Port.Dial.
// The server does not run yet, so a stand-in listens on the ports and responds to probes as a NameNode would. Its
// random nonce, which is never 0, proves that a probe has reached this very process.
func CheckReached(ctx context.Context, ports []Port, secrets credential.Secrets, members []admin.Member) error {
	self := protocol.IdentityReply{ID: "stand-in", Role: dfs.RoleNameNode, Nonce: rand.Uint64() | 1}
	issuer := credential.Issuer{Secrets: secrets.All, Now: time.Now()}
	certificate, err := issuer.Issue(credential.Identity{Role: self.Role, ID: self.ID})
	if err != nil {
		return err
	}
	tlsIdentity := func() *credential.TLSIdentity {
		return &credential.TLSIdentity{Mode: dfs.ModeSecured, Believed: secrets.Fingerprints(), Certificate: certificate}
	}
	listeners, err := listen(ctx, ports)
	if err != nil {
		return errors.Join(err, closeAll(listeners))
	}
	server := &http.Server{
		Handler:     http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { protocol.WriteJSON(w, http.StatusOK, self) }),
		ReadTimeout: probe.Timeout, WriteTimeout: probe.Timeout, ErrorLog: hclog.NewNullLogger().StandardLogger(nil),
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer server.Close() // and with it the listeners
	for i, listener := range listeners {
		if ports[i].Dial == "" {
			// Opening the port has shown that it is free. Do not serve it, or a client that waits for the S3 port
			// would take the stand-in for the gateway.
			_ = listener.Close()
			continue
		}
		secured := tls.NewListener(listener, credential.ServerConfig(tlsIdentity, "http/1.1"))
		serving.Go(func() { _ = server.Serve(secured) })
	}
	clientIdentity := tlsIdentity()
	peers := peer.New(peer.Config{
		TLSIdentity:     func() *credential.TLSIdentity { return clientIdentity },
		RefuseLinkLocal: true, Network: network.FromContext(ctx),
	})
	defer peers.Close()
	for _, port := range ports {
		if err := checkPort(ctx, &probe.Dialer{Peers: peers}, port, self, members); err != nil {
			return err
		}
	}
	return nil
}

// checkPort probes one port from this machine, and then asks each member to probe it.
func checkPort(ctx context.Context, dialer *probe.Dialer, port Port, self protocol.IdentityReply, members []admin.Member) error {
	if port.Dial == "" {
		return nil
	}
	request := protocol.ReachRequest{ID: self.ID, Role: self.Role, Nonce: self.Nonce, URL: "https://" + port.Dial}
	probeFromHere := func() bool {
		_, problem := dialer.Dial(ctx, request.URL, probe.Want{ID: self.ID, Role: self.Role, Nonce: self.Nonce})
		return problem == ""
	}
	if !succeedsWithRetries(probeFromHere) {
		return errors.Join(ctx.Err(), fmt.Errorf("%s does not lead to this machine; set --advertise to a name or an address of it that all machines reach", port.Dial))
	}
	for _, m := range members {
		witness := probe.Witness{ID: dfs.NodeID(m.ID), URL: m.URL, Role: dfs.RoleNameNode}
		probeFromMember := func() bool {
			reached, responded := dialer.Ask(ctx, witness, request)
			return reached || !responded // a member that gives no result may be down, which is no failure
		}
		if !succeedsWithRetries(probeFromMember) {
			return fmt.Errorf("%s cannot reach this machine at %s; open that port in the firewall, or set --advertise to an address that all machines reach", m.ID, port.Dial)
		}
	}
	return ctx.Err()
}

func succeedsWithRetries(try func() bool) bool {
	for range probeTries {
		if try() {
			return true
		}
	}
	return false
}

// Responds tells whether the daemon at baseURL responds to a health check at all, even if it reports bad health.
func Responds(ctx context.Context, baseURL string) bool {
	peers := peer.New(peer.Config{Network: network.FromContext(ctx)})
	defer peers.Close()
	request := peer.Request{Route: protocol.Health, To: protocol.Target{URL: baseURL}, Anybody: true}
	exchange, err := peers.Begin(ctx, request)
	if err != nil {
		return false
	}
	defer exchange.End()
	response, err := exchange.Send()
	return err == nil && response.Body.Close() == nil
}
