package admin

import (
	"context"
	"net/url"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// This file finds where the replicas of chunks lie. A NameNode says which DataNodes hold each chunk, and those
// DataNodes say on which disk and in which file.

// nodesAtATime is how many DataNodes are asked side by side.
const nodesAtATime = 16

// Chunk is a chunk with all its replicas.
type Chunk struct {
	ID        string    `json:"id"`
	Size      int64     `json:"size"` // bytes
	CRC32C    string    `json:"crc32c"`
	Files     []Use     `json:"files"`                // at most 100
	MoreFiles int       `json:"more_files,omitempty"` // that use it and are not listed
	Replicas  []Replica `json:"replicas"`             // by DataNode

	Code   string   `json:"code,omitempty"`   // of the stripe that it is a shard of, like 4+2
	Parity []string `json:"parity,omitempty"` // the IDs of that stripe's parity chunks
}

// Use is the place of a chunk in a file.
type Use struct {
	Path        string `json:"path"`   // begins with "(trash)", "(snapshot)" or "(hidden)" for a file that lies there
	Offset      int64  `json:"offset"` // bytes
	Replication int    `json:"replication"`
}

// States of a replica.
const (
	ReplicaHeld    = "held"    // its DataNode has said where it lies, without verifying its content
	ReplicaDamaged = "damaged" // it lies in quarantine, and no other has taken its place yet
	ReplicaAbsent  = "absent"  // its DataNode does not have it, and has yet to report that
	ReplicaUnknown = "unknown" // its DataNode is down, or does not answer
)

// Replica is a chunk on one DataNode. Only one that is held has a disk and a file.
type Replica struct {
	Node      string `json:"node"`
	Rack      string `json:"rack"`
	NodeState string `json:"node_state"`
	State     string `json:"state"`
	Problem   string `json:"problem,omitempty"` // why the state is unknown
	Disk      string `json:"disk,omitempty"`    // the data directory
	File      string `json:"file,omitempty"`    // on the machine of the DataNode
	Packed    bool   `json:"packed,omitempty"`  // the file is a segment, which other chunks share
	Offset    int64  `json:"offset"`            // of the first byte of the chunk in the file
}

// Locate calls visit with each chunk of a file, or of all files in and below a directory, in order. It stops at the
// first error of visit. Chunk.Files lists only the file through which the chunk was found. The error is
// client.ErrNotFound when nothing is at the path.
func (c *Client) Locate(ctx context.Context, path string, fresh Freshness, visit func(Chunk) error) error {
	unresponsive := make(map[dfs.NodeID]error)
	return c.replicasBelow(ctx, path, fresh, func(page []protocol.ReplicatedChunk) error {
		for _, chunk := range c.locateReplicas(ctx, page, unresponsive) {
			if err := visit(chunk); err != nil {
				return err
			}
		}
		return nil
	})
}

// LocateChunk returns the chunk with an ID of 16 hexadecimal digits, and the files that use it.
// The NameNode scans all files to find them. The error is client.ErrNotFound when the namespace
// does not know the chunk.
func (c *Client) LocateChunk(ctx context.Context, id string, fresh Freshness) (Chunk, error) {
	found, err := c.replicasOf(ctx, []string{id}, fresh)
	if err != nil {
		return Chunk{}, err
	}
	if len(found) == 0 {
		return Chunk{}, c.session.Result(dfs.Errorf(dfs.NotFound, "the namespace has no chunk %s", id))
	}
	return c.locateReplicas(ctx, found, make(map[dfs.NodeID]error))[0], nil
}

// replicasBelow calls visit with each page of the chunks at and below a path.
func (c *Client) replicasBelow(ctx context.Context, path string, fresh Freshness, visit func([]protocol.ReplicatedChunk) error) error {
	for cursor := ""; ; {
		page, err := c.replicas(ctx, url.Values{protocol.QueryPath: {path}, protocol.QueryCursor: {cursor}}, fresh)
		if err != nil {
			return err
		}
		if page.Cursor != "" && page.Cursor == cursor {
			return c.session.Result(dfs.Errorf(dfs.Internal, "the list of the replicas of %s does not advance past %.80q", path, cursor))
		}
		if err := visit(page.Chunks); err != nil {
			return err
		}
		if page.Cursor == "" {
			return nil
		}
		cursor = page.Cursor
	}
}

func (c *Client) replicasOf(ctx context.Context, ids []string, fresh Freshness) ([]protocol.ReplicatedChunk, error) {
	page, err := c.replicas(ctx, url.Values{protocol.QueryChunks: {strings.Join(ids, ",")}}, fresh)
	return page.Chunks, err
}

func (c *Client) replicas(ctx context.Context, query url.Values, fresh Freshness) (page protocol.ReplicasReply, err error) {
	if fresh == Stale {
		query.Set(protocol.QueryConsistency, protocol.Stale)
	}
	err = c.call(ctx, protocol.ListReplicas, leader.Request{Query: query, Out: &page})
	return page, err
}

// nodeLocations is a request to one DataNode, and its response.
type nodeLocations struct {
	protocol.PlacesRequest
	found map[dfs.ChunkID]protocol.ReplicaLocation
	err   error
}

// locateReplicas asks the DataNodes where the replicas of a page of chunks lie, and returns the chunks with those
// locations. unresponsive holds the error of each DataNode that has failed on this or an earlier page. Such a DataNode
// is not asked again.
func (c *Client) locateReplicas(ctx context.Context, page []protocol.ReplicatedChunk, unresponsive map[dfs.NodeID]error) []Chunk {
	nodes := make(map[dfs.NodeID]*nodeLocations)
	for _, chunk := range page {
		for _, r := range chunk.Replicas {
			node := nodes[r.Node]
			if node == nil {
				node = &nodeLocations{found: make(map[dfs.ChunkID]protocol.ReplicaLocation), err: unresponsive[r.Node]}
				nodes[r.Node] = node
			}
			node.Chunks = append(node.Chunks, chunk.ID)
			if r.NodeState == StateDown {
				node.err = errDown(string(r.Node))
			}
		}
	}
	var asking errgroup.Group
	asking.SetLimit(nodesAtATime)
	for id, node := range nodes {
		asking.Go(func() error {
			var reply protocol.PlacesReply
			if node.err == nil {
				node.err = c.askDataNode(ctx, string(id), protocol.NodeFindPlaces, leader.Request{Body: node.PlacesRequest, Out: &reply})
			}
			for _, location := range reply.Locations {
				node.found[location.Chunk] = location
			}
			return nil
		})
	}
	_ = asking.Wait() // each node keeps its own error
	for id, node := range nodes {
		unresponsive[id] = node.err
	}
	chunks := make([]Chunk, len(page))
	for i := range page {
		chunks[i] = chunkOf(&page[i], nodes)
	}
	return chunks
}

func errDown(node string) error { return dfs.Errorf(dfs.Unavailable, "DataNode %s is down", node) }

// chunkOf combines what the NameNode says of a chunk with the responses of its DataNodes.
func chunkOf(c *protocol.ReplicatedChunk, nodes map[dfs.NodeID]*nodeLocations) Chunk {
	chunk := Chunk{ID: c.ID.String(), Size: c.Size, CRC32C: c.CRC32C.String(), Files: []Use{}, MoreFiles: c.MoreUses, Replicas: []Replica{}}
	chunk.Code = c.Code
	for _, parity := range c.Parity {
		chunk.Parity = append(chunk.Parity, parity.ID.String())
	}
	for _, use := range c.Uses {
		chunk.Files = append(chunk.Files, Use(use))
	}
	for _, r := range c.Replicas {
		node := nodes[r.Node]
		replica := Replica{Node: string(r.Node), Rack: r.Rack, NodeState: r.NodeState, State: ReplicaAbsent}
		switch at, held := node.found[c.ID]; {
		case r.Damaged:
			replica.State = ReplicaDamaged
		case node.err != nil:
			replica.State, replica.Problem = ReplicaUnknown, node.err.Error()
		case held:
			replica.State = ReplicaHeld
			replica.Disk, replica.File, replica.Packed, replica.Offset = at.Disk, at.File, at.Packed, at.Offset
		}
		chunk.Replicas = append(chunk.Replicas, replica)
	}
	return chunk
}
