package metadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// Format is the version of the meta-dir's layout. It is raised when an older release could not read the directory.
const Format = 1

// LockName is the name of the lock file. The process that uses a meta-dir holds a lock on it.
const LockName = "lock"

// MaxNote bounds the size of the small files in a meta-dir, in bytes. It is far more than any of them needs.
const MaxNote = 1 << 20

// Identity is meta-dir/identity.json: whose directory this is. Earlier versions
// wrote neither role, incarnation nor generation.
type Identity struct {
	Format      int           `json:"format"`
	Role        dfs.Role      `json:"role"`
	NodeID      dfs.NodeID    `json:"node_id"`
	Instance    string        `json:"instance"`    // random, lives and dies with the directory
	ClusterID   dfs.ClusterID `json:"cluster_id"`  // "" until known
	Incarnation uint64        `json:"incarnation"` // how often the NameNode was started
	Generation  uint64        `json:"generation"`  // of the cluster's history, as far as known
	Removed     bool          `json:"removed,omitempty"`
	Trust       *dfs.Trust    `json:"trust,omitempty"` // nil until it is started with a secret

	// ClockJumpedFrom is the time from which this NameNode's clock has jumped ahead, while no other NameNode could
	// confirm the new time. Nothing may expire while it is set.
	ClockJumpedFrom time.Time `json:"clock_jumped_from,omitzero"`
}

// Dir is the directory of one NameNode, held by a lock.
type Dir struct {
	path string
	lock *os.File
	held owner.Opened // remembers the lock file, so that Check notices when it is replaced

	snapshotAt atomic.Value // a time.Time: when the last snapshot was written

	writing  sync.Mutex // one write of identity.json at a time; taken before mu
	mu       sync.Mutex // never held during I/O: every Raft handshake reads identity
	identity Identity
}

// Open creates the directory if need be, locks it, checks that it belongs to the NameNode id, and increments the
// incarnation. It rejects, and does not change, a directory that is another node's or holds a copy of a namespace.
func Open(path string, id dfs.NodeID) (*Dir, error) {
	if err := mayUse(path); err != nil {
		return nil, err
	}
	m, err := Lock(path)
	if err != nil {
		return nil, err
	}
	if err := m.begin(id); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

// Check returns the identity that Open would find, or its rejection. It only reads, and takes no lock.
func Check(path string, id dfs.NodeID) (Identity, error) {
	if err := mayUse(path); err != nil {
		return Identity{}, err
	}
	if err := owner.CanUseDir(path); err != nil {
		return Identity{}, dfs.Errorf(dfs.Invalid, "the meta-dir cannot be used: %w; it must be readable and writable for this user", err)
	}
	m := &Dir{path: path}
	err := m.identify(id)
	return m.identity, err
}

// Lock creates and locks a directory without checking its identity. A restore calls it in place of Open, and then
// assigns the identity with Settle.
func Lock(path string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the meta-dir cannot be made: %w", err)
	}
	lock, err := lockFile(filepath.Join(path, LockName))
	if err != nil {
		return nil, err
	}
	return &Dir{path: path, lock: lock}, nil
}

// Settle overwrites the identity of the directory, whatever it was before.
func (m *Dir) Settle(id Identity) error {
	id.Format, id.Role = Format, dfs.RoleNameNode
	return m.write(func(i *Identity) { *i = id })
}

// mayUse rejects a directory whose contents show that a NameNode must not use it.
func mayUse(path string) error {
	found, err := owner.Look(path)
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "the meta-dir cannot be read: %w", err)
	}
	return found.ForNameNode()
}

func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|unix.O_NONBLOCK, 0o600)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the meta-dir cannot be used: %w; it must be readable and writable for this user", err)
	}
	if err := owner.CheckFile(path, MaxNote); err != nil {
		return nil, errors.Join(dfs.Errorf(dfs.Invalid, "the meta-dir cannot be used: %w; remove that", err), f.Close())
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(dfs.Errorf(dfs.Conflict, "another process uses the meta-dir %s; stop it, or use another directory", filepath.Dir(path)), f.Close())
	}
	return f, nil
}

