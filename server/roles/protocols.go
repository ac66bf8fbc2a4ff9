package roles

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3"
	"github.com/dfs-go/dfs-go/gateway/sftp"
	"github.com/dfs-go/dfs-go/gateway/webdav"
	"github.com/dfs-go/dfs-go/internal/network"
)

// Protocols is the gateway daemon: it serves any of S3, WebDAV and SFTP through one gateway.Gateway.
type Protocols struct {
	Gateway                   gateway.Config
	S3, WebDAV, SFTP, Metrics string   // listen addresses, "" for off; Open replaces them with the bound ones
	SharedIPs                 []string // floating IPs on which all but Metrics listen too, whoever holds them now
	S3Config                  s3.Config
	WebDAVConfig              webdav.Config
	SFTPConfig                sftp.Config

	Opened  *gateway.Gateway   // set by Open
	s3      *s3Protocol        // nil without S3
	serving *errgroup.Group    // one goroutine for each port
	cancel  context.CancelFunc // stops those goroutines
}

// serveFunc answers on a listener until the context ends.
type serveFunc func(context.Context, net.Listener) error

// Open opens the gateway, and starts to serve each protocol that has an address. Serving outlives ctx, until Close.
func (p *Protocols) Open(ctx context.Context) (err error) {
	if p.Opened, err = gateway.Open(ctx, p.Gateway); err != nil {
		return err
	}
	ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	p.serving, ctx = errgroup.WithContext(ctx)
	for _, port := range []struct {
		name      string
		address   *string
		newServer func() (serveFunc, error)
	}{
		{"s3", &p.S3, func() (serveFunc, error) {
			p.s3 = new(s3Protocol)
			err := p.ReconfigureS3(p.S3Config) // installs the first configuration
			return p.overHTTP("s3", p.s3), err
		}},
		{"webdav", &p.WebDAV, func() (serveFunc, error) {
			protocol, err := webdav.New(p.Opened, p.WebDAVConfig)
			return p.overHTTP("webdav", protocol), err
		}},
		{"sftp", &p.SFTP, func() (serveFunc, error) {
			s, err := sftp.New(p.Opened, p.SFTPConfig)
			return s.Serve, err
		}},
		{"metrics", &p.Metrics, func() (serveFunc, error) { return p.Opened.ServeMetrics, nil }},
	} {
		if *port.address == "" {
			continue
		}
		if err := p.listen(ctx, port.name, port.address, port.newServer); err != nil {
			_ = p.Close(ctx) // the first error says more
			return err
		}
	}
	return nil
}

// s3Protocol passes each request to the current s3.Protocol, which ReconfigureS3 replaces.
type s3Protocol struct{ current atomic.Pointer[s3.Protocol] }

// Serve implements gateway.Protocol.
func (p *s3Protocol) Serve(x *gateway.Exchange) error { return p.current.Load().Serve(x) }

// Refuse implements gateway.Protocol.
func (p *s3Protocol) Refuse(x *gateway.Exchange, err error) { p.current.Load().Refuse(x, err) }

// ReconfigureS3 replaces the S3 settings. The gateway must be serving S3. Requests under way keep the old settings.
func (p *Protocols) ReconfigureS3(config s3.Config) error {
	protocol, err := s3.New(p.Opened, config)
	if err != nil {
		return err
	}
	p.s3.current.Store(protocol)
	return nil
}

// overHTTP returns the serveFunc of a protocol that is based on HTTP.
func (p *Protocols) overHTTP(name string, protocol gateway.Protocol) serveFunc {
	return func(ctx context.Context, l net.Listener) error { return p.Opened.Serve(ctx, l, name, protocol) }
}

// listen makes the server of one protocol, and runs it on *address in the background. It replaces *address with the
// address that was bound.
func (p *Protocols) listen(ctx context.Context, name string, address *string, newServer func() (serveFunc, error)) error {
	serve, err := newServer()
	if err != nil {
		return err
	}
	shared := p.SharedIPs
	if name == "metrics" {
		shared = nil
	}
	listener, err := network.ListenAlso(ctx, network.FromContext(ctx), *address, shared, func(err error) {
		p.Opened.Logger.Warn("a shared address is not served", "what", name, "error", err)
	})
	if err != nil {
		return fmt.Errorf("%s cannot be served; choose another address: %w", name, err)
	}
	*address = listener.Addr().String()
	p.Opened.Logger.Info("serving", "what", name, "address", *address, "only_this_machine", p.Opened.LocalOnly() && name != "metrics")
	p.serving.Go(func() error { return serve(ctx, listener) })
	return nil
}

// Wait returns nil after Close, or the fault that ended the gateway.
func (p *Protocols) Wait() error { return p.serving.Wait() }

// Close stops serving.
func (p *Protocols) Close(context.Context) error {
	p.cancel()
	defer p.Opened.Close()
	return p.serving.Wait()
}
