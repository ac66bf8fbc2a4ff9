package owner

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The entries that show which kind of daemon a directory belongs to.
const (
	raftDir       = "raft"       // of a NameNode
	chunksDir     = "chunks"     // of a DataNode
	segmentsDir   = "segments"   // likewise
	filesDocument = "files.json" // of a NameNode's snapshot; somebody may also have copied it here
	nodesDocument = "nodes.json" // likewise
	backupSuffix  = ".dfsbackup"
)

// maxNames is how many entries of a directory backupIn reads. The directory of a daemon has only a few.
const maxNames = 10_000

// Directory describes the entries of a directory that show which daemon it belongs to.
type Directory struct {
	Identified bool     // there is an identity.json, whole or not
	Role       dfs.Role // "" if nothing shows the role, or if the entries of both roles are there

	path   string
	id     dfs.NodeID // as the identity says, if it can be read
	raft   bool       // raft/ is there
	chunks bool       // chunks/ or segments/ is there
	files  bool       // files.json is there
	copied string     // the name of a copy of a namespace that is there: files.json, nodes.json or a backup; or ""
}

// fields is the part of identity.json that shows the role. Earlier versions wrote no role, so it includes Term,
// Volume and Volumes, which only the identity of a DataNode has.
type fields struct {
	Role    dfs.Role        `json:"role"`
	NodeID  dfs.NodeID      `json:"node_id"`
	Term    json.RawMessage `json:"term"`
	Volume  json.RawMessage `json:"volume"`
	Volumes json.RawMessage `json:"volumes"`
}

