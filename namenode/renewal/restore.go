package renewal

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// maxNamed is how many of the names in a directory an error lists.
const maxNamed = 5

// RestoreConfig says what is to be brought back, and where to.
type RestoreConfig struct {
	ID       dfs.NodeID
	MetaDir  string       // missing, or without anything in it
	File     string       // a backup; or files.json of a Raft snapshot, with nodes.json beside it; or their directory
	Shelf    backup.Shelf // a store of backups; when set, File is the name of a backup there
	RaftAddr string       // where the NameNode will be dialled; default as the backup says
	URL      string       // likewise
	// Cluster, when set, is the cluster that the backup must belong to.
	Cluster dfs.ClusterID

	// Prepare, when set, is called once the backup is verified, before anything is written. It is
	// told whether the cluster requires encryption at rest.
	Prepare func(requiresEncryption bool) error

	// Reached is for tests. It is called after each step; an error stops the restore there, as a crash would.
	Reached func(step string) error
}

// Restore makes a meta-dir from a backup. The NameNode that is started in it
// leads alone, in a new generation of the cluster. Everything is verified before
// anything is written.
func Restore(ctx context.Context, config RestoreConfig) (Renewed, error) {
	r := newRenewal(config.ID, config.MetaDir, config.Reached)
	if _, err := dfs.ParseNodeID(string(config.ID)); err != nil {
		return Renewed{}, err
	}
	input, err := config.sources()
	if err != nil {
		return Renewed{}, err
	}
	if _, err := r.checkEmpty(input); err != nil {
		return Renewed{}, err
	}
	loaded, err := input.read(ctx)
	if err != nil {
		return Renewed{}, err
	}
	if config.Cluster != "" && config.Cluster != loaded.state.ClusterID() {
		return Renewed{}, dfs.Errorf(dfs.WrongCluster, "the backup is of cluster %s, and this machine of %s; nothing was changed", loaded.state.ClusterID(), config.Cluster)
	}
	member, err := config.member(loaded.members)
	if err != nil {
		return Renewed{}, err
	}
	if err := refuseIfRunning(ctx, config.ID, loaded.state.ClusterID(), loaded.members); err != nil {
		return Renewed{}, err
	}
	if config.Prepare != nil {
		if err := config.Prepare(loaded.state.RequiresEncryption()); err != nil {
			return Renewed{}, err
		}
	}
	renewed := r.renew(kindRestore, loaded.state, member, 0) // 0: no earlier generation has to be exceeded
	renewed.Created = loaded.created
	renewed.Removed = slices.DeleteFunc(loaded.members, func(m backup.Member) bool { return m.ID == config.ID })
	renewed.Index = max(loaded.state.AppliedIndex(), 1) // Raft counts from 1
	renewed.Term = loaded.term + termJump
	return renewed, r.writeMetaDir(input, loaded, renewed, member.Instance)
}

// writeMetaDir writes the new meta-dir: the note, the identity and the Raft log. Then it removes the note.
func (r *renewal) writeMetaDir(input *sources, loaded *loadedState, renewed Renewed, instance string) error {
	m, err := metadir.Lock(r.dir)
	if err != nil {
		return err
	}
	defer m.Close()                       // nothing more is written
	leftovers, err := r.checkEmpty(input) // Restore has checked this too, but without the lock
	if err != nil {
		return err
	}
	if err := r.begin(kindRestore, renewed); err != nil {
		return err
	}
	for _, name := range leftovers {
		if err := os.RemoveAll(r.path(name)); err != nil {
			return err
		}
	}
	if err := r.reached("the note is written"); err != nil {
		return err
	}
	identity := metadir.Identity{NodeID: r.id, Instance: instance, ClusterID: renewed.ClusterID, Generation: renewed.Generation, ClockJumpedFrom: loaded.clockJumpedFrom}
	if err := m.Settle(identity); err != nil {
		return err
	}
	if err := r.reached("the identity is written"); err != nil {
		return err
	}
	if err := r.seed(raftDir, loaded.state, renewed); err != nil {
		return err
	}
	if err := r.reached("the log is begun"); err != nil {
		return err
	}
	return r.end()
}

