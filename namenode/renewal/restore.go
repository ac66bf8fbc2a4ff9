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
	File     string       // a backup; or files.json, with nodes.json beside it; or the directory of both
	Shelf    backup.Shelf // a store of backups; when set, File is the name of a backup there
	RaftAddr string       // where the NameNode will be dialled; default as the backup says
	URL      string       // likewise
	// Cluster, when set, is the one that the backup must be of.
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
	sources, err := config.sources()
	if err != nil {
		return Renewed{}, err
	}
	if _, err := r.checkEmpty(sources); err != nil {
		return Renewed{}, err
	}
	from, err := sources.read(ctx)
	if err != nil {
		return Renewed{}, err
	}
	if config.Cluster != "" && config.Cluster != from.state.ClusterID() {
		return Renewed{}, dfs.Errorf(dfs.WrongCluster, "the backup is of cluster %s, and this machine of %s; nothing was changed", from.state.ClusterID(), config.Cluster)
	}
	member, err := config.member(from.members)
	if err != nil {
		return Renewed{}, err
	}
	if err := refuseLiving(ctx, config.ID, from.state.ClusterID(), from.members); err != nil {
		return Renewed{}, err
	}
	if config.Prepare != nil {
		if err := config.Prepare(from.state.RequiresEncryption()); err != nil {
			return Renewed{}, err
		}
	}
	renewed := r.renew(kindRestore, from.state, member, 0) // 0: no earlier generation has to be exceeded
	renewed.Created = from.created
	renewed.Removed = slices.DeleteFunc(from.members, func(m backup.Member) bool { return m.ID == config.ID })
	renewed.Index, renewed.Term = max(from.state.AppliedIndex(), 1), from.term+termJump
	return renewed, r.settle(sources, from, renewed, member.Instance)
}

// settle writes the new meta-dir: the note, the identity and the Raft log. Then it removes the note.
func (r *renewal) settle(sources *sources, from *original, renewed Renewed, instance string) error {
	m, err := metadir.Lock(r.dir)
	if err != nil {
		return err
	}
	defer m.Close() // nothing more is written
	leftovers, err := r.checkEmpty(sources)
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
	identity := metadir.Identity{NodeID: r.id, Instance: instance, ClusterID: renewed.ClusterID, Generation: renewed.Generation, ClockJumpedFrom: from.clockJumpedFrom}
	if err := m.Settle(identity); err != nil {
		return err
	}
	if err := r.reached("the identity is written"); err != nil {
		return err
	}
	if err := r.seed(raftDir, from.state, renewed); err != nil {
		return err
	}
	if err := r.reached("the log is begun"); err != nil {
		return err
	}
	return r.end()
}

// checkEmpty rejects a directory that holds anything but the backup itself, the lock file, lost+found, or the
// files of an interrupted restore. It returns the names of those leftovers that must be removed.
func (r *renewal) checkEmpty(sources *sources) (leftovers []string, err error) {
	entries, err := os.ReadDir(r.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the meta-dir cannot be read: %w", err)
	}
	note, err := noteIn(r.dir)
	if err != nil {
		return nil, err
	}
	var strange []string
	for _, entry := range entries {
		name := entry.Name()
		switch {
		// These may stay.
		case name == metadir.LockName, name == "lost+found", sources.include(r.path(name)):
		// The note of an interrupted restore is overwritten, and its other files are removed.
		case note != nil && note.Kind == kindRestore && (name == renewalFile || name == renewalFile+".tmp"):
		case note != nil && note.Kind == kindRestore && slices.Contains([]string{raftDir, raftDir + ".tmp", owner.IdentityFile, owner.IdentityFile + ".tmp"}, name):
			leftovers = append(leftovers, name)
		case name == renewalFile+".tmp": // an earlier attempt stopped while it wrote the note
		default:
			strange = append(strange, name)
		}
	}
	if len(strange) == 0 {
		return leftovers, nil
	}
	if len(strange) > maxNamed {
		strange = append(strange[:maxNamed], "...")
	}
	return nil, dfs.Errorf(dfs.Conflict, "%s is not empty: it holds %s; nothing was changed; move it away, or choose a -meta-dir that is empty or missing", r.dir, strings.Join(strange, ", "))
}

