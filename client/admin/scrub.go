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
	c.Total += more.Total
	c.Good += more.Good
	c.Damaged += more.Damaged
	c.Unchecked += more.Unchecked
	c.Gone += more.Gone
	c.Bytes += more.Bytes
}

// ScrubReport is how far a scrub has come, and what it has found.
type ScrubReport struct {
	Done  bool `json:"done"`
	Clean bool `json:"clean"` // so far nothing is damaged, and nothing was left unchecked
	ScrubCounts
	Nodes    []NodeScrub `json:"nodes"`
	Findings []Finding   `json:"findings"` // the first thousand of each DataNode, at least
}

// NodeScrub is one DataNode's share of a ScrubReport.
type NodeScrub struct {
	Node string `json:"node"`
	ScrubCounts
	Problem string `json:"problem,omitempty"` // why it did not come to the end
}

// Finding is a replica that is damaged or could not be read, or a chunk that has no replica.
type Finding struct {
	Node    string `json:"node"` // "" for a chunk without a replica
	Chunk   string `json:"chunk"`
	Damaged bool   `json:"damaged"`
	Problem string `json:"problem"`
	// Files are the paths that use the chunk. Wait fills them in at the end, for the first 512 findings, provided that
	// a leader responds.
	Files []string `json:"files,omitempty"`
}

// Scrub is a running verification of replicas. The DataNodes carry it out by themselves, so it survives a change of
// leader and goes on if nobody calls Wait. Its methods are for one goroutine.
type Scrub struct {
	client     *Client
	nodes      []*nodeTask
	lostChunks []string // the IDs of chunks without an undamaged replica
}