// Look finds out what lies in dir, which may be missing. Its errors are those of the operating system.
func Look(dir string) (*Directory, error) {
	d := &Directory{path: dir}
	names := make(map[string]bool)
	for _, name := range []string{IdentityFile, raftDir, chunksDir, segmentsDir, filesDocument, nodesDocument} {
		_, err := os.Stat(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		names[name] = err == nil
	}
	d.Identified = names[IdentityFile]
	d.raft = names[raftDir]
	d.chunks = names[chunksDir] || names[segmentsDir]
	d.files = names[filesDocument]
	switch {
	case names[filesDocument]:
		d.copied = filesDocument
	case names[nodesDocument]:
		d.copied = nodesDocument
	case !d.Identified:
		d.copied = backupIn(dir)
	}
	d.identify()
	return d, nil
}

// identify sets the role: the one that identity.json names, or else the one that its fields imply, or else the one
// that the subdirectories imply.
func (d *Directory) identify() {
	var identity fields
	if d.Identified {
		content, err := ReadIdentity(d.path)
		if err != nil || json.Unmarshal(content, &identity) != nil {
			identity = fields{} // damaged; the daemon that reads its identity reports that
		}
	}
	if _, err := dfs.ParseNodeID(string(identity.NodeID)); err == nil {
		d.id = identity.NodeID
	}
	switch {
	case identity.Role != "":
		d.Role = identity.Role
	case identity.Term != nil || identity.Volume != nil || identity.Volumes != nil:
		d.Role = dfs.RoleDataNode
	case d.chunks && !d.raft:
		d.Role = dfs.RoleDataNode
	case d.raft && !d.chunks:
		d.Role = dfs.RoleNameNode
	}
}

// backupIn returns the name of a backup that lies in dir, "" for none.
func backupIn(dir string) string {
	f, err := os.Open(dir)
	if err != nil {
		return ""
	}
	defer f.Close() // only read from
	names, _ := f.Readdirnames(maxNames)
	for _, name := range names {
		if strings.HasSuffix(name, backupSuffix) {
			return name
		}
	}
	return ""
}

// ForNameNode returns nil if a NameNode may use the directory, because it is new or a NameNode's. The NameNode
// itself checks that the identity is its own.
func (d *Directory) ForNameNode() error {
	switch {
	case d.Role == dfs.RoleDataNode, d.hasUnknownRole(), d.Role == "" && d.chunks: // it is, or may be, another daemon's
		return dfs.Errorf(dfs.Conflict, "%s; nothing was changed; use another meta-dir", d)
	case d.Identified: // a NameNode's, as far as can be told
		return nil
	case d.raft:
		return dfs.Errorf(dfs.Conflict, "%s has the Raft log of a NameNode (raft/) but no %s; nothing was changed; put that file back; or remove the NameNode from its group (dfs admin remove ID), move %s away, and let it join again with a new meta-dir", d.path, IdentityFile, d.path)
	case d.copied != "":
		return dfs.Errorf(dfs.Conflict, "%s; nothing was changed; to bring it back: dfs namenode restore -id ID -meta-dir DIR FILE; to start empty, use another meta-dir", d)
	}
	return nil
}

// ForDataNode returns nil if a DataNode may use the directory, like ForNameNode. Entries that belong to no daemon,
// such as lost+found, are ignored.
func (d *Directory) ForDataNode() error {
	otherRole := d.Role == dfs.RoleNameNode || d.hasUnknownRole()
	mayBeNameNode := d.Role == "" && d.raft
	// Unless an identity explains them, a Raft log or the documents of a snapshot show a NameNode. A backup does not.
	hasNamespace := d.raft || d.copied == filesDocument || d.copied == nodesDocument
	if otherRole || mayBeNameNode || (hasNamespace && !d.Identified) {
		return dfs.Errorf(dfs.Conflict, "%s; nothing was changed; choose another -data-dir (on a server, give it up with --drop-data-dir)", d)
	}
	return nil
}

// hasUnknownRole tells whether the directory belongs to a kind of daemon that this version does not know.
func (d *Directory) hasUnknownRole() bool {
	return d.Role != "" && d.Role != dfs.RoleNameNode && d.Role != dfs.RoleDataNode
}

// String says what lies there, as the beginning of a sentence.
func (d *Directory) String() string {
	var what string
	switch {
	case d.Role == dfs.RoleNameNode:
		what = "is the meta-dir of " + named("NameNode", d.id)
	case d.Role == dfs.RoleDataNode:
		what = "is the data directory of " + named("DataNode", d.id)
	case d.hasUnknownRole():
		what = fmt.Sprintf("is the directory of a %.40q, which this version does not know", string(d.Role))
	case d.raft && d.chunks:
		what = "is a directory that could be either a NameNode's or a DataNode's"
	case d.copied != "":
		return d.path + " holds " + d.copyText()
	default:
		return d.path + " is a directory whose owner cannot be identified"
	}
	if held := d.contents(); len(held) > 0 {
		what += ", with " + strings.Join(held, " and ")
	}
	return d.path + " " + what
}

func named(kind string, id dfs.NodeID) string {
	if id == "" {
		return "a " + kind
	}
	return kind + " " + string(id)
}

func (d *Directory) contents() []string {
	var held []string
	if d.HasChunks() {
		held = append(held, "chunks")
	}
	if d.raft {
		held = append(held, "a Raft log (raft/)")
	}
	if d.files {
		held = append(held, d.copyText())
	}
	return held
}

// copyText describes the copy of a namespace in d.copied, for a message.
func (d *Directory) copyText() string {
	if strings.HasSuffix(d.copied, backupSuffix) {
		return "a backup of a namespace (" + d.copied + ")"
	}
	cluster, index := copyOf(filepath.Join(d.path, d.copied))
	if cluster == "" {
		return "a copy of a namespace (" + d.copied + ")"
	}
	return fmt.Sprintf("a copy of the namespace of cluster %s (%s, at index %d)", cluster, d.copied, index)
}

// holdsChunks tells whether there is any chunk. It also returns true if the directories cannot be read.
func (d *Directory) holdsChunks() bool {
	if !isEmpty(filepath.Join(d.path, segmentsDir)) {
		return true
	}
	shards, err := os.ReadDir(filepath.Join(d.path, chunksDir))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	for _, shard := range shards {
		if !isEmpty(filepath.Join(d.path, chunksDir, shard.Name())) {
			return true
		}
	}
	return false
}

// isEmpty tells whether a directory is certainly empty, or missing.
func isEmpty(dir string) bool {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may be a FIFO
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer f.Close() // only read from
	_, err = f.Readdirnames(1)
	return errors.Is(err, io.EOF)
}