// begin reads the identity and durably increments the incarnation, before anything is sent to other nodes. A
// NameNode that later shows up with an older incarnation is thus known to run on a copy of the directory.
func (m *Dir) begin(id dfs.NodeID) error {
	if err := m.held.AddFile(m.lock); err != nil {
		return dfs.Errorf(dfs.Invalid, "the meta-dir cannot be used: %w", err)
	}
	if err := mayUse(m.path); err != nil { // again: another process may have used it before the lock was taken
		return err
	}
	if err := m.identify(id); err != nil {
		return err
	}
	return m.write(func(i *Identity) {
		i.Role = dfs.RoleNameNode
		i.Incarnation++
	})
}

// identify sets m.identity from identity.json, or to a new one if there is no file. It writes nothing.
func (m *Dir) identify(id dfs.NodeID) error {
	read, err := ReadIdentity(m.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		m.identity = Identity{Format: Format, NodeID: id, Instance: dfs.RandomHex()}
		return nil
	case dfs.CodeOf(err) == dfs.Corrupt:
		return dfs.Errorf(dfs.Corrupt, "%w; remove this NameNode from the group (dfs admin remove %s), move %s away, and let it join again with a new meta-dir", err, id, m.path)
	case err != nil:
		return dfs.Errorf(dfs.Invalid, "the meta-dir cannot be read: %w", err)
	}
	switch {
	case read.Format != Format:
		return dfs.Errorf(dfs.Invalid, "the meta-dir has format %d and this version knows %d; upgrade this NameNode", read.Format, Format)
	case read.NodeID != id:
		return dfs.Errorf(dfs.Conflict, "the meta-dir %s belongs to NameNode %s, not %s; start it as %s, or use another directory", m.path, read.NodeID, id, read.NodeID)
	case read.Removed:
		return dfs.Errorf(dfs.Conflict, "%s", RemovedAdvice(id, m.path))
	}
	m.identity = read
	return nil
}

// RemovedAdvice says how a NameNode that was removed joins again.
func RemovedAdvice(id dfs.NodeID, metaDir string) string {
	return fmt.Sprintf("NameNode %s was removed from the Raft group; to let it join again, move %s away, with the Raft log and the copies of the namespace in it, and start it: a server joins by itself, a separate NameNode with -join", id, metaDir)
}

// ReadIdentity reads identity.json in dir. It fails with Corrupt if the file is malformed, and otherwise with the
// error of the operating system.
func ReadIdentity(dir string) (Identity, error) {
	data, err := owner.ReadIdentity(dir)
	if err != nil {
		return Identity{}, err
	}
	var read Identity
	if err := json.Unmarshal(data, &read); err != nil || !read.wellFormed() {
		return Identity{}, dfs.Errorf(dfs.Corrupt, "%s is damaged", filepath.Join(dir, owner.IdentityFile))
	}
	return read, nil
}

// wellFormed tells whether the fields that identify the NameNode are valid.
func (i *Identity) wellFormed() bool {
	validCluster := i.ClusterID == "" || dfs.IsRandomHex(string(i.ClusterID))
	canIncrement := i.Incarnation < math.MaxUint64
	return dfs.IsRandomHex(i.Instance) && validCluster && canIncrement
}

// Current returns the identity as it was last written.
func (m *Dir) Current() Identity {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.identity
}

// SetClusterID stores the cluster's ID durably, and ignores "". It fails with WrongCluster if another ID is stored.
func (m *Dir) SetClusterID(id dfs.ClusterID) error {
	switch known := m.Current().ClusterID; {
	case id == "" || id == known:
		return nil
	case known != "":
		return dfs.Errorf(dfs.WrongCluster, "the meta-dir %s belongs to cluster %s, but the log is of cluster %s", m.path, known, id)
	}
	return m.update(func(i *Identity) { i.ClusterID = id })
}

