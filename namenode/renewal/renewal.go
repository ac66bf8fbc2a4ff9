package renewal

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

const (
	raftDir     = "raft"
	raftNewDir  = "raft.new"     // the new log, until a recovery renames it to raftDir
	keptPrefix  = "raft.before-" // plus the new generation: the old log, which a recovery keeps
	renewalFile = "renewal.json" // the note, which exists while a restore or a recovery is unfinished

	termJump   = 1 << 20         // added to the term, to exceed any term that the lost NameNodes may have reached
	askTimeout = 2 * time.Second // for a NameNode to respond
)

// The two ways to a new history.
const (
	kindRestore = "restore"
	kindRecover = "recover"
)

// Renewed describes the new generation that a restore or a recovery has begun.
type Renewed struct {
	ClusterID  dfs.ClusterID   `json:"cluster_id"`
	Generation uint64          `json:"generation"`
	Index      uint64          `json:"index"` // of the last log entry that is known
	Term       uint64          `json:"term"`  // that the new log begins after
	Files      int             `json:"files"`
	Chunks     int             `json:"chunks"`
	DataNodes  int             `json:"datanodes"`
	Member     backup.Member   `json:"member"`         // the NameNode that continues
	Removed    []backup.Member `json:"removed"`        // the other members, which are removed for good
	Kept       string          `json:"kept,omitempty"` // the directory in which a recovery keeps the old log
	Created    time.Time       `json:"created"`        // of the backup; zero if unknown
}

// renewal is a meta-dir on its way to a new history. Steps that cannot be undone come after the note,
// renewal.json, is written. A restore or recovery that finds the note resumes or starts over; the daemon refuses
// to start.
type renewal struct {
	id      dfs.NodeID
	dir     string
	reached func(step string) error // for tests: an error ends it there, as a crash would
}

func newRenewal(id dfs.NodeID, dir string, reached func(string) error) *renewal {
	if reached == nil {
		reached = func(string) error { return nil }
	}
	return &renewal{id: id, dir: dir, reached: reached}
}

func (r *renewal) path(name string) string { return filepath.Join(r.dir, name) }

// renewalNote is renewal.json.
type renewalNote struct {
	Format  int     `json:"format"`
	Kind    string  `json:"kind"`
	Renewed Renewed `json:"renewed"`
}

// begin writes the note.
func (r *renewal) begin(kind string, renewed Renewed) error {
	data, err := json.MarshalIndent(renewalNote{Format: metadir.Format, Kind: kind, Renewed: renewed}, "", "  ")
	if err != nil {
		return dfs.Errorf(dfs.Internal, "encode %s: %w", renewalFile, err)
	}
	if err := durable.Replace(r.path(renewalFile), append(data, '\n')); err != nil {
		return dfs.Errorf(dfs.Invalid, "the meta-dir cannot be written: %w", err)
	}
	return nil
}

// end removes the note, so that the daemon accepts the meta-dir.
func (r *renewal) end() error {
	return errors.Join(os.Remove(r.path(renewalFile)), durable.SyncDir(r.dir))
}

// readNote returns the note in a meta-dir, or nil if there is none.
func readNote(dir string) (*renewalNote, error) {
	file := filepath.Join(dir, renewalFile)
	data, err := owner.ReadFile(file, metadir.MaxNote)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, dfs.Errorf(dfs.Invalid, "the meta-dir cannot be read: %w; it must be readable and writable for this user", err)
	}
	if err != nil && dfs.CodeOf(err) != dfs.Corrupt {
		return nil, dfs.Errorf(dfs.Invalid, "the meta-dir cannot be read: %w", err)
	}
	note := new(renewalNote)
	parsed := err == nil && json.Unmarshal(data, note) == nil // an error that is left here is dfs.Corrupt
	knownKind := note.Kind == kindRestore || note.Kind == kindRecover
	if !parsed || !knownKind || note.Format != metadir.Format {
		return nil, dfs.Errorf(dfs.Corrupt, "%s is damaged, or of another version; it says how far `dfs namenode restore` or `recover` got", file)
	}
	return note, nil
}

// RefuseHalfDone returns an error if a restore or a recovery in the meta-dir dir is unfinished. No NameNode may run
// from such a directory.
func RefuseHalfDone(dir string, id dfs.NodeID) error {
	note, err := readNote(dir)
	if note == nil {
		return err
	}
	return halfDone(dir, id, note.Kind)
}