// nodeTask is what one DataNode was asked for, in parts that fit into a request.
type nodeTask struct {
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

// ScrubNodes starts a scrub of all replicas on the named DataNodes, or on all DataNodes if none is named. Damaged
// replicas go into quarantine, and are repaired as usual. ScrubNodes returns once the DataNodes have begun; a DataNode
// that cannot begin gets a Problem in the report. The error is client.ErrNotFound for a DataNode that does not exist.
func (c *Client) ScrubNodes(ctx context.Context, ids ...string) (*Scrub, error) {
	nodes, err := c.nodesNamed(ctx, ids)
	if err != nil {
		return nil, err
	}
	s := &Scrub{client: c}
	for _, node := range nodes {
		retired := node.State == StateDown && node.Chunks == 0 // for example, drained and switched off
		if retired && len(ids) == 0 {
			continue
		}
		// Total is an estimate until the DataNode responds.
		part := &scrubPart{protocol.ScrubRequest{All: true}, protocol.ScrubReply{Total: node.Chunks}}
		s.nodes = append(s.nodes, newNodeTask(node.ID, node.State, part))
	}
	return s.begin(ctx)
}

func newNodeTask(id, state string, first *scrubPart) *nodeTask {
	n := &nodeTask{id: id, parts: []*scrubPart{first}}
	if state == StateDown {
		n.failure = errDown(id)
	}
	return n
}

// nodesNamed returns the DataNodes with the given IDs, or all DataNodes if there are no IDs.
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

// ScrubPath is ScrubNodes for the chunks of a file, or of all files in and below a directory. For an erasure-coded
// chunk it scrubs the whole stripe. Each DataNode takes up to four million chunks. The error is client.ErrNotFound when
// nothing is at the path.
func (c *Client) ScrubPath(ctx context.Context, path string) (*Scrub, error) {
	s := &Scrub{client: c}
	nodes := make(map[dfs.NodeID]*nodeTask)
	seen := make(map[dfs.ChunkID]bool)
	err := c.replicasBelow(ctx, path, Current, func(page []protocol.ReplicatedChunk) error {
		for _, chunk := range withStripes(page) {
			if seen[chunk.ID] { // copies of a file share their chunks
				continue
			}
			seen[chunk.ID] = true
			held := slices.DeleteFunc(chunk.Replicas, func(r protocol.Replica) bool { return r.Damaged })
			if len(held) == 0 {
				s.lostChunks = append(s.lostChunks, chunk.ID.String())
			}
			for _, r := range held {
				if nodes[r.Node] == nil {
					nodes[r.Node] = newNodeTask(string(r.Node), r.NodeState, new(scrubPart))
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

// withStripes returns the chunks followed by the other shards of their stripes, which may belong to other files.
func withStripes(chunks []protocol.ReplicatedChunk) []protocol.ReplicatedChunk {
	for _, chunk := range chunks {
		for _, shard := range slices.Concat(chunk.Siblings, chunk.Parity) {
			chunks = append(chunks, protocol.ReplicatedChunk{ID: shard.ID, Replicas: shard.Replicas})
		}
	}
	return chunks
}

// add puts a chunk into the last part, or into a new part if the last is full.
func (n *nodeTask) add(id dfs.ChunkID) {
	if len(n.parts[len(n.parts)-1].Chunks) == protocol.MaxScrubChunks {
		n.parts = append(n.parts, new(scrubPart))
	}
	last := n.parts[len(n.parts)-1]
	last.Chunks = append(last.Chunks, id)
	last.state.Total++
}

// begin sends each part to its DataNode, under a new name by which it is polled.
func (s *Scrub) begin(ctx context.Context) (*Scrub, error) {
	slices.SortFunc(s.nodes, func(a, b *nodeTask) int { return cmp.Compare(a.id, b.id) })
	err := s.forUnfinished(ctx, func(n *nodeTask, part *scrubPart) error {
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

// forUnfinished calls ask for each unfinished part, for several DataNodes at once. When ask fails, the other parts of
// that DataNode are skipped. forUnfinished itself fails only when ctx ends, or when the caller lacks the rights.
func (s *Scrub) forUnfinished(ctx context.Context, ask func(*nodeTask, *scrubPart) error) error {
	var asking errgroup.Group
	asking.SetLimit(nodesAtATime)
	for _, n := range s.nodes {
		asking.Go(func() (err error) {
			for _, part := range n.parts {
				if err != nil || n.failure != nil {
					break
				}
				if !part.state.Done {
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

// Wait polls the DataNodes until each is done or given up, calls progress after each round, and returns the final
// report. A DataNode is given up when it has forgotten the scrub, as after a restart, or has not responded for the
// timeout of the client. Damage is in the report, and is not an error.
func (s *Scrub) Wait(ctx context.Context, progress func(ScrubReport)) (ScrubReport, error) {
	for pause := firstScrubPause; ; pause = min(2*pause, longestScrubPause) {
		report := s.Report()
		if report.Done {
			s.nameFiles(ctx, report.Findings)
			return report, nil
		}
		progress(report)
		select {
		case <-ctx.Done(): // forUnfinished returns the error
		case <-time.After(pause):
		}
		if err := s.forUnfinished(ctx, func(n *nodeTask, part *scrubPart) error { return s.poll(ctx, n, part) }); err != nil {
			return report, err
		}
	}
}

// poll updates the state of one part of a scrub. It gives up a DataNode that has forgotten the scrub, or that has not
// responded for the timeout of the client.
func (s *Scrub) poll(ctx context.Context, n *nodeTask, part *scrubPart) error {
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
			givenUp := !state.Done && n.failure != nil
			switch {
			case state.Stopped:
				node.Problem = "an operator has stopped the scrub"
			case state.Problem != "":
				node.Problem = state.Problem
			case givenUp:
				node.Problem = n.failure.Error()
			case !state.Done:
				report.Done = false
			}
			if state.Stopped || givenUp { // it will not finish, so the rest counts as unchecked
				counts.Unchecked = max(state.Unreadable, state.Total-state.Good-state.Damaged-state.Gone)
			}
			node.add(counts)
			for _, f := range state.Findings {
				report.Findings = append(report.Findings, Finding{Node: n.id, Chunk: f.Chunk.String(), Damaged: f.Damaged, Problem: f.Problem})
			}
		}
		report.add(node.ScrubCounts)
		report.Nodes = append(report.Nodes, node)
		if node.Problem != "" {
			report.Clean = false
		}
	}
	for _, id := range s.lostChunks {
		report.Findings = append(report.Findings, Finding{Chunk: id, Problem: "no replica is left to check; 'dfs fsck' says what to do"})
	}
	if len(report.Findings) > 0 {
		report.Clean = false
	}
	return report
}

// nameFiles fills in Finding.Files. The findings are useful without the paths, so a failed look-up is ignored.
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

// StopScrubs ends all scrubs that operators have started on a DataNode, and returns their number. The DataNode's own
// background scrub goes on.
func (c *Client) StopScrubs(ctx context.Context, id string) (int, error) {
	var reply protocol.StopScrubsReply
	err := c.askDataNode(ctx, id, protocol.NodeStopScrubs, leader.Request{Out: &reply})
	return reply.Stopped, err
}