// Learn records the cluster ID and the generation of a state. It ignores a generation that is not newer.
func (m *Dir) Learn(id dfs.ClusterID, generation uint64) error {
	if err := m.SetClusterID(id); err != nil {
		return err
	}
	if generation <= m.Current().Generation {
		return nil
	}
	return m.RaiseGeneration(generation)
}

// RaiseGeneration stores Identity.Generation durably. It fails with Conflict for a lower one than is stored.
func (m *Dir) RaiseGeneration(generation uint64) error {
	switch known := m.Current().Generation; {
	case generation == known:
		return nil
	case generation < known:
		return dfs.Errorf(dfs.Conflict, "the meta-dir %s is of generation %d of the cluster, which has replaced generation %d", m.path, known, generation)
	}
	// max, because a concurrent call may have stored a higher generation since the check above.
	return m.update(func(i *Identity) { i.Generation = max(i.Generation, generation) })
}

// SetRemoved notes that the NameNode was removed from its group: it never starts from
// this directory again.
func (m *Dir) SetRemoved() error {
	return m.update(func(i *Identity) { i.Removed = true })
}

// SetTrust notes, durably, what the NameNode has to know of secrets at its next start.
func (m *Dir) SetTrust(trust *dfs.Trust) error {
	return m.update(func(i *Identity) { i.Trust = trust })
}

// SetClockJump stores Identity.ClockJumpedFrom durably.
func (m *Dir) SetClockJump(from time.Time) error {
	return m.update(func(i *Identity) { i.ClockJumpedFrom = from.UTC() })
}

// update is write after a Check, so that a directory which has replaced the opened one does not get this identity.
func (m *Dir) update(change func(*Identity)) error {
	if err := m.Check(); err != nil {
		return err
	}
	return m.write(change)
}

// write stores a changed identity durably, and only then makes it Current.
func (m *Dir) write(change func(*Identity)) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	changed := m.Current()
	change(&changed)
	data, err := json.MarshalIndent(changed, "", "  ")
	if err != nil {
		return dfs.Errorf(dfs.Internal, "encode identity: %w", err)
	}
	if err := durable.Replace(filepath.Join(m.path, owner.IdentityFile), append(data, '\n')); err != nil {
		return dfs.Errorf(dfs.Invalid, "the meta-dir cannot be written: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.identity = changed
	return nil
}

// Check returns an error if the directory was moved or replaced since Open, and nil if it was not or if that
// cannot be told. Writes into another directory, or into unlinked files, would be lost at the next start.
func (m *Dir) Check() error {
	err := m.checkSame()
	if err == nil || owner.Untold(err) { // Untold: the error leaves open whether the directory was replaced
		return nil
	}
	mine := m.Current()
	return dfs.Errorf(dfs.Internal, "the meta-dir %s was moved or replaced after NameNode %s opened it (%w), so writes that it acknowledges would be lost; mount that directory, or put it back, and start this NameNode again; if it is lost: dfs admin remove %s, and let it join again with a new meta-dir", m.path, mine.NodeID, err, mine.NodeID)
}

// checkSame returns an error unless the lock file and the identity at the path are still those of this process.
func (m *Dir) checkSame() error {
	if err := m.held.Check(); err != nil {
		return err
	}
	read, err := ReadIdentity(m.path)
	if err != nil {
		return err
	}
	mine := m.Current() // the fields compared below never change while the NameNode runs
	if read.NodeID != mine.NodeID || read.Instance != mine.Instance || read.Incarnation != mine.Incarnation {
		return fmt.Errorf("%s belongs to another NameNode or another process", owner.IdentityFile)
	}
	return nil
}

// Close releases the lock on the directory.
func (m *Dir) Close() error { return owner.UnlockAndClose(m.lock) }
