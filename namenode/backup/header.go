package backup

import (
	"encoding/json"
	"io"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A new format is needed when a reader of the earlier one would go wrong.
const (
	plainFormat      = 1
	compressedFormat = 2
)

const (
	maxHeaderSize  = 1 << 20 // bytes of backup.json
	maxMembers     = 1000    // that a header may list
	maxTextLength  = 200     // bytes of what is shown of a text from a backup
	headerDocument = "backup.json"
	endDocument    = "end.json"
)

// Member is a NameNode of the group that a backup was made in.
type Member struct {
	ID       dfs.NodeID `json:"id"`
	URL      string     `json:"url"`
	RaftAddr string     `json:"raft_addr"`
}

// Header is backup.json, which identifies a backup. The caller of Write says where and when the backup is made, and
// lists the members of the group if the state may not know them yet. Write takes the rest from the state.
type Header struct {
	Format  uint64     `json:"format"`
	Needs   string     `json:"needs"` // the version that can read it
	NodeID  dfs.NodeID `json:"node_id"`
	Version string     `json:"version"` // that wrote it
	Created time.Time  `json:"created"`
	Term    uint64     `json:"term"` // of NodeID at that time

	// ClockJumpedFrom is set if the NameNode has recorded a jump of its clock. The time of the state may then be
	// wrong.
	ClockJumpedFrom time.Time `json:"clock_jumped_from,omitzero"`

	ClusterID  dfs.ClusterID `json:"cluster_id"`
	Generation uint64        `json:"generation"` // rises when the namespace is restored or recovered
	Level      uint64        `json:"level"`      // the feature level of the state
	Index      uint64        `json:"index"`      // of the last log entry that it holds
	Members    []Member      `json:"members"`
	DataNodes  int           `json:"datanodes"`
	Files      int           `json:"files"`
	Chunks     int           `json:"chunks"`

	FilesSize int64 `json:"files_size"` // bytes of the two documents
	NodesSize int64 `json:"nodes_size"`
}

// storedHeader is a Header as backup.json may have it.
type storedHeader struct {
	Header
	// StateLevel is set only in the plain backups of versions 0.10.0 and 0.11.0. They have the true feature level here,
	// and 10 in Level.
	StateLevel uint64 `json:"state_level,omitempty"`
}

// describe fills in what the state says.
func (h *Header) describe(s *fsm.State, format uint64) {
	h.Format, h.Version = format, dfs.Version
	h.ClusterID, h.Generation, h.Level, h.Index = s.ClusterID(), s.Generation(), s.Level(), s.AppliedIndex()
	h.Needs = fsm.FirstVersionOf(h.Level)
	_, h.Chunks, _ = s.Counts()
	h.Files, h.DataNodes = s.Files(), len(s.Nodes())
	if h.Members == nil {
		h.Members = MembersOf(s)
	}
}

// MembersOf returns the NameNodes that belong to the group as the state knows
// it.
func MembersOf(s *fsm.State) []Member {
	members := []Member{}
	for _, m := range s.Members() {
		if !m.Removed {
			members = append(members, Member{m.ID, m.URL, m.RaftAddr})
		}
	}
	return members
}

// agrees tells whether the header's identifiers and counts match the state.
func (h *Header) agrees(s *fsm.State) bool {
	_, chunks, _ := s.Counts()
	sameHistory := h.ClusterID == s.ClusterID() && h.Generation == s.Generation()
	samePoint := h.Level == s.Level() && h.Index == s.AppliedIndex()
	return sameHistory && samePoint && h.Files == s.Files() && h.Chunks == chunks
}

func readHeader(r io.Reader, size int64) (h Header, err error) {
	if size > maxHeaderSize {
		return h, dfs.Errorf(dfs.Corrupt, "it has %d bytes", size)
	}
	data, err := io.ReadAll(io.LimitReader(r, size))
	if err != nil {
		return h, err
	}
	var stored storedHeader
	if err := json.Unmarshal(data, &stored); err != nil {
		return h, dfs.Errorf(dfs.Corrupt, "it cannot be read: %w", err)
	}
	h = stored.Header
	h.Level = max(h.Level, stored.StateLevel)
	return h, h.check()
}

// tooNew names the version that can read the backup.
func (h *Header) tooNew() error {
	return dfs.Errorf(dfs.Invalid, "it has format %d and feature level %d, which needs version %.*s; this is version %s", h.Format, h.Level, maxTextLength, h.Needs, dfs.Version)
}

// check refuses a format that this version cannot read, and values that no version writes.
func (h *Header) check() error {
	switch {
	case h.Format > compressedFormat:
		return h.tooNew()
	case h.Format < plainFormat || h.Level < fsm.MinLevel:
		return dfs.Errorf(dfs.Corrupt, "it has format %d and feature level %d", h.Format, h.Level)
	case h.FilesSize < 0 || h.NodesSize < 0 || h.Files < 0 || h.Chunks < 0:
		return dfs.Errorf(dfs.Corrupt, "a size in it is negative")
	case max(h.FilesSize, h.NodesSize) > MaxSize:
		return dfs.Errorf(dfs.Corrupt, "a document in it has more than %d bytes", int64(MaxSize))
	case len(h.Members) > maxMembers:
		return dfs.Errorf(dfs.Corrupt, "it lists %d NameNodes", len(h.Members))
	}
	return nil
}
