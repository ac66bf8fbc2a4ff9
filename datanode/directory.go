package datanode

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const (
	askTimeout  = 2 * time.Second // for one request to the NameNodes
	askInterval = 2 * time.Second // between requests, so that unknown node IDs cannot overload the NameNodes
)

// caller is the part of leader.Caller that is needed here.
type caller interface {
	Do(ctx context.Context, route protocol.Route, request leader.Request) error
}

// directory knows the addresses of the other DataNodes, which come from the
// NameNodes only. It also remembers which DataNodes could not be reached lately.
type directory struct {
	caller caller

	mu    sync.Mutex
	urls  map[dfs.NodeID]string // base URLs; guarded by mu
	peers []protocol.Target     // nodes to ask for their replicas while a local disk is drained; guarded by mu

	failed map[dfs.NodeID]time.Time // the time of the last failure to reach each node; guarded by mu

	asking      iolock.Mutex // one request to the NameNodes at a time
	requestedAt time.Time    // guarded by asking
}

func newDirectory(caller caller) *directory {
	return &directory{caller: caller, urls: make(map[dfs.NodeID]string), failed: make(map[dfs.NodeID]time.Time)}
}

// learn replaces all known addresses with a list from the NameNodes.
func (d *directory) learn(nodes []protocol.Target) {
	urls := make(map[dfs.NodeID]string, len(nodes))
	for _, node := range nodes {
		if baseURL, err := dfs.ParseBaseURL(node.URL); err == nil {
			urls[node.ID] = baseURL
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.urls = urls
}

func (d *directory) known(id dfs.NodeID) (string, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	baseURL, ok := d.urls[id]
	return baseURL, ok
}

// lookup returns the base URL of a node. An unknown node may be new, so lookup then refreshes the addresses and
// looks again. It fails with NotFound or Unavailable.
func (d *directory) lookup(ctx context.Context, id dfs.NodeID) (string, error) {
	if baseURL, ok := d.known(id); ok {
		return baseURL, nil
	}
	if err := d.refresh(ctx, id); err != nil {
		return "", err
	}
	if baseURL, ok := d.known(id); ok {
		return baseURL, nil
	}
	return "", dfs.Errorf(dfs.NotFound, "the NameNodes have no record of DataNode %s", id)
}

// resolve returns the targets with their URLs replaced by those from the NameNodes, so that no caller can make this
// node dial an address of its choice. It leaves out the targets whose address cannot be looked up.
func (d *directory) resolve(ctx context.Context, targets []protocol.Target) (known []protocol.Target) {
	for _, target := range targets {
		var err error
		if target.URL, err = d.lookup(ctx, target.ID); err == nil {
			known = append(known, target)
		}
	}
	return known
}

// setPeers notes the nodes of a heartbeat's response, with their chunk access tokens.
func (d *directory) setPeers(nodes []protocol.Target) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peers = nodes
}

// others returns the nodes of the last setPeers, except self.
func (d *directory) others(self dfs.NodeID) []protocol.Target {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.peers), func(node protocol.Target) bool { return node.ID == self })
}

// failureAge is how long heartbeats report a node as unreachable after a failed request to it.
const failureAge = 10 * time.Second

// markUnreachable notes that a node could not be reached. At most protocol.MaxUnreachable nodes are remembered.
func (d *directory) markUnreachable(id dfs.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.failed[id]; known || len(d.failed) < protocol.MaxUnreachable {
		d.failed[id] = time.Now()
	}
}

// markReachable notes that a node was reached.
func (d *directory) markReachable(id dfs.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.failed, id)
}

// unreachable lists the nodes that could not be reached lately.
func (d *directory) unreachable() (ids []dfs.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, at := range d.failed {
		if time.Since(at) > failureAge {
			delete(d.failed, id)
			continue
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// refresh asks a NameNode for all addresses, at most once in askInterval. The ID is only for the error message.
func (d *directory) refresh(ctx context.Context, id dfs.NodeID) error {
	d.asking.Lock()
	defer d.asking.Unlock()
	if time.Since(d.requestedAt) < askInterval {
		return nil // somebody has asked while we waited, or shortly before
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var reply protocol.NodesReply
	err := d.caller.Do(ctx, protocol.ListNodes, leader.Request{
		Query: url.Values{protocol.QueryConsistency: {protocol.Stale}}, Out: &reply,
	})
	d.requestedAt = time.Now()
	if err != nil {
		return dfs.Errorf(dfs.Unavailable, "the address of DataNode %s is not known, and no NameNode provides it%w", id, dfs.Private(err, ""))
	}
	nodes := make([]protocol.Target, len(reply.Nodes))
	for i, node := range reply.Nodes {
		nodes[i] = protocol.Target{ID: node.ID, URL: node.URL}
	}
	d.learn(nodes)
	return nil
}
