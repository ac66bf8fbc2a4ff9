package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// A scrub has DataNodes read replicas from their disks and verify the checksums. This file starts one, polls the
// DataNodes for its progress, and adds up their results.

// The pause between two polls of a scrub doubles from the first to the longest, so that the scrub of one file
// returns quickly and one that takes hours costs few requests.
const (
	firstScrubPause   = 50 * time.Millisecond
	longestScrubPause = 2 * time.Second
)

// ScrubCounts counts replicas.
type ScrubCounts struct {
	Total     int64 `json:"total"` // when the scrub began
	Good      int64 `json:"good"`
	Damaged   int64 `json:"damaged"`   // and put into quarantine
	Unchecked int64 `json:"unchecked"` // the disk failed, or the DataNode
	Gone      int64 `json:"gone"`      // deleted or moved before the scrub reached them
	Bytes     int64 `json:"bytes"`     // that were read
}

func (c *ScrubCounts) add(more ScrubCounts) {
	*c = ScrubCounts{c.Total + more.Total, c.Good + more.Good, c.Damaged + more.Damaged, c.Unchecked + more.Unchecked, c.Gone + more.Gone, c.Bytes + more.Bytes}
}

// ScrubReport is how far a scrub has come, and what it has found.
type ScrubReport struct {
	Done  bool `json:"done"`
	Clean bool `json:"clean"` // so far nothing is damaged, and nothing was left unchecked
	ScrubCounts
	Nodes    []NodeScrub `json:"nodes"`
	Findings []Finding   `json:"findings"` // the first thousand of each DataNode, at least
}

// NodeScrub is the part of one DataNode.
type NodeScrub struct {
	Node string `json:"node"`
	ScrubCounts
	Problem string `json:"problem,omitempty"` // why it did not come to the end
}

// Finding is a replica that is damaged or could not be read, or a chunk without any.
type Finding struct {
	Node    string   `json:"node"` // "" for a chunk without a replica
	Chunk   string   `json:"chunk"`
	Damaged bool     `json:"damaged"`
	Problem string   `json:"problem"`
	Files   []string `json:"files,omitempty"` // that use the chunk: of the first 512 findings, at the end, if a leader answers
}

// Scrub is a running verification of replicas. The DataNodes carry it out, whoever leads and whether anybody waits
// or not. Its methods are for one goroutine.
type Scrub struct {
	client *Client
	nodes  []*nodeScrub
	bare   []string // chunks without a replica
}

// nodeScrub is what one DataNode was asked for, in parts that fit into a request.
type nodeScrub struct {
	id                string
	parts             []*scrubPart
	failure           error     // after which it is not asked any more
	unresponsiveSince time.Time // since when it has not answered; zero while it does
}

// scrubPart is one scrub request to a DataNode, with the last response about it.
type scrubPart struct {
	protocol.ScrubRequest
	state protocol.ScrubReply
}

// ScrubNodes has every replica on some DataNodes read from its disk and verified now; on all of
// them, when none is named. What is damaged goes into quarantine, and is repaired as usual. It
// returns when they have begun: those that cannot are in the report. The error is
// client.ErrNotFound for a DataNode that does not exist.
func (c *Client) ScrubNodes(ctx context.Context, ids ...string) (*Scrub, error) {
	nodes, err := c.nodesNamed(ctx, ids)
	if err != nil {
		return nil, err
	}
	s := &Scrub{client: c}
	for _, node := range nodes {
		if len(ids) == 0 && node.State == StateDown && node.Chunks == 0 { // as one that was drained and switched off
			continue
		}
		// Total is an estimate until the DataNode responds.
		part := &scrubPart{protocol.ScrubRequest{All: true}, protocol.ScrubReply{Total: node.Chunks}}
		s.nodes = append(s.nodes, newNodeScrub(node.ID, node.State, part))
	}
	return s.begin(ctx)
}

func newNodeScrub(id, state string, first *scrubPart) *nodeScrub {
	n := &nodeScrub{id: id, parts: []*scrubPart{first}}
	if state == StateDown {
		n.failure = errDown(id)
	}
	return n
}

