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

// Protocols is the daemon that serves some protocols through one gateway.
type Protocols struct {
	Gateway                   gateway.Config
	S3, WebDAV, SFTP, Metrics string   // addresses, "" for none; Open puts in the ports that it got
	SharedIPs                 []string // on which the protocols for users listen too, even while another machine holds them
	S3Config                  s3.Config
	WebDAVConfig              webdav.Config
	SFTPConfig                sftp.Config

	Opened  *gateway.Gateway // set by Open
	s3      *s3Protocol      // nil without S3
	serving *errgroup.Group  // one goroutine for each port
	end     context.CancelFunc
}

// serveFunc answers on a listener until the context ends.
type serveFunc func(context.Context, net.Listener) error

// Open starts to serve.
func (f *Protocols) Open(ctx context.Context) (err error) {
	if f.Opened, err = gateway.Open(ctx, f.Gateway); err != nil {
		return err
	}
	ctx, f.end = context.WithCancel(context.WithoutCancel(ctx))
	f.serving, ctx = errgroup.WithContext(ctx)
	for _, port := range []struct {
		name    string
		address *string
		make    func() (serveFunc, error)
	}{
		{"s3", &f.S3, func() (serveFunc, error) {
			f.s3 = new(s3Protocol)
			return f.overHTTP("s3")(f.s3, f.ReconfigureS3(f.S3Config))
		}},
		{"webdav", &f.WebDAV, func() (serveFunc, error) { return f.overHTTP("webdav")(webdav.New(f.Opened, f.WebDAVConfig)) }},
		{"sftp", &f.SFTP, func() (serveFunc, error) {
			s, err := sftp.New(f.Opened, f.SFTPConfig)
			return s.Serve, err
		}},
		{"metrics", &f.Metrics, func() (serveFunc, error) { return f.Opened.ServeMetrics, nil }},
	} {
		if *port.address == "" {
			continue
		}
		if err := f.listen(ctx, port.name, port.address, port.make); err != nil {
			_ = f.Close(ctx) // the first error says more
			return err
		}
	}
	return nil
}

// s3Protocol passes each request to the current s3.Protocol.
type s3Protocol struct{ current atomic.Pointer[s3.Protocol] }

// Serve implements gateway.Protocol.
func (f *s3Protocol) Serve(x *gateway.Exchange) error { return f.current.Load().Serve(x) }

// Refuse implements gateway.Protocol.
func (f *s3Protocol) Refuse(x *gateway.Exchange, err error) { f.current.Load().Refuse(x, err) }

// ReconfigureS3 gives a gateway that serves S3 other settings. Requests under way keep the old ones.
func (f *Protocols) ReconfigureS3(config s3.Config) error {
	protocol, err := s3.New(f.Opened, config)
	if err != nil {
		return err
	}
	f.s3.current.Store(protocol)
	return nil
}

// overHTTP returns a function that turns the results of a protocol's constructor into a serveFunc.
func (f *Protocols) overHTTP(name string) func(gateway.Protocol, error) (serveFunc, error) {
	return func(protocol gateway.Protocol, err error) (serveFunc, error) {
		return func(ctx context.Context, l net.Listener) error { return f.Opened.Serve(ctx, l, name, protocol) }, err
	}
}

func (f *Protocols) listen(ctx context.Context, name string, address *string, newServer func() (serveFunc, error)) error {
	serve, err := newServer()
	if err != nil {
		return err
	}
	shared := f.SharedIPs
	if name == "metrics" {
		shared = nil
	}
	listener, err := network.ListenAlso(ctx, network.FromContext(ctx), *address, shared, func(err error) {
		f.Opened.Logger.Warn("a shared address is not served", "what", name, "error", err)
	})
	if err != nil {
		return fmt.Errorf("%s cannot be served; choose another address: %w", name, err)
	}
	*address = listener.Addr().String()
	f.Opened.Logger.Info("serving", "what", name, "address", *address, "only_this_machine", f.Opened.LocalOnly() && name != "metrics")
	f.serving.Go(func() error { return serve(ctx, listener) })
	return nil
}

// Wait returns nil after Close, or the fault that ended the gateway.
func (f *Protocols) Wait() error { return f.serving.Wait() }

// Close stops serving.
func (f *Protocols) Close(context.Context) error {
	f.end()
	defer f.Opened.Close()
	return f.serving.Wait()
}
