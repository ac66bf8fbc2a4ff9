//go:build linux

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The ports of a server. The first two follow from --port-base.
const (
	serverRaftPort = httpPort + 1
	s3Port         = httpPort + 3
	webDAVPort     = httpPort + 4
	sftpPort       = httpPort + 5
)

// Server describes one 'dfs server' with S3, WebDAV and SFTP. The zero value keeps everything in
// a plain directory. A new server needs 256 MiB free on each disk; DFS_DATANODE_RESERVE makes
// a data disk smaller.
type Server struct {
	SystemDisk Disk     // holds --dir
	DataDisks  []Disk   // one for each --data-dir; without any, the chunks are in --dir
	Flags      []string // more of the command line
	Env        []string // settings of the roles, like DFS_DATANODE_RESERVE=1MiB
	Subdir     string   // puts --dir this far below its usual place
	DefaultID  bool     // leaves out --id, so that the ID follows from the address; for Loopback
}

func (n *node) isServer() bool { return n.server != nil }

// startServers creates the cluster on the first server and joins the others in turn, so that the
// first three are the voters.
func (b *Bed) startServers() {
	b.t.Helper()
	for i, server := range b.options.Servers {
		if i > 0 {
			b.AddServer(server)
			continue
		}
		id := b.NewServer(server)
		b.StartServer(id, "--init", "--quiet")
		b.ServerFile(id, "env")
		b.UseSecretOf(id)
	}
}

// NewServer prepares a machine without starting it, and returns its ID: s1, s2 and so on.
func (b *Bed) NewServer(server Server) (id string) {
	b.t.Helper()
	require(b.t, Options{Servers: []Server{server}})
	n := b.newNode("s", len(b.everybody())+1)
	n.server = &server
	if server.DefaultID {
		n.id = fmt.Sprintf("%s-%d", n.address, httpPort)
	}
	n.env = append([]string{
		fmt.Sprintf("DFS_GATEWAY_WEBDAV=%s:%d", n.address, webDAVPort),
		fmt.Sprintf("DFS_GATEWAY_SFTP=%s:%d", n.address, sftpPort),
	}, server.Env...)
	b.layLink(n)
	n.dir, n.disk = b.mountDisk(n, n.id, server.SystemDisk)
	n.dir = filepath.Join(n.dir, server.Subdir)
	b.t.Cleanup(b.endProcesses) // before the link and the disk are removed
	b.nodes = append(b.nodes, n)
	for _, d := range server.DataDisks {
		b.AddDataDisk(n.id, d)
	}
	return n.id
}

// AddServer joins one more server with a new token, and returns its ID once it serves.
func (b *Bed) AddServer(server Server) (id string) {
	b.t.Helper()
	var token []byte
	b.WaitUntil("the cluster issues a token", func() bool {
		var err error
		token, err = b.Command("admin", "token", "-q").Output()
		return err == nil
	})
	id = b.NewServer(server)
	file := b.Path(id + ".token")
	if err := os.WriteFile(file, token, 0o600); err != nil {
		b.t.Fatal(err)
	}
	b.StartServer(id, "--join-file", file, "--quiet")
	b.ServerFile(id, "env")
	return id
}

// StartServer starts a server with additional arguments for this one start. It does not wait.
func (b *Bed) StartServer(id string, args ...string) {
	b.t.Helper()
	n := b.node(id)
	n.flags = args
	b.start(n)
	n.flags = nil
}

// serverArguments is the command line of a server, without the program.
func (n *node) serverArguments() []string {
	args := []string{"server", "--dir", n.dir}
	if _, err := os.Stat(filepath.Join(n.dir, "env")); err != nil { // afterwards the directory remembers them
		args = append(args, "--advertise", n.address, "--port-base", strconv.Itoa(httpPort))
	}
	if !n.server.DefaultID {
		args = append(args, "--id", n.id)
	}
	for _, p := range n.more {
		if !p.unlisted {
			args = append(args, "--data-dir", p.dir)
		}
	}
	return slices.Concat(args, n.server.Flags, n.flags)
}

// ServerFile waits until a running server has made a file or directory in its --dir, and returns
// the trimmed content. A new server writes "env" last.
func (b *Bed) ServerFile(id, name string) string {
	b.t.Helper()
	path := filepath.Join(b.Dir(id), name)
	// It looks more often than WaitUntil: some tests kill the server the moment that it has made a file.
	for began := time.Now(); ; time.Sleep(2 * time.Millisecond) {
		if running := b.Running(id); !running || time.Since(began) > virtual.Timeout {
			b.t.Fatalf("%s has not made %s; it runs: %t", id, name, running)
		}
		if _, err := os.Stat(path); err == nil {
			break
		}
	}
	content, _ := os.ReadFile(path) // a directory has none
	return strings.TrimSpace(string(content))
}

// UseSecretOf gives the secret of a server to the clients and commands that are made from now on.
func (b *Bed) UseSecretOf(id string) {
	b.t.Helper()
	secrets, err := credential.ParseSecrets(b.ServerFile(id, "secret"))
	if err != nil {
		b.t.Fatal(err)
	}
	b.writeSecret(secrets.All[0])
}

// AddDataDisk gives a server one more --data-dir from its next start.
func (b *Bed) AddDataDisk(id string, wanted Disk) {
	b.t.Helper()
	n := b.node(id)
	b.copies++
	dir, disk := b.mountDisk(n, fmt.Sprintf("%s-%d", id, b.copies), wanted)
	b.t.Cleanup(b.endProcesses) // before the disk is removed
	n.more = append(n.more, location{dir: dir, disk: disk})
}

// Servers returns the IDs of all servers, running or not.
func (b *Bed) Servers() []string { return b.ids((*node).isServer) }

// Address returns the IP address of a node.
func (b *Bed) Address(id string) string { return b.node(id).address }

// MetaDir returns the meta-dir of a NameNode or server.
func (b *Bed) MetaDir(id string) string { return b.node(id).metaDir() }

func (n *node) metaDir() string {
	if n.isServer() {
		return filepath.Join(n.dir, "meta")
	}
	return n.dir
}

// hasNameNode reports whether n is a NameNode, or a server that has one at present.
func (n *node) hasNameNode() bool {
	if !n.isServer() {
		return !n.isDataNode()
	}
	meta, err := metadir.ReadIdentity(n.metaDir())
	return err == nil && meta.ClusterID != "" && !meta.Removed
}

func (n *node) hasDataNode() bool { return n.isDataNode() || n.isServer() }

// dataDisk is the disk of the last data directory, or else that of the node's directory.
func (n *node) dataDisk() *disk {
	if len(n.more) == 0 {
		return n.disk
	}
	return n.more[len(n.more)-1].disk
}
