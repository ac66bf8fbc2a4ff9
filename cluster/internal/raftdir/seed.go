package raftdir

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// seedTimeout turns the store's write timeout off: only the caller of Seed waits for these writes.
const seedTimeout = time.Duration(math.MaxInt64)

// Image is the state that a group of one begins with.
type Image struct {
	Index uint64     // of the last log entry that the state holds
	Term  uint64     // the first election is for the next one
	ID    dfs.NodeID // of the only member
	// RaftAddr is where the member can be dialled.
	RaftAddr string
	Write    func(io.Writer) error // writes the snapshot
}

// Seed creates the directory for the only member of a group that starts from an existing state: one snapshot,
// and an empty log. The directory is built beside dir, made durable, and then renamed. So after a crash in the
// middle dir is not there, and Seed can be called again.
func Seed(dir string, image Image) error {
	return seed(dir, image, func(string) error { return nil })
}

// seed is Seed with a hook for tests. It calls reached between its steps; an error ends it there, as a crash would.
func seed(dir string, image Image, reached func(step string) error) error {
	if err := member.Check(image.ID, image.RaftAddr); err != nil {
		return err
	}
	if image.Index < 1 || image.Term < 1 {
		return dfs.Errorf(dfs.Invalid, "cannot start from a state at index %d of term %d", image.Index, image.Term)
	}
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return dfs.Errorf(dfs.Conflict, "%s is there already", dir)
	}
	building := dir + ".tmp"
	if err := os.RemoveAll(building); err != nil {
		return err
	}
	if err := seedStore(building, image.Term); err != nil {
		return err
	}
	if err := reached("the log is made"); err != nil {
		return err
	}
	if err := seedSnapshot(building, image); err != nil {
		return err
	}
	if err := reached("the snapshot is made"); err != nil {
		return err
	}
	for _, path := range []string{filepath.Join(building, "snapshots"), building} {
		if err := syncFile(path); err != nil {
			return err
		}
	}
	if err := os.Rename(building, dir); err != nil {
		return err
	}
	return syncFile(filepath.Dir(dir))
}

// seedStore creates an empty log in dir, and stores term as the current term.
func seedStore(dir string, term uint64) error {
	var fault error
	store, err := OpenStore(dir, seedTimeout, func(err error) { fault = err })
	if err != nil {
		return err
	}
	err = store.bolt.SetUint64(keyCurrentTerm, term)
	return errors.Join(err, store.Close(), fault)
}

// seedSnapshot writes image as a snapshot whose configuration has image.ID as the only voter.
func seedSnapshot(dir string, image Image) error {
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	configuration := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(image.ID), Address: raft.ServerAddress(image.RaftAddr),
	}}}
	_, encoder := raft.NewInmemTransport(raft.ServerAddress(image.RaftAddr)) // only encodes addresses
	defer encoder.Close()
	sink, err := snapshots.Create(raft.SnapshotVersionMax, image.Index, image.Term, configuration, image.Index, encoder)
	if err != nil {
		return err
	}
	if err := image.Write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
