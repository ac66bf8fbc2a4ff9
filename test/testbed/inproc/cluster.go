package inproc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testhook"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

const (
	pollInterval = 20 * time.Millisecond
	stopTimeout  = 20 * time.Second
)

// Config says what cluster to run.
type Config struct {
	NameNodes int
	DataNodes int
	Dir       string // each node gets a directory in it
	// Change, when set, may change a NameNode's configuration before it starts.
	Change func(*namenode.Config)
	// ChangeDataNode is the same for DataNodes.
	ChangeDataNode func(*datanode.Config)
	Logger         hclog.Logger
	// Open runs it without a secret. Otherwise the secret lies in SecretFile, and DataNodes
	// get only the join string.
	Open bool
	// Net is the network of a test in virtual time. With nil the cluster uses TCP on loopback.
	Net *memnet.Net
}

// Cluster is a running cluster. Its methods are for one goroutine.
type Cluster struct {
	// Net offers Cut, Delay and Heal. Each node is the host of its ID. It is nil in real time.
	*memnet.Net

	config    Config
	peers     []cluster.Peer
	joiners   map[dfs.NodeID]cluster.Peer
	machines  map[dfs.NodeID]*machine
	releases  []func() error // of reserved ports
	nameNodes map[dfs.NodeID]*namenode.NameNode
	dataNodes map[dfs.NodeID]*datanode.DataNode
	addresses map[dfs.NodeID]string // HTTP listen address of each DataNode
	metaDirs  string                // "" for the Dir of the configuration
	secret    string                // "" when it is open
}

// Start starts all nodes and waits until a leader is elected and all DataNodes
// are registered. On an error nothing is left running.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	if config.Logger == nil {
		config.Logger = hclog.NewNullLogger()
	}
	c := &Cluster{
		Net:       config.Net,
		config:    config,
		joiners:   make(map[dfs.NodeID]cluster.Peer),
		machines:  make(map[dfs.NodeID]*machine),
		nameNodes: make(map[dfs.NodeID]*namenode.NameNode),
		dataNodes: make(map[dfs.NodeID]*datanode.DataNode),
		addresses: make(map[dfs.NodeID]string),
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context) error {
	if !c.config.Open {
		if err := c.SetSecrets(credential.NewSecret()); err != nil {
			return err
		}
	}
	if err := c.startNameNodes(ctx); err != nil {
		return err
	}
	for i := range c.config.DataNodes {
		if err := c.StartDataNode(ctx, nodeID("dn", i)); err != nil {
			return err
		}
	}
	return c.WaitReady(ctx)
}

// SetSecrets writes the secret file and the join string anew. Nodes that run are not told.
func (c *Cluster) SetSecrets(secrets ...credential.Secret) error {
	joins := ""
	c.secret = ""
	for _, secret := range secrets {
		c.secret, joins = c.secret+secret.Text()+"\n", joins+secret.Join().Text()+"\n"
	}
	return errors.Join(os.MkdirAll(c.config.Dir, 0o700),
		os.WriteFile(c.SecretFile(), []byte(c.secret), 0o600), os.WriteFile(c.privateFile("join"), []byte(joins), 0o600))
}

// Credential returns that of the operator, "" in an open cluster.
func (c *Cluster) Credential() string { return c.secret }

// SecretFile returns that of the NameNodes, "" in an open cluster.
func (c *Cluster) SecretFile() string { return c.privateFile("secret") }

func (c *Cluster) privateFile(name string) string {
	if c.secret == "" {
		return ""
	}
	return filepath.Join(c.config.Dir, name)
}

// NameNode returns a NameNode that runs, else nil.
func (c *Cluster) NameNode(id dfs.NodeID) *namenode.NameNode { return c.nameNodes[id] }

// DataNode returns a DataNode that runs, else nil.
func (c *Cluster) DataNode(id dfs.NodeID) *datanode.DataNode { return c.dataNodes[id] }