// checkEmpty rejects a directory that holds anything but the backup itself, the lock file, lost+found, or the
// files of an interrupted restore. It returns the names of those leftovers that must be removed.
func (r *renewal) checkEmpty(input *sources) (leftovers []string, err error) {
	entries, err := os.ReadDir(r.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the meta-dir cannot be read: %w", err)
	}
	note, err := readNote(r.dir)
	if err != nil {
		return nil, err
	}
	interrupted := note != nil && note.Kind == kindRestore
	writtenByRestore := []string{raftDir, raftDir + ".tmp", owner.IdentityFile, owner.IdentityFile + ".tmp"}
	var unexpected []string
	for _, entry := range entries {
		name := entry.Name()
		switch {
		case name == metadir.LockName, name == "lost+found", input.include(r.path(name)): // these may stay
		case name == renewalFile+".tmp": // an earlier attempt stopped while it wrote the note
		case interrupted && name == renewalFile: // the new note overwrites it
		case interrupted && slices.Contains(writtenByRestore, name):
			leftovers = append(leftovers, name)
		default:
			unexpected = append(unexpected, name)
		}
	}
	if len(unexpected) == 0 {
		return leftovers, nil
	}
	if len(unexpected) > maxNamed {
		unexpected = append(unexpected[:maxNamed], "...")
	}
	return nil, dfs.Errorf(dfs.Conflict, "%s is not empty: it holds %s; nothing was changed; move it away, or choose a -meta-dir that is empty or missing", r.dir, strings.Join(unexpected, ", "))
}

// member returns the restored NameNode as a member of the new Raft group. An address that the configuration lacks
// is taken from known, the members in the backup.
func (c *RestoreConfig) member(known []backup.Member) (fsm.Member, error) {
	member := fsm.Member{ID: c.ID, Instance: dfs.RandomHex(), URL: c.URL, RaftAddr: c.RaftAddr}
	for _, m := range known {
		if m.ID == c.ID {
			member.URL = cmp.Or(member.URL, m.URL)
			member.RaftAddr = cmp.Or(member.RaftAddr, m.RaftAddr)
		}
	}
	if member.URL == "" || member.RaftAddr == "" {
		return member, dfs.Errorf(dfs.Invalid, "the backup does not say where %s is: say it with -raft-addr HOST:PORT and -advertise URL, as you will start it with; it knows %s", c.ID, memberIDs(known))
	}
	var err error
	if member.URL, err = dfs.ParseBaseURL(member.URL); err != nil {
		return member, err
	}
	member.RaftAddr, err = dfs.ParseHostPort(member.RaftAddr)
	return member, err
}

func memberIDs(members []backup.Member) string {
	if len(members) == 0 {
		return "nobody"
	}
	ids := make([]string, len(members))
	for i, m := range members {
		ids[i] = string(m.ID)
	}
	return strings.Join(ids, ", ")
}

// sources says where a state is read from. Exactly one of its three groups of fields is set.
type sources struct {
	backup string // the path of a backup

	files, nodes string // the paths of the two documents of a Raft snapshot, files.json and nodes.json

	shelf backup.Shelf // a store of backups
	name  string       // the name of the backup in that store
}

func (c *RestoreConfig) sources() (*sources, error) {
	if c.Shelf != nil {
		return &sources{shelf: c.Shelf, name: c.File}, nil
	}
	return sourcesOf(c.File)
}

// sourcesOf returns the sources that the path file names: a backup, files.json, or the directory of a Raft snapshot.
func sourcesOf(file string) (*sources, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the backup cannot be read: %w", err)
	}
	if info.IsDir() {
		if _, err := os.Stat(filepath.Join(file, snapshot.Files)); errors.Is(err, fs.ErrNotExist) {
			return nil, dfs.Errorf(dfs.Invalid, "the directory %s has neither %s nor a backup that a NameNode has named: name the file of the backup", file, snapshot.Files)
		}
		return documentsIn(file)
	}
	f, err := owner.OpenFile(file, backup.MaxSize)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the backup cannot be read: %w", err)
	}
	defer f.Close() // only read from
	first := make([]byte, 2)
	n, _ := io.ReadFull(f, first)                       // on failure, readBackup rejects the file later
	if n == 2 && first[0] == 0x1f && first[1] == 0x8b { // the magic number of gzip
		return nil, dfs.Errorf(dfs.Invalid, "%s is compressed with gzip: name a file with what `gzip -dc %s` writes", file, file)
	}
	if n > 0 && first[0] == '{' { // a JSON document, not a backup
		if name := filepath.Base(file); name != snapshot.Files {
			return nil, dfs.Errorf(dfs.Invalid, "%s is neither a backup nor %s: name that, with %s beside it", file, snapshot.Files, snapshot.Nodes)
		}
		return documentsIn(filepath.Dir(file))
	}
	return &sources{backup: file}, nil
}

