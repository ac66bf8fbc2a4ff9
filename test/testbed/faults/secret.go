//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (b *Bed) writeSecret(secret credential.Secret) {
	b.secret = secret
	b.leaks.Mark(b.secret.Text(), b.secret.Join().Text())
	err := errors.Join(os.WriteFile(b.Path("secret"), []byte(b.secret.Text()), 0o600), os.WriteFile(b.Path("join"), []byte(b.secret.Join().Text()), 0o600))
	if err != nil {
		b.t.Fatal(err)
	}
}

// RotateSecret replaces the secret of separate daemons in the steps of the manual, and calls between after each. The
// clients that the bed has made before are of no use afterwards.
func (b *Bed) RotateSecret(between func()) {
	b.t.Helper()
	old, next := b.secret, credential.NewSecret()
	b.leaks.Mark(next.Text(), next.Join().Text())
	reload := func(lines string) {
		if err := os.WriteFile(b.Path("secret"), []byte(lines), 0o600); err != nil {
			b.t.Fatal(err)
		}
		for _, id := range b.ids(func(n *node) bool { return !n.isDataNode() }) {
			b.Signal(id, syscall.SIGHUP)
		}
		between()
	}
	reload(old.Text() + "\n" + next.Text() + "\n")
	for _, step := range [][2]string{{"use", "2"}, {"drop", "1"}} {
		b.WaitUntil("secret "+step[0]+" is accepted", func() bool { return b.Command("admin", "secret", step[0], step[1]).Run() == nil })
		between()
	}
	b.secret = next
	reload(next.Text() + "\n")
}

// WhileSecretChanges has the operator's commands and one client follow the secret file of the
// first server, as they would on that machine, until rotate returns.
func (b *Bed) WhileSecretChanges(rotate func(following *client.Client)) {
	b.t.Helper()
	first, file := b.Servers()[0], b.Path("secret")
	if err := errors.Join(os.Symlink(filepath.Join(b.Dir(first), "secret"), file+".new"), os.Rename(file+".new", file)); err != nil {
		b.t.Fatal(err)
	}
	following, err := client.New(client.Config{NameNodes: b.nameNodeURLs(), Credential: b.credential(), SecretFile: file, Patience: b.options.Timeout})
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(following.Close)
	rotate(following)
	if err := writeSynced(file, b.ServerFile(first, "secret")); err != nil {
		b.t.Fatal(err)
	}
	b.UseSecretOf(first)
}

// writeSynced replaces a file atomically, and so that it survives a power cut.
func writeSynced(path, content string) error {
	if err := os.WriteFile(path+".new", []byte(content), 0o600); err != nil {
		return err
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	return run("sync", path, filepath.Dir(path))
}

func (b *Bed) firstMode() dfs.Mode {
	switch {
	case !b.options.Open:
		return dfs.ModeSecured
	case b.options.Network == Namespaces:
		return dfs.ModeOpen
	}
	return dfs.ModeLocal
}

// SetMode chooses the flags -secret-file and -insecure for the next start of a node.
func (b *Bed) SetMode(id string, mode dfs.Mode) { b.node(id).mode = mode }

// UseCredentials has the clients that are made from now on be those of the operator, in a
// bed that began Open.
func (b *Bed) UseCredentials() { b.options.Open = false }

func (b *Bed) accessFlags(n *node) (flags []string) {
	if n.isServer() {
		return nil // its directory has the secret
	}
	if n.mode.HasSecret() {
		flags = []string{"-secret-file", b.Path("secret")}
		if n.isDataNode() {
			flags[1] = b.Path("join")
		}
	}
	if n.mode.IsOpen() {
		flags = append(flags, "-insecure")
	}
	return flags
}

func (b *Bed) credential() string {
	if b.options.Open {
		return ""
	}
	return b.secret.Text()
}

// Transport returns a transport for calls to NameNodes that a test makes by hand, as the
// operator. It has TLS below http://, unless the bed is Open.
func (b *Bed) Transport() *http.Transport {
	transport := b.transport()
	b.t.Cleanup(transport.CloseIdleConnections)
	return transport
}

func (b *Bed) transport() *http.Transport {
	tlsIdentity, err := credential.ParseTLSIdentity(b.credential())
	if err != nil {
		b.t.Fatal(err)
	}
	return &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil || tlsIdentity.Anonymous() {
			return conn, err
		}
		secured, err := tlsIdentity.Connect(ctx, conn, credential.Identity{Role: dfs.RoleNameNode})
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return secured, nil
	}}
}

// metricsWait is how long the end of a test waits for the metrics of a node, which may be
// paused or cut off.
const metricsWait = 500 * time.Millisecond

// searchProcesses fails every test at whose end a node shows a secret in its arguments or its
// metrics, or could leave one in a core file.
func (b *Bed) searchProcesses() {
	operator := &http.Client{Transport: b.transport(), Timeout: metricsWait}
	defer operator.CloseIdleConnections()
	running := slices.DeleteFunc(slices.Clone(b.nodes), func(n *node) bool { return n.running == nil || n.running.hasEnded() })
	relay := slices.IndexFunc(running, func(n *node) bool { return !n.isDataNode() }) // DataNodes are asked through a NameNode
	var group sync.WaitGroup
	for _, n := range running {
		b.leaks.Search("the arguments of "+n.id, []byte(strings.Join(n.running.cmd.Args, " ")))
		group.Go(func() {
			url := n.url() + "/metrics"
			if n.isDataNode() && relay >= 0 {
				url = running[relay].url() + "/nodes/" + n.id + "/metrics"
			}
			response, err := operator.Get(url)
			if err != nil {
				return
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body) // what came before an error is searched
			b.leaks.Search("the metrics of "+n.id, body)
			if response.StatusCode == http.StatusOK && n.running.secured && mayDumpCore(n.running.cmd.Process.Pid) {
				b.t.Errorf("%s may write a core file, with its secret", n.id)
			}
		})
	}
	group.Wait()
}

// someCore matches the limits of a process that may write a core file, or allow itself to.
var someCore = regexp.MustCompile(`Max core file size +\S+ +[^0 ]`)

func mayDumpCore(pid int) bool {
	limits, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", pid))
	return err == nil && someCore.Match(limits)
}

// searchFiles fails every test that leaves a secret in a log, also of a gateway or a mount, or in
// a meta-dir. Those on disks that can be harmed are left out: they may be frozen.
func (b *Bed) searchFiles() {
	b.leaks.Files(b.Path("*.log"))
	for _, n := range b.everybody() {
		if !n.isDataNode() && n.disk == nil {
			b.leaks.Files(n.metaDir())
		}
	}
}
