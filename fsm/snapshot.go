package fsm

import (
	"fmt"
	"io"
	"math"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Formats of snapshots: raised when a reader of the earlier one would go wrong.
// The level of the state decides which is written, so that an earlier version
// can still read it until the level is raised.
const (
	firstFormat = 1 // at level 1
	levelFormat = 2 // from level 2 on; says the level itself, and the version it needs
)

// header is what both documents begin with. What a version needs that cannot read them
// comes first and in the same place in every format from 2 on.
type header struct {
	format     uint64
	needs      string
	level      uint64
	generation uint64
	cluster    dfs.ClusterID
	applied    uint64
}

func (s *State) header() header {
	h := header{format: levelFormat, needs: s.needs, level: s.level, generation: s.generation, cluster: s.clusterID, applied: s.applied}
	if s.level < 2 {
		h.format = firstFormat
	}
	return h
}

// begin writes or reads the format. A document of a later one is refused with the name of
// the version that it needs.
func (h *header) begin(x *document.Coder) {
	if x.Reads() {
		*h = header{level: MinLevel}
	}
	x.Begin("format", &h.format)
	if !x.Reads() || !x.Good() || h.format == firstFormat || h.format == levelFormat {
		return
	}
	needs := "a later version"
	if h.format > levelFormat {
		version := ""
		if document.Text(x, "needs", &version); version != "" {
			needs = "version " + version
		}
	}
	x.Fail(fmt.Errorf("it has format %d, which needs %.80s; this is version %s, which reads formats %d and %d: %w", h.format, needs, dfs.Version, firstFormat, levelFormat, errNewer))
}

// code goes through the other fields that both documents have.
func (h *header) code(x *document.Coder) {
	if h.format >= levelFormat {
		document.Text(x, "needs", &h.needs)
		document.Number(x, "level", &h.level, math.MaxUint64)
		if x.Reads() && h.level > MaxLevel {
			x.Fail(tooNew(h.level, h.needs))
		}
		document.Number(x, "generation", &h.generation, math.MaxUint64)
	}
	document.Text(x, "cluster_id", &h.cluster)
	document.Number(x, "applied_index", &h.applied, math.MaxUint64)
}

// WriteFiles writes files.json: namespace, chunks, uploads and requests. The
// same state gives the same bytes on every NameNode.
func (s *State) WriteFiles(w io.Writer) error { return written(document.Write(w, s.codeFiles)) }

// WriteNodes writes nodes.json: DataNodes, what is known of each, and the
// NameNodes.
func (s *State) WriteNodes(w io.Writer) error { return written(document.Write(w, s.codeNodes)) }

func written(err error) error {
	if err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

// codeFiles writes files.json, or reads it into a state that is new.
func (s *State) codeFiles(x *document.Coder) {
	h := s.header()
	h.begin(x)
	for x.Header() {
		h.code(x)
		document.Int(x, "clock_ms", &s.clock)
		document.Number(x, "next_inode", &s.tree.NextID, math.MaxUint64)
		document.ID(x, "next_chunk", &s.store.NextChunk)
		document.ID(x, "next_upload", &s.store.Open.Next)
		if h.level >= NamespaceLevel {
			s.tree.CodeHeader(x)
			document.Number(x, "forgotten_events", &s.events.Forgotten, math.MaxInt64)
		}
	}
	if x.Reads() {
		s.needs, s.level, s.generation, s.clusterID, s.applied = h.needs, h.level, h.generation, h.cluster, h.applied
		s.tree.Reserved = s.level >= NamespaceLevel
	}
	s.tree.Code(x, s.bounded())
	s.store.CodeChunks(x)
	s.store.Open.Code(x)
	if s.level >= NamespaceLevel {
		s.leases.Code(x)
		s.events.Code(x)
	}
	s.requests.Code(x, s.bounded())
	if h.format >= levelFormat {
		s.store.CodeLost(x)
	}
}

// codeNodes writes nodes.json, or reads it into the state that files.json was read into.
func (s *State) codeNodes(x *document.Coder) {
	h := s.header()
	h.begin(x)
	for x.Header() {
		h.code(x)
		document.Number(x, "next_node", &s.store.Nodes.Next, chunk.MaxNodes)
		if s.level >= AccessLevel {
			s.policy.CodeHeader(x)
		}
	}
	if x.Reads() && h != s.header() {
		x.Fail(fmt.Errorf("it is of another moment than %s", FilesDocument))
	}
	s.store.Nodes.Code(x)
	s.members.Code(x)
	if s.level >= AccessLevel {
		s.policy.Code(x)
		s.keys.Code(x)
	}
	s.store.CodeReplicas(x, s.now())
}