// member is the NameNode as others will know it.
func (c *RestoreConfig) member(known []backup.Member) (fsm.Member, error) {
	member := fsm.Member{ID: c.ID, Instance: dfs.RandomHex(), URL: c.URL, RaftAddr: c.RaftAddr}
	for _, m := range known {
		if m.ID == c.ID {
			member.URL, member.RaftAddr = cmp.Or(member.URL, m.URL), cmp.Or(member.RaftAddr, m.RaftAddr)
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

// sources is the files that a state is read from: a backup, or the two documents.
type sources struct {
	backup, files, nodes string // paths; "" for none

	shelf backup.Shelf // in place of those
	name  string       // of the backup there
}

func (c *RestoreConfig) sources() (*sources, error) {
	if c.Shelf != nil {
		return &sources{shelf: c.Shelf, name: c.File}, nil
	}
	return sourcesOf(c.File)
}

// sourcesOf finds out what file is.
func sourcesOf(file string) (*sources, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the backup cannot be read: %w", err)
	}
	if info.IsDir() {
		if _, err := os.Stat(filepath.Join(file, snapshot.Files)); errors.Is(err, fs.ErrNotExist) {
			return nil, dfs.Errorf(dfs.Invalid, "the directory %s has neither %s nor a backup that a NameNode has named: name the file of the backup", file, snapshot.Files)
		}
		return pairIn(file)
	}
	f, err := owner.OpenFile(file, backup.MaxSize)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the backup cannot be read: %w", err)
	}
	defer f.Close() // only read from
	first := make([]byte, 2)
	n, _ := io.ReadFull(f, first)
	if n == 2 && first[0] == 0x1f && first[1] == 0x8b { // the magic number of gzip
		return nil, dfs.Errorf(dfs.Invalid, "%s is compressed with gzip: name a file with what `gzip -dc %s` writes", file, file)
	}
	if n > 0 && first[0] == '{' { // a JSON document, not a backup
		if name := filepath.Base(file); name != snapshot.Files {
			return nil, dfs.Errorf(dfs.Invalid, "%s is neither a backup nor %s: name that, with %s beside it", file, snapshot.Files, snapshot.Nodes)
		}
		return pairIn(filepath.Dir(file))
	}
	return &sources{backup: file}, nil
}

// pairIn returns the two documents of a snapshot in a directory: files.json and nodes.json.
func pairIn(dir string) (*sources, error) {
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
		a, err := os.Stat(source)
		b, failed := os.Stat(path)
		if err == nil && failed == nil && os.SameFile(a, b) {
			return true
		}
	}
	return false
}

// original is the state and the metadata that were read from a backup or from the two documents.
type original struct {
	state   *fsm.State
	members []backup.Member
	term    uint64 // the highest Raft term that they mention
	created time.Time

	clockJumpedFrom time.Time
}

func (s *sources) read(ctx context.Context) (*original, error) {
	var from *original
	var err error
	switch {
	case s.shelf != nil:
		err = backup.Look(ctx, s.shelf, s.name, func(r io.Reader) (err error) {
			from, err = readStream(s.name, r)
			return err
		})
	case s.backup != "":
		from, err = readBackup(ctx, s.backup)
	default:
		from, err = readPair(ctx, s.files, s.nodes)
	}
	if ctx.Err() != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "the restore was interrupted; nothing was changed: %w", ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	if from.state.ClusterID() == "" {
		return nil, dfs.Errorf(dfs.Invalid, "it belongs to no cluster: there is nothing to restore")
	}
	for _, m := range from.state.Members() { // the two documents have no header with a term
		from.term = max(from.term, m.Term)
	}
	return from, nil
}

func readBackup(ctx context.Context, path string) (*original, error) {
	f, err := owner.OpenFile(path, backup.MaxSize)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the backup cannot be read: %w", err)
	}
	defer f.Close() // only read from
	return readStream(path, dfs.ContextReader(ctx, bufio.NewReaderSize(f, 1<<20)))
}

func readStream(name string, r io.Reader) (*original, error) {
	header, state, err := backup.Read(r)
	if err != nil {
		return nil, dfs.Errorf(dfs.CodeOf(err), "%s: %w", name, err)
	}
	return &original{state: state, members: header.Members, term: header.Term, created: header.Created, clockJumpedFrom: header.ClockJumpedFrom}, nil
}

func readPair(ctx context.Context, files, nodes string) (*original, error) {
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
		opened, sizes = append(opened, dfs.ContextReader(ctx, f)), append(sizes, info.Size())
	}
	state, err := fsm.ReadDocuments(opened[0], sizes[0], opened[1], sizes[1])
	if err != nil {
		return nil, dfs.Errorf(dfs.CodeOf(err), "%s: %w", filepath.Dir(files), err)
	}
	return &original{state: state, members: backup.MembersOf(state)}, nil
}