func halfDone(dir string, id dfs.NodeID, kind string) error {
	file := ""
	if kind == kindRestore {
		file = " FILE"
	}
	return dfs.Errorf(dfs.Conflict, "%s is half way through `dfs namenode %s`, which was interrupted: run it again: dfs namenode %s -id %s -meta-dir %s%s", dir, kind, kind, id, dir, file)
}

// renew turns s into the first state of a new generation, which member leads, and returns a summary. The
// generation is the time in Unix milliseconds, but greater than after.
func (r *renewal) renew(kind string, s *fsm.State, member fsm.Member, after uint64) Renewed {
	renewed := Renewed{ClusterID: s.ClusterID(), Member: backup.Member{ID: member.ID, URL: member.URL, RaftAddr: member.RaftAddr}}
	_, renewed.Chunks, _ = s.Counts()
	renewed.Files = s.Files()
	renewed.DataNodes = len(s.Nodes())
	now := uint64(max(time.Now().UnixMilli(), 1))
	s.Renew(fsm.Renewal{Generation: max(now, after+1), Member: member, FromBackup: kind == kindRestore})
	renewed.Generation = s.Generation()
	return renewed
}

// seed makes the Raft directory called name, with s as its snapshot and this NameNode as the only member.
func (r *renewal) seed(name string, s *fsm.State, renewed Renewed) error {
	err := cluster.Seed(r.path(name), cluster.Image{
		Index: renewed.Index, Term: renewed.Term, ID: renewed.Member.ID, RaftAddr: renewed.Member.RaftAddr,
		Write: s.WriteSnapshot,
	})
	if err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "the log cannot be created in %s: %w", r.dir, err)
	}
	return nil
}

// refuseIfRunning returns an error if any member of the old group still responds. Two histories of one cluster that
// ran side by side would each delete chunks that the other needs.
func refuseIfRunning(ctx context.Context, own dfs.NodeID, clusterID dfs.ClusterID, members []backup.Member) error {
	responses := make([]string, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { responses[i] = respondsAt(ctx, own, clusterID, m) })
	}
	wg.Wait()
	running := slices.DeleteFunc(responses, func(text string) bool { return text == "" })
	if len(running) == 0 {
		return ctx.Err() // if ctx has ended, the silence of the members proves nothing
	}
	return dfs.Errorf(dfs.Conflict, "the cluster %s still runs: %s; nothing was changed; stop all its NameNodes first; if a majority of them is healthy, nothing needs to be restored: remove those that are lost, as 'dfs status' says, and let new ones join", clusterID, strings.Join(running, ", "))
}

// respondsAt probes the Raft address and the URL of m at the same time. It returns a message that names the address
// at which m responds as a NameNode of the cluster, or "" if it responds at neither.
func respondsAt(ctx context.Context, own dfs.NodeID, clusterID dfs.ClusterID, m backup.Member) string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	byRaft := make(chan bool, 1)
	go func() { // ends with ctx; waited for below
		info, err := cluster.Ask(ctx, own, m.RaftAddr)
		byRaft <- err == nil && info.ClusterID == clusterID
	}()
	byHTTP := m.URL != "" && clusterAt(ctx, m.URL) == clusterID
	switch {
	case <-byRaft:
		return string(m.ID) + " responds at " + m.RaftAddr
	case byHTTP:
		return string(m.ID) + " responds at " + m.URL
	}
	return ""
}

// clusterAt returns the cluster ID of the NameNode at a base URL, or "" if no NameNode responds there.
func clusterAt(ctx context.Context, baseURL string) dfs.ClusterID {
	peers := peer.New(peer.Config{Network: network.FromContext(ctx), DialTimeout: askTimeout})
	defer peers.Close()
	exchange, err := peers.Begin(ctx, peer.Request{Route: protocol.Health, To: protocol.Target{URL: baseURL}, Anybody: true})
	if err != nil {
		return ""
	}
	defer exchange.End()
	response, err := exchange.Send()
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	if response.Header.Get(protocol.HeaderAppliedIndex) == "" {
		return "" // only a NameNode sends this header
	}
	return dfs.ClusterID(response.Header.Get(protocol.HeaderClusterID))
}