func (c *Cluster) scheme() string {
	if c.secret == "" {
		return "http://"
	}
	return "https://"
}

func hostPort(baseURL string) string {
	_, rest, _ := strings.Cut(baseURL, "://")
	return rest
}

func nodeID(kind string, i int) dfs.NodeID { return dfs.NodeID(fmt.Sprintf("%s%d", kind, i+1)) }

// newAddress returns an address that stays free for one node, also while that is stopped.
func (c *Cluster) newAddress() (string, error) {
	if c.Net != nil {
		return c.Net.Addr(), nil
	}
	address, release, err := port.Reserve()
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	c.releases = append(c.releases, release)
	return address, nil
}

func (c *Cluster) newPeer(id dfs.NodeID) (cluster.Peer, error) {
	http, err := c.newAddress()
	if err != nil {
		return cluster.Peer{}, err
	}
	raft, err := c.newAddress()
	return cluster.Peer{ID: id, RaftAddr: raft, URL: c.scheme() + http}, err
}

func (c *Cluster) startNameNodes(ctx context.Context) error {
	for i := range c.config.NameNodes {
		peer, err := c.newPeer(nodeID("nn", i))
		if err != nil {
			return err
		}
		c.peers = append(c.peers, peer)
	}
	for _, peer := range c.peers {
		if err := c.StartNameNode(ctx, peer.ID); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) openNameNode(ctx context.Context, peer cluster.Peer, join []string) error {
	id := peer.ID
	config := namenode.Config{
		ID: id, Addr: hostPort(peer.URL), RaftAddr: peer.RaftAddr, MetaDir: c.MetaDir(id), SecretFile: c.SecretFile(),
		Network: c.Network(string(id)), Now: c.machine(id).now, Logger: c.config.Logger.Named(string(id)),
	}
	if len(c.peers) > 1 {
		config.Peers = c.peers
	}
	if c.config.Change != nil {
		c.config.Change(&config)
	}
	if join != nil {
		config.Peers, config.Join = nil, join
	}
	n, err := namenode.New(config)
	if err == nil {
		err = n.Open(testhook.WithLogSync(ctx, c.machine(id).beforeLogSync))
	}
	if err != nil {
		return fmt.Errorf("start NameNode %s: %w", id, err)
	}
	c.nameNodes[id] = n
	return nil
}

// StartNameNode starts a NameNode that was stopped, where it was.
func (c *Cluster) StartNameNode(ctx context.Context, id dfs.NodeID) error {
	for _, peer := range c.peers {
		if peer.ID == id {
			return c.openNameNode(ctx, peer, nil)
		}
	}
	if peer, known := c.joiners[id]; known {
		return c.openNameNode(ctx, peer, c.URLs())
	}
	return dfs.Errorf(dfs.NotFound, "there is no NameNode %s", id)
}

// StartJoiner starts a NameNode at new addresses, which waits to be let in.
func (c *Cluster) StartJoiner(ctx context.Context, id dfs.NodeID) (*namenode.NameNode, error) {
	peer, err := c.newPeer(id)
	if err != nil {
		return nil, err
	}
	c.joiners[id] = peer
	err = c.openNameNode(ctx, peer, c.URLs())
	return c.nameNodes[id], err
}

// StartDataNode starts a DataNode, or one that was stopped, where it was.
func (c *Cluster) StartDataNode(ctx context.Context, id dfs.NodeID) error {
	if c.addresses[id] == "" {
		address, err := c.newAddress()
		if err != nil {
			return err
		}
		c.addresses[id] = address
	}
	config := datanode.Config{
		ID: id, Addr: c.addresses[id], NameNodes: c.URLs(), DataDirs: []string{c.DataDir(id)}, SecretFile: c.privateFile("join"),
		Network: c.Network(string(id)), Now: c.machine(id).now, DiskHook: c.machine(id).beforeDiskOp, Logger: c.config.Logger.Named(string(id)),
	}
	if c.config.ChangeDataNode != nil {
		c.config.ChangeDataNode(&config)
	}
	d, err := datanode.New(config)
	if err == nil {
		err = d.Open(ctx)
	}
	if err != nil {
		return fmt.Errorf("start DataNode %s: %w", id, err)
	}
	c.dataNodes[id] = d
	return nil
}

// Start starts a node that was stopped, where it was.
func (c *Cluster) Start(ctx context.Context, id dfs.NodeID) error {
	if _, isDataNode := c.addresses[id]; isDataNode {
		return c.StartDataNode(ctx, id)
	}
	return c.StartNameNode(ctx, id)
}

// DataDir returns the directory of a DataNode.
func (c *Cluster) DataDir(id dfs.NodeID) string { return filepath.Join(c.config.Dir, string(id)) }

// MetaDir returns the directory of a NameNode.
func (c *Cluster) MetaDir(id dfs.NodeID) string {
	if c.metaDirs != "" {
		return filepath.Join(c.metaDirs, string(id))
	}
	return filepath.Join(c.config.Dir, string(id))
}

// MoveMetaDirs has NameNodes that are started from now on use directories in
// another place.
func (c *Cluster) MoveMetaDirs(dir string) { c.metaDirs = dir }

// Stop ends one node gracefully.
func (c *Cluster) Stop(id dfs.NodeID) error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if n, ok := c.nameNodes[id]; ok {
		delete(c.nameNodes, id)
		return n.Close(ctx)
	}
	if d, ok := c.dataNodes[id]; ok {
		delete(c.dataNodes, id)
		return d.Close(ctx)
	}
	return dfs.Errorf(dfs.NotFound, "%s is not running", id)
}