// documentsIn returns the two documents of a snapshot in a directory: files.json and nodes.json.
func documentsIn(dir string) (*sources, error) {
	s := &sources{files: filepath.Join(dir, snapshot.Files), nodes: filepath.Join(dir, snapshot.Nodes)}
	for _, path := range []string{s.files, s.nodes} {
		if _, err := os.Stat(path); err != nil {
			return nil, dfs.Errorf(dfs.Invalid, "both %s and %s of one snapshot are needed: %w", snapshot.Files, snapshot.Nodes, err)
		}
	}
	return s, nil
}

// include tells whether the file at path is one of the sources.
func (s *sources) include(path string) bool {
	for _, source := range []string{s.backup, s.files, s.nodes} {
		if source == "" {
			continue
		}
		a, errA := os.Stat(source)
		b, errB := os.Stat(path)
		if errA == nil && errB == nil && os.SameFile(a, b) {
			return true
		}
	}
	return false
}

// loadedState is the state and the metadata that were read from a backup or from the two documents.
type loadedState struct {
	state   *fsm.State
	members []backup.Member
	term    uint64 // the highest Raft term that they mention
	created time.Time

	clockJumpedFrom time.Time // passed on to metadir.Identity.ClockJumpedFrom
}

// read loads and verifies the state.
func (s *sources) read(ctx context.Context) (*loadedState, error) {
	var loaded *loadedState
	var err error
	switch {
	case s.shelf != nil:
		err = backup.Look(ctx, s.shelf, s.name, func(r io.Reader) (err error) {
			loaded, err = readStream(s.name, r)
			return err
		})
	case s.backup != "":
		loaded, err = readBackup(ctx, s.backup)
	default:
		loaded, err = readDocuments(ctx, s.files, s.nodes)
	}
	if ctx.Err() != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "the restore was interrupted; nothing was changed: %w", ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	if loaded.state.ClusterID() == "" {
		return nil, dfs.Errorf(dfs.Invalid, "it belongs to no cluster: there is nothing to restore")
	}
	for _, m := range loaded.state.Members() { // the two documents have no header with a term
		loaded.term = max(loaded.term, m.Term)
	}
	return loaded, nil
}

func readBackup(ctx context.Context, path string) (*loadedState, error) {
	f, err := owner.OpenFile(path, backup.MaxSize)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the backup cannot be read: %w", err)
	}
	defer f.Close() // only read from
	return readStream(path, dfs.ContextReader(ctx, bufio.NewReaderSize(f, 1<<20)))
}

func readStream(name string, r io.Reader) (*loadedState, error) {
	header, state, err := backup.Read(r)
	if err != nil {
		return nil, dfs.Errorf(dfs.CodeOf(err), "%s: %w", name, err)
	}
	return &loadedState{state: state, members: header.Members, term: header.Term, created: header.Created, clockJumpedFrom: header.ClockJumpedFrom}, nil
}

func readDocuments(ctx context.Context, files, nodes string) (*loadedState, error) {
	var opened []io.Reader
	var sizes []int64
	for _, path := range []string{files, nodes} {
		f, err := owner.OpenFile(path, backup.MaxSize)
		if err != nil {
			return nil, dfs.Errorf(dfs.Invalid, "the snapshot cannot be read: %w", err)
		}
		defer f.Close() // only read from
		info, err := f.Stat()
		if err != nil {
			return nil, dfs.Errorf(dfs.Invalid, "the snapshot cannot be read: %w", err)
		}
		opened = append(opened, dfs.ContextReader(ctx, f))
		sizes = append(sizes, info.Size())
	}
	state, err := fsm.ReadDocuments(opened[0], sizes[0], opened[1], sizes[1])
	if err != nil {
		return nil, dfs.Errorf(dfs.CodeOf(err), "%s: %w", filepath.Dir(files), err)
	}
	return &loadedState{state: state, members: backup.MembersOf(state)}, nil
}
