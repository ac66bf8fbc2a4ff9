//go:build linux

package faults

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/leak"
)

// Ports that every node has on an address of its own, so that nobody else uses
// them and a restarted node finds its port free.
const (
	httpPort = 7188
	raftPort = 7288
)

// keptSuffix tells the directory of a failed test from those to be swept.
const keptSuffix = ".kept"

// Network says how the nodes of a bed reach one another.
type Network int

const (
	Loopback   Network = iota // addresses of 127.0.0.0/8; links cannot be cut
	Namespaces                // a network namespace for each node, on a bridge; needs root
)

// Options say what a bed consists of.
type Options struct {
	// Servers are s1, s2, ... of a secured cluster of 'dfs server'. Of the other options, only
	// Network, Binary, Timeout and Encrypted apply to them.
	Servers []Server

	NameNodes, DataNodes         int // nn1, nn2, ... and dn1, dn2, ...
	Network                      Network
	NameNodeDisk, DataNodeDisk   Disk     // of each node; the zero Disk is a plain directory
	NameNodeFlags, DataNodeFlags []string // more of the command line

	Binary        string                   // the dfs that the nodes run at first; "" means the product
	DataDirs      int                      // of each DataNode, each on a DataNodeDisk of its own; 0 means 1
	Fronts        map[string]string        // base URLs that DataNodes give as their own: of proxies before them
	Stand         func(id, baseURL string) // is told, before anything starts, what each front stands before: DataNodes are dialled back
	MoreNameNodes []string                 // base URLs that DataNodes ask, too, after those of the bed
	PipedLogs     bool                     // nodes log through pipes, whose readers can be harmed
	Timeout       time.Duration            // of clients, with a chunk that nobody can give; 0 means that of the product
	// Encrypted gives all nodes and commands the MasterKey. Their disks must be Ext4.
	Encrypted bool
	// Open runs the nodes without a secret, for earlier versions and for tests that speak
	// to them by hand.
	Open bool
}

// Bed is a running cluster of real processes. Its methods are for one goroutine
// at a time, that of the test: they fail the test when something goes wrong.
type Bed struct {
	t       testing.TB
	options Options
	stake   *stake
	dir     string // of logs and plain directories
	binary  string
	nodes   []*node // in the order in which they were added
	retired []*node // that the bed has no use for any more
	strays  []*node // that pass themselves off as one of nodes
	dropped []*node // those of strays that the bed has no use for any more
	copies  int     // of directories and processes, for names
	started time.Time
	secret  credential.Secret
	leaks   *leak.Watch
	ended   bool   // endProcesses has run
	bundles []byte // the CA certificates that GatewayClient has seen
}

// node is one machine of the bed.
type node struct {
	id      string
	binary  string // "" means the product
	address string // IP
	flags   []string
	env     []string   // in addition to that of the test
	dir     string     // -meta-dir, -data-dir, or --dir of a server
	disk    *disk      // nil when dir is a plain directory
	more    []location // the other data directories
	netns   string     // "" on loopback
	cgroup  string     // directory; "" without a quota
	log     *logPipe   // nil when it logs into a file
	server  *Server    // nil for a separate daemon
	running *process
	mode    dfs.Mode // of its next start
}

func (n *node) isDataNode() bool { return strings.HasPrefix(n.id, "dn") }

func (n *node) url() string { return fmt.Sprintf("http://%s:%d", n.address, httpPort) }

func (n *node) raftAddress() string {
	if n.isServer() {
		return fmt.Sprintf("%s:%d", n.address, serverRaftPort)
	}
	return fmt.Sprintf("%s:%d", n.address, raftPort)
}

// New starts a cluster and waits until it is ready. The test's end takes it down.
// The test is skipped when this machine cannot do what the options ask for.
func New(t testing.TB, options Options) *Bed {
	t.Helper()
	require(t, options)
	b := &Bed{t: t, options: options, binary: product.path(t), stake: claim(t), started: time.Now()}
	b.makeDir()
	b.leaks = leak.NewWatch(t)
	b.writeSecret(credential.NewSecret())
	b.addNodes()
	b.layNetwork()
	for _, n := range b.nodes {
		n.dir, n.disk = b.addDisk(n, n.id)
		b.addPlaces(n)
		if options.PipedLogs {
			b.pipeLog(n)
		}
	}
	t.Cleanup(b.endProcesses)
	b.StartAll()
	b.startServers()
	if len(b.nodes) > 0 {
		b.WaitReady()
	}
	return b
}

func require(t testing.TB, options Options) {
	t.Helper()
	disks := []Disk{options.NameNodeDisk, options.DataNodeDisk}
	for _, server := range options.Servers {
		disks = append(append(disks, server.SystemDisk), server.DataDisks...)
	}
	for _, d := range disks {
		if d.Kind != Plain {
			requireMounts(t)
		}
	}
	if options.Network == Namespaces {
		requireNamespaces(t)
	}
}

