package plugin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
)

// stopGrace is how long calls may go on after the signal to stop.
const stopGrace = 10 * time.Second

// Listen opens a Unix socket for this user alone, in place of the one that an earlier process has left.
func Listen(socket string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(socket), 0o750); err != nil {
		return nil, err
	}
	if info, err := os.Lstat(socket); err == nil {
		if info.Mode().Type() != fs.ModeSocket {
			return nil, fmt.Errorf("%s exists and is no socket; choose another path", socket)
		}
		if err := os.Remove(socket); err != nil {
			return nil, err
		}
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		return nil, err
	}
	listener.SetUnlinkOnClose(false) // when this process exits, its successor may be listening at the path already
	if err := os.Chmod(socket, 0o600); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// Serve serves the identity service, and what register adds, until ctx ends.
func Serve(ctx context.Context, socket string, log hclog.Logger, register func(*grpc.Server)) error {
	listener, err := Listen(socket)
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(reporting(log)), grpc.WaitForHandlers(true))
	csi.RegisterIdentityServer(server, identity{})
	register(server)
	log.Info("serving", "socket", socket)
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		server.Stop()
		return err
	case <-ctx.Done():
	}
	cutOff := time.AfterFunc(stopGrace, server.Stop) // ends the calls that outlast stopGrace
	defer cutOff.Stop()
	server.GracefulStop()
	if err := <-failed; !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// reporting returns an interceptor that turns errors into gRPC statuses, and logs them and all changes. Requests are
// not logged whole: they may have secrets.
func reporting(log hclog.Logger) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		began := time.Now()
		response, err := handle(ctx, request)
		method := path.Base(info.FullMethod)
		if err != nil {
			s := Status(err)
			log.Warn(method+" failed", "of", subject(request), "code", s.Code(), "error", s.Message())
			return nil, s.Err()
		}
		onlyReads := strings.Contains(method, "Get")
		if about := subject(request); about != "" && !onlyReads {
			log.Info(method, "of", about, "took", time.Since(began).Round(time.Millisecond))
		}
		return response, nil
	}
}

// subject returns the name of the volume or snapshot that a request is about, or "".
func subject(request any) string {
	switch r := request.(type) {
	case interface{ GetName() string }:
		return r.GetName()
	case interface{ GetVolumeId() string }:
		return r.GetVolumeId()
	case *csi.DeleteSnapshotRequest:
		return r.GetSnapshotId()
	}
	return ""
}