func (c *Client) nodesNamed(ctx context.Context, ids []string) ([]Node, error) {
	nodes, err := c.Nodes(ctx)
	if err != nil || len(ids) == 0 {
		return nodes, err
	}
	for _, id := range ids {
		if !slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == id }) {
			return nil, c.session.Result(dfs.Errorf(dfs.NotFound, "there is no DataNode %s; 'dfs nodes' lists them", id))
		}
	}
	return slices.DeleteFunc(nodes, func(n Node) bool { return !slices.Contains(ids, n.ID) }), nil
}

// ScrubPath is ScrubNodes for the replicas and the whole stripes of a file, or of all files in and below a directory;
// of those, up to four million on each DataNode. The error is client.ErrNotFound when nothing
// is at the path.
func (c *Client) ScrubPath(ctx context.Context, path string) (*Scrub, error) {
	s := &Scrub{client: c}
	nodes, seen := make(map[dfs.NodeID]*nodeScrub), make(map[dfs.ChunkID]bool)
	err := c.replicasBelow(ctx, path, Current, func(page []protocol.ReplicatedChunk) error {
		for _, chunk := range withStripes(page) {
			if seen[chunk.ID] { // copies of a file share their chunks
				continue
			}
			seen[chunk.ID] = true
			held := slices.DeleteFunc(chunk.Replicas, func(r protocol.Replica) bool { return r.Damaged })
			if len(held) == 0 {
				s.bare = append(s.bare, chunk.ID.String())
			}
			for _, r := range held {
				if nodes[r.Node] == nil {
					nodes[r.Node] = newNodeScrub(string(r.Node), r.NodeState, new(scrubPart))
					s.nodes = append(s.nodes, nodes[r.Node])
				}
				nodes[r.Node].add(chunk.ID)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.begin(ctx)
}

// withStripes adds all shards that protect some chunks, whichever files they belong to.
func withStripes(chunks []protocol.ReplicatedChunk) []protocol.ReplicatedChunk {
	for _, chunk := range chunks {
		for _, shard := range slices.Concat(chunk.Siblings, chunk.Parity) {
			chunks = append(chunks, protocol.ReplicatedChunk{ID: shard.ID, Replicas: shard.Replicas})
		}
	}
	return chunks
}

func (n *nodeScrub) add(id dfs.ChunkID) {
	if len(n.parts[len(n.parts)-1].Chunks) == protocol.MaxScrubChunks {
		n.parts = append(n.parts, new(scrubPart))
	}
	last := n.parts[len(n.parts)-1]
	last.Chunks = append(last.Chunks, id)
	last.state.Total++
}

// begin sends each part to its DataNode, under a new name by which it is polled.
func (s *Scrub) begin(ctx context.Context) (*Scrub, error) {
	slices.SortFunc(s.nodes, func(a, b *nodeScrub) int { return cmp.Compare(a.id, b.id) })
	err := s.each(ctx, func(n *nodeScrub, part *scrubPart) error {
		part.Name = dfs.NewRequestID()
		n.failure = s.client.askDataNode(ctx, n.id, protocol.NodeBeginScrub, leader.Request{Body: part.ScrubRequest, Out: &part.state})
		part.Chunks = nil // frees the list, which is not needed again
		return n.failure
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// each calls ask for the unfinished parts, of several DataNodes at once. When ask fails, the other parts of that
// DataNode are skipped. each itself fails only when ctx ends, or the caller is not allowed.
func (s *Scrub) each(ctx context.Context, ask func(*nodeScrub, *scrubPart) error) error {
	var asking errgroup.Group
	asking.SetLimit(nodesAtATime)
	for _, n := range s.nodes {
		asking.Go(func() (err error) {
			for _, part := range n.parts {
				if err == nil && n.failure == nil && !part.state.Done {
					err = ask(n, part)
				}
			}
			if code := dfs.CodeOf(err); code == dfs.Forbidden || code == dfs.Unauthenticated {
				return err
			}
			return nil
		})
	}
	return cmp.Or(asking.Wait(), s.client.session.Result(ctx.Err()))
}

// Wait asks the DataNodes until all are done or given up, and calls progress after each round.
// One is given up when it has forgotten the scrub, as after a restart, or has not answered for
// the timeout of the client. Damage is no error: the report tells of it.
func (s *Scrub) Wait(ctx context.Context, progress func(ScrubReport)) (ScrubReport, error) {
	for pause := firstScrubPause; ; pause = min(2*pause, longestScrubPause) {
		report := s.Report()
		if report.Done {
			s.nameFiles(ctx, report.Findings)
			return report, nil
		}
		progress(report)
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
		if err := s.each(ctx, func(n *nodeScrub, part *scrubPart) error { return s.look(ctx, n, part) }); err != nil {
			return report, err
		}
	}
}

// look polls one part of a scrub. It gives the DataNode up if that has forgotten the scrub, or has not responded
// for the timeout of the client.
func (s *Scrub) look(ctx context.Context, n *nodeScrub, part *scrubPart) error {
	requestedAt := time.Now()
	err := s.client.askDataNode(ctx, n.id, protocol.NodeGetScrub, leader.Request{Args: []string{string(part.Name)}, Out: &part.state})
	if err == nil {
		n.unresponsiveSince = time.Time{}
		return nil
	}
	if n.unresponsiveSince.IsZero() {
		n.unresponsiveSince = requestedAt
	}
	if dfs.CodeOf(err) == dfs.NotFound || time.Since(n.unresponsiveSince) >= s.client.session.Timeout {
		n.failure = err
	}
	return err
}

// Report returns what the DataNodes said last.
func (s *Scrub) Report() ScrubReport {
	report := ScrubReport{Done: true, Clean: true, Nodes: []NodeScrub{}, Findings: []Finding{}}
	for _, n := range s.nodes {
		node := NodeScrub{Node: n.id}
		for _, part := range n.parts {
			state := &part.state
			counts := ScrubCounts{state.Total, state.Good, state.Damaged, state.Unreadable, state.Gone, state.Bytes}
			switch {
			case state.Stopped:
				node.Problem = "an operator has stopped the scrub"
			case state.Problem != "":
				node.Problem = state.Problem
			case !state.Done && n.failure != nil:
				node.Problem = n.failure.Error()
			case !state.Done:
				report.Done = false
			}
			if state.Stopped || !state.Done && n.failure != nil { // it will not finish, so the rest counts as unchecked
				counts.Unchecked = max(state.Unreadable, state.Total-state.Good-state.Damaged-state.Gone)
			}
			node.add(counts)
			for _, f := range state.Findings {
				report.Findings = append(report.Findings, Finding{Node: n.id, Chunk: f.Chunk.String(), Damaged: f.Damaged, Problem: f.Problem})
			}
		}
		report.add(node.ScrubCounts)
		report.Nodes, report.Clean = append(report.Nodes, node), report.Clean && node.Problem == ""
	}
	for _, id := range s.bare {
		report.Findings = append(report.Findings, Finding{Chunk: id, Problem: "no replica is left to check; 'dfs fsck' says what to do"})
	}
	report.Clean = report.Clean && len(report.Findings) == 0
	return report
}

// nameFiles says which files the findings are about. They are worth having without that, so it
// is no error when no leader answers.
func (s *Scrub) nameFiles(ctx context.Context, findings []Finding) {
	findings = findings[:min(len(findings), protocol.MaxLocated)]
	if len(findings) == 0 {
		return
	}
	ids := make([]string, len(findings))
	for i, f := range findings {
		ids[i] = f.Chunk
	}
	chunks, _ := s.client.replicasOf(ctx, ids, Current)
	files := make(map[string][]string)
	for _, chunk := range chunks {
		for _, use := range chunk.Uses {
			files[chunk.ID.String()] = append(files[chunk.ID.String()], use.Path)
		}
	}
	for i := range findings {
		findings[i].Files = files[findings[i].Chunk]
	}
}

// StopScrubs ends all scrubs that operators have asked of a DataNode, and returns how many
// those were. The scrubber that runs by itself goes on.
func (c *Client) StopScrubs(ctx context.Context, id string) (int, error) {
	var reply protocol.StopScrubsReply
	err := c.askDataNode(ctx, id, protocol.NodeStopScrubs, leader.Request{Out: &reply})
	return reply.Stopped, err
}