func (b *Bed) makeDir() {
	dir, err := makeTemp("bed")
	if err != nil {
		b.t.Fatal(err)
	}
	b.dir = dir
	b.t.Cleanup(func() {
		if b.t.Failed() {
			kept := dir
			if err := os.Rename(dir, dir+keptSuffix); err == nil {
				kept += keptSuffix
			}
			b.t.Logf("logs and disks are kept in %s", kept)
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			b.t.Errorf("clean up: %v", err)
		}
	})
}

func (b *Bed) addNodes() {
	for i := range b.options.NameNodes {
		b.nodes = append(b.nodes, b.newNode("nn", i+1))
	}
	for i := range b.options.DataNodes {
		b.nodes = append(b.nodes, b.newNode("dn", i+1))
	}
	var peers, urls []string
	for _, n := range b.nodes[:b.options.NameNodes] {
		peers = append(peers, fmt.Sprintf("%s=%s@%s", n.id, n.raftAddress(), n.url()))
		urls = append(urls, n.url())
	}
	for _, n := range b.nodes {
		addr := fmt.Sprintf("%s:%d", n.address, httpPort)
		if n.isDataNode() {
			if b.options.Stand != nil && b.options.Fronts[n.id] != "" {
				b.options.Stand(n.id, n.url())
			}
			n.flags = append([]string{"datanode", "-id", n.id, "-addr", addr, "-self", cmp.Or(b.options.Fronts[n.id], n.url()),
				"-namenode", strings.Join(append(urls, b.options.MoreNameNodes...), ",")}, b.options.DataNodeFlags...)
			continue
		}
		n.flags = append([]string{"namenode", "-id", n.id, "-addr", addr, "-raft-addr", n.raftAddress(),
			"-peers", strings.Join(peers, ",")}, b.options.NameNodeFlags...)
	}
}

// newNode numbers a node, from 1; its address follows from that.
func (b *Bed) newNode(kind string, number int) *node {
	prefix, first := "127.88", 9
	if b.options.Network == Namespaces {
		prefix = "10.88"
	}
	if kind == "dn" {
		first = 99
	}
	id := fmt.Sprintf("%s%d", kind, number)
	return &node{id: id, mode: b.firstMode(), binary: b.options.Binary, address: fmt.Sprintf("%s.%d.%d", prefix, b.stake.number, first+number), dir: filepath.Join(b.dir, id)}
}

// command is the command line of a node. Its directory may have moved since the
// node was added.
func (n *node) command(binary string) []string {
	flag := "-meta-dir"
	if n.isDataNode() {
		flag = "-data-dir"
	}
	line := append([]string{binary}, n.flags...)
	line = append(line, flag, strings.Join(n.dirs(), ","))
	if n.isServer() {
		line = append([]string{binary}, n.serverArguments()...)
	}
	if n.netns != "" {
		// Not 'ip netns exec': that makes a mount namespace, too, which would keep
		// the disks of others mounted.
		line = append([]string{"nsenter", "--net=/run/netns/" + n.netns, "--"}, line...)
	}
	return line
}

func (b *Bed) node(id string) *node {
	b.t.Helper()
	for _, n := range slices.Concat(b.nodes, b.strays) {
		if n.id == id {
			return n
		}
	}
	b.t.Fatalf("the bed has no node %q", id)
	return nil
}

// some returns the nodes with these IDs, or all when there is none.
func (b *Bed) some(ids []string) []*node {
	b.t.Helper()
	if len(ids) == 0 {
		return b.nodes
	}
	var nodes []*node
	for _, id := range ids {
		nodes = append(nodes, b.node(id))
	}
	return nodes
}

// NameNodes returns the IDs of all NameNodes and of the servers that have one, running or not.
func (b *Bed) NameNodes() []string { return b.ids((*node).hasNameNode) }

// DataNodes returns the IDs of all DataNodes and servers, running or not.
func (b *Bed) DataNodes() []string { return b.ids((*node).hasDataNode) }

func (b *Bed) ids(wanted func(*node) bool) []string {
	var ids []string
	for _, n := range b.nodes {
		if wanted(n) {
			ids = append(ids, n.id)
		}
	}
	return ids
}

// Others returns the NameNodes except those with these IDs.
func (b *Bed) Others(ids ...string) []string {
	return slices.DeleteFunc(b.NameNodes(), func(id string) bool { return slices.Contains(ids, id) })
}

// URL returns the base URL of a node.
func (b *Bed) URL(id string) string { return b.node(id).url() }

// RaftAddress returns where the Raft port of a NameNode is.
func (b *Bed) RaftAddress(id string) string { return b.node(id).raftAddress() }

// Dir returns the meta-dir or data-dir of a node, or the --dir of a server.
func (b *Bed) Dir(id string) string { return b.node(id).dir }

// Path returns the name of a file in the bed's own directory, which stays when
// the test fails.
func (b *Bed) Path(name string) string { return filepath.Join(b.dir, name) }