// URLs returns the base URLs of the NameNodes the cluster began with.
func (c *Cluster) URLs() []string {
	urls := make([]string, len(c.peers))
	for i, peer := range c.peers {
		urls[i] = peer.URL
	}
	return urls
}

// ClientConfig returns the operator's configuration for the NameNodes that the cluster began with.
// Such a client is the host "client" of the network.
func (c *Cluster) ClientConfig() client.Config {
	return client.Config{NameNodes: c.URLs(), Credential: c.secret, Network: c.Network("client"), Logger: c.config.Logger.Named("client")}
}

// Client returns a client with ClientConfig.
func (c *Cluster) Client() (*client.Client, error) { return client.New(c.ClientConfig()) }

// WaitReady waits until a leader answers and says that all running DataNodes
// are up, and take chunks unless they are full. After a restart, the leader lists what
// the earlier process had said, so the new one must also have reached it.
func (c *Cluster) WaitReady(ctx context.Context) error {
	caller, err := c.Client()
	if err != nil {
		return err
	}
	defer caller.Close()
	for {
		nodes, err := admin.New(caller).Nodes(ctx)
		up := 0
		for _, node := range nodes {
			reported := node.Capacity > 0 || node.Reason != "" && node.Reason != "reading" // it is up from its registration on
			takes := node.Writable || reported && node.Free < dfs.DefaultChunkSize         // a node that is still reading its directories has room
			running := c.dataNodes[dfs.NodeID(node.ID)]
			if node.State == "up" && takes && running != nil && running.Standing().Accepted {
				up++
			}
		}
		if err == nil && up == len(c.dataNodes) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d of %d DataNodes are up: %w", up, len(c.dataNodes), errors.Join(err, ctx.Err()))
		case <-time.After(pollInterval):
		}
	}
}

// Close ends all nodes, DataNodes first.
func (c *Cluster) Close() (err error) {
	for id := range c.dataNodes {
		err = errors.Join(err, c.Stop(id))
	}
	for id := range c.nameNodes {
		err = errors.Join(err, c.Stop(id))
	}
	for _, release := range c.releases {
		err = errors.Join(err, release())
	}
	c.releases = nil
	return err
}
