package raftdir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/dfs-go/dfs-go/cluster/internal/wal"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// Remains says where the log of a stopped member ends, and who was in its group. A recovery of a group that has
// lost its majority reads it, with Look or Salvage.
type Remains struct {
	Index   uint64        // of the last entry, committed or not
	Term    uint64        // of that entry
	Current uint64        // the term that the member was in
	Members []member.Peer // as the last configuration has them; without URLs
}

// NewerThan tells whether the log of r is more up to date than that of other, as an election compares logs.
func (r Remains) NewerThan(other Remains) bool {
	if r.Term != other.Term {
		return r.Term > other.Term
	}
	return r.Index > other.Index
}

// Salvage brings machine to the state of the last entry in dir, the directory of
// a member that does not run. Nobody is left who could say which entries are
// committed, so all of them are applied: what was acknowledged is among them,
// and also what was on its way. The directory stays as it is.
func Salvage(dir string, machine raft.FSM) (Remains, error) {
	return withRemains(dir, func(log *remainingLog) (Remains, error) { return log.restore(machine) })
}

// Look describes the log in dir, the directory of a member that does not run. It does not load the state.
func Look(dir string) (Remains, error) {
	return withRemains(dir, func(log *remainingLog) (Remains, error) { return log.replay(log.newestSnapshot(), nil) })
}

// withRemains opens the log and the snapshots in dir for reading, calls use with them, and closes them.
func withRemains(dir string, use func(*remainingLog) (Remains, error)) (remains Remains, err error) {
	defer DamageAsError(&err)()
	path := filepath.Join(dir, storeName)
	switch err := owner.CheckFile(path, maxStoreSize); {
	case dfs.CodeOf(err) == dfs.Corrupt:
		return Remains{}, openFailure(path, err)
	case err != nil:
		return Remains{}, dfs.Errorf(dfs.NotFound, "there is no Raft log in %s: %w", dir, err)
	}
	if err := readThrough(path); err != nil {
		return Remains{}, openFailure(path, err)
	}
	options, unlock := readOnlyOptions()
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
	if err != nil {
		return Remains{}, openFailure(path, err)
	}
	defer bolt.Close() // only read from
	defer unlock()
	log, err := readRemains(dir, bolt)
	if err != nil {
		return Remains{}, err
	}
	return use(log)
}

// remainingLog is the log of a member that does not run: its store, and what the
// journal in front of it holds besides.
type remainingLog struct {
	bolt      *raftboltdb.BoltStore
	journal   []*raft.Log // the entries that follow those of bolt, without a gap
	snapshots Snapshots
	metas     []*raft.SnapshotMeta // the newest first
	current   uint64               // the stored current term; 0 for none
}

// readRemains reads the journal, the current term and the list of snapshots in dir.
func readRemains(dir string, bolt *raftboltdb.BoltStore) (*remainingLog, error) {
	log := &remainingLog{bolt: bolt}
	var err error
	path := filepath.Join(dir, journalName)
	log.journal, err = readJournal(path, bolt)
	if err != nil {
		return nil, dfs.Errorf(dfs.Corrupt, "cannot read %s: %w", path, err)
	}
	log.current, err = bolt.GetUint64(keyCurrentTerm)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(dir, "snapshots")); errors.Is(err, fs.ErrNotExist) {
		return log, nil // there are no snapshots, and raft's store would create the directory
	}
	if err := checkSnapshotFiles(dir); err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	log.snapshots = Snapshots{SnapshotStore: snapshots, dir: dir}
	log.metas, err = log.snapshots.List()
	return log, err
}

// readJournal returns the entries of the journal at path that follow those of bolt.
func readJournal(path string, bolt *raftboltdb.BoltStore) ([]*raft.Log, error) {
	id, err := bolt.Get(journalKey)
	switch {
	case errors.Is(err, raftboltdb.ErrKeyNotFound):
		return nil, nil // an earlier version had no journal
	case err != nil:
		return nil, err
	case len(id) != len(wal.ID{}):
		return nil, dfs.Errorf(dfs.Corrupt, "its ID in raft.db has an invalid length of %d bytes", len(id))
	}
	return wal.Peek(path, wal.ID(id), bolt)
}

// restore loads the newest readable snapshot, if there are any, into machine, and applies the entries after it.
func (l *remainingLog) restore(machine raft.FSM) (Remains, error) {
	var faults []error
	for _, meta := range l.metas {
		_, content, err := l.snapshots.Open(meta.ID)
		if err == nil {
			err = machine.Restore(content)
		}
		if err == nil {
			return l.replay(meta, machine)
		}
		faults = append(faults, dfs.Errorf(dfs.Corrupt, "snapshot %s: %w", meta.ID, err))
	}
	if len(faults) > 0 {
		return Remains{}, dfs.Errorf(dfs.Corrupt, "no snapshot can be read: %w", errors.Join(faults...))
	}
	return l.replay(nil, machine)
}

func (l *remainingLog) newestSnapshot() *raft.SnapshotMeta {
	if len(l.metas) == 0 {
		return nil
	}
	return l.metas[0]
}

// replay reads the entries after the snapshot meta, or all entries if meta is nil, and returns where the log
// ends. It applies the commands to machine, unless that is nil.
func (l *remainingLog) replay(meta *raft.SnapshotMeta, machine raft.FSM) (Remains, error) {
	remains := Remains{Current: l.current}
	if meta != nil {
		remains.Index, remains.Term = meta.Index, meta.Term
		remains.Members = peersOf(meta.Configuration)
	}
	last, err := l.lastIndex()
	if err != nil {
		return remains, err
	}
	for index := remains.Index + 1; index <= last; index++ {
		entry, err := l.entry(index)
		if err != nil {
			return remains, err
		}
		if entry.Term < remains.Term {
			// Terms only rise, so this entry was never committed. It is left over from before
			// a leader sent the snapshot.
			break
		}
		remains.Index, remains.Term = entry.Index, entry.Term
		switch {
		case entry.Type == raft.LogConfiguration:
			remains.Members = peersOf(raft.DecodeConfiguration(entry.Data))
		case entry.Type == raft.LogCommand && machine != nil:
			machine.Apply(entry)
		}
	}
	remains.Current = max(remains.Current, remains.Term)
	return remains, nil
}

func (l *remainingLog) lastIndex() (uint64, error) {
	if n := len(l.journal); n > 0 {
		return l.journal[n-1].Index, nil
	}
	return l.bolt.LastIndex()
}

func (l *remainingLog) entry(index uint64) (*raft.Log, error) {
	entry := new(raft.Log)
	if len(l.journal) > 0 && index >= l.journal[0].Index {
		*entry = *l.journal[index-l.journal[0].Index] // a copy, because unseal changes it
	} else if err := l.bolt.GetLog(index, entry); err != nil {
		return nil, dfs.Errorf(dfs.Corrupt, "entry %d of the Raft log cannot be read: %w", index, err)
	}
	if err := unseal(index, entry); err != nil {
		return nil, dfs.Errorf(dfs.Corrupt, "entry %d of the Raft log is damaged: %w", index, err)
	}
	return entry, nil
}

func peersOf(configuration raft.Configuration) []member.Peer {
	peers := make([]member.Peer, 0, len(configuration.Servers))
	for _, s := range configuration.Servers {
		peers = append(peers, member.Peer{ID: dfs.NodeID(s.ID), RaftAddr: string(s.Address)})
	}
	slices.SortFunc(peers, func(a, b member.Peer) int { return cmp.Compare(a.ID, b.ID) })
	return peers
}
