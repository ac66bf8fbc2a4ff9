//go:build linux

package faults

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// Key makes a key and returns its text, which is also its S3 secret and its password.
func (b *Bed) Key(name string, grants ...string) string {
	b.t.Helper()
	c := b.newClient(b.nameNodeURLs()...)
	defer c.Close()
	change, err := admin.New(c).AddKey(b.t.Context(), admin.Key{ID: name, Grants: grants})
	if err != nil {
		b.t.Fatalf("make the key %s: %v", name, err)
	}
	b.leaks.Mark(change.Key)
	return change.Key
}

// CommandAs is Command for the holder of a key.
func (b *Bed) CommandAs(key string, args ...string) *exec.Cmd {
	cmd := b.Command(args...)
	cmd.Env = slices.DeleteFunc(cmd.Env, func(v string) bool { return strings.HasPrefix(v, "DFS_SECRET_FILE=") })
	cmd.Env = append(cmd.Env, "DFS_KEY="+key)
	return cmd
}

// S3URL returns the S3 endpoint of a server.
func (b *Bed) S3URL(id string) string { return fmt.Sprintf("https://%s:%d", b.Address(id), s3Port) }

// WebDAVURL returns the base URL of a server's WebDAV.
func (b *Bed) WebDAVURL(id string) string {
	return fmt.Sprintf("https://%s:%d", b.Address(id), webDAVPort)
}

// SFTPAddress returns the host and port of a server's SFTP.
func (b *Bed) SFTPAddress(id string) string {
	return net.JoinHostPort(b.Address(id), strconv.Itoa(sftpPort))
}

// GatewayClient returns an HTTP client that trusts the ca.pem that the servers have now, or had at
// an earlier call.
func (b *Bed) GatewayClient() *http.Client {
	b.t.Helper()
	for _, id := range b.Servers() {
		if bundle, err := os.ReadFile(filepath.Join(b.Dir(id), "ca.pem")); err == nil { // none before its first start
			b.bundles = append(b.bundles, bundle...)
		}
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(b.bundles) {
		b.t.Fatal("no server has a ca.pem")
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableCompression: true}
	b.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// SFTP logs in at a server. The connection breaks after the lifetime; hangUp ends it earlier.
func (b *Bed) SFTP(id, name, key string, lifetime time.Duration) (session *sftp.Client, hangUp func(), err error) {
	conn, err := net.DialTimeout("tcp", b.SFTPAddress(id), lifetime)
	if err != nil {
		return nil, nil, err
	}
	return gateways.SFTP(conn, name, key, lifetime)
}

func (n *node) servesGateways() bool {
	for _, port := range []int{s3Port, webDAVPort, sftpPort} {
		conn, err := net.DialTimeout("tcp", net.JoinHostPort(n.address, strconv.Itoa(port)), probeTimeout)
		if err != nil {
			return false
		}
		_ = conn.Close() // nothing was sent
	}
	return true
}

// Mount runs 'dfs mount' with a key, and returns the mount point. Kill ends the process with
// SIGKILL and removes the mount, as the end of the test does. It needs root and FUSE.
func (b *Bed) Mount(key string, flags ...string) (dir string, kill func()) {
	b.t.Helper()
	return b.MountWith(b.binary, key, flags...)
}

// MountWith is Mount with another dfs, such as an Earlier one.
func (b *Bed) MountWith(binary, key string, flags ...string) (dir string, kill func()) {
	b.t.Helper()
	if err := unix.Access("/dev/fuse", unix.W_OK); err != nil || os.Getuid() != 0 {
		b.t.Skip("a mount needs root and /dev/fuse")
	}
	b.copies++
	name := fmt.Sprintf("mount%d", b.copies)
	dir = filepath.Join(mountsRoot, b.stake.name(), name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		b.t.Fatal(err)
	}
	log, err := os.Create(b.Path(name + ".log"))
	if err != nil {
		b.t.Fatal(err)
	}
	defer log.Close() // the process has its own descriptor
	cmd := b.CommandAs(key, append([]string{"mount", dir, "--foreground"}, flags...)...)
	cmd.Path, cmd.Stderr = binary, log
	if err := cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()                 // it may have ended
		_ = cmd.Wait()                         // it ends by that signal
		_ = unix.Unmount(dir, unix.MNT_DETACH) // if it is still mounted, Remove fails
		if err := os.Remove(dir); err != nil {
			b.t.Errorf("clean up: %v", err)
		}
		removeWhenEmpty(b.stake)
	})
	b.t.Cleanup(kill)
	b.WaitUntil(name+" is mounted", func() bool { return slices.Contains(mountPoints(filepath.Dir(dir)), dir) })
	return dir, kill
}
