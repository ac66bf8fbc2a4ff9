package daemon

import (
	"context"
	"fmt"
	"net"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3"
	"github.com/dfs-go/dfs-go/gateway/sftp"
	"github.com/dfs-go/dfs-go/gateway/webdav"
)

// faces is the daemon that serves some protocols through one gate.
type faces struct {
	gate                      gateway.Config
	s3, webdav, sftp, metrics string // addresses, "" for none; Open puts in the ports that it got
	s3Config                  s3.Config
	webdavConfig              webdav.Config
	sftpConfig                sftp.Config

	opened  *gateway.Gate
	serving *errgroup.Group
	end     context.CancelFunc
}

// serveFunc answers on a listener until the context ends.
type serveFunc func(context.Context, net.Listener) error

func (f *faces) Open(ctx context.Context) (err error) {
	if f.opened, err = gateway.Open(ctx, f.gate); err != nil {
		return err
	}
	ctx, f.end = context.WithCancel(context.WithoutCancel(ctx))
	f.serving, ctx = errgroup.WithContext(ctx)
	for _, port := range []struct {
		name    string
		address *string
		make    func() (serveFunc, error)
	}{
		{"s3", &f.s3, func() (serveFunc, error) { return f.overHTTP("s3")(s3.New(f.opened, f.s3Config)) }},
		{"webdav", &f.webdav, func() (serveFunc, error) { return f.overHTTP("webdav")(webdav.New(f.opened, f.webdavConfig)) }},
		{"sftp", &f.sftp, func() (serveFunc, error) {
			s, err := sftp.New(f.opened, f.sftpConfig)
			return s.Serve, err
		}},
		{"metrics", &f.metrics, func() (serveFunc, error) { return f.opened.ServeMetrics, nil }},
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

func (f *faces) overHTTP(name string) func(gateway.Face, error) (serveFunc, error) {
	return func(face gateway.Face, err error) (serveFunc, error) {
		return func(ctx context.Context, l net.Listener) error { return f.opened.Serve(ctx, l, name, face) }, err
	}
}

func (f *faces) listen(ctx context.Context, name string, address *string, newServer func() (serveFunc, error)) error {
	serve, err := newServer()
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", *address)
	if err != nil {
		return fmt.Errorf("%s cannot be served; choose another address: %w", name, err)
	}
	*address = listener.Addr().String()
	f.opened.Logger.Info("serving", "what", name, "address", *address, "only_this_machine", f.opened.LocalOnly() && name != "metrics")
	f.serving.Go(func() error { return serve(ctx, listener) })
	return nil
}

func (f *faces) Wait() error { return f.serving.Wait() }

func (f *faces) Close(context.Context) error {
	f.end()
	defer f.opened.Close()
	return f.serving.Wait()
}
