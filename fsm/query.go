package fsm

import (
	"math"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm/request"
	"github.com/dfs-go/dfs-go/fsm/roster"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Entry is a file or directory as a reader sees it.
type Entry struct {
	Path        string
	Name        string
	Inode       uint64
	Directory   bool
	MTime       time.Time
	Size        int64 // bytes
	Replication int
	ChunkSize   int64 // bytes
	Chunks      int
	Version     uint64
	Symlink     bool
	Implicit    bool
	Attributes  dfs.Attributes
}

// File is an entry with its chunks in order.
type File struct {
	Entry
	Contents []Chunk
	Hidden   bool // in a Walk: it is in the trash, a snapshot or the like, and Path says which
}

// Member is a NameNode.
type Member = roster.Member

// Upload is a file in the making.
type Upload struct {
	ID          dfs.UploadID
	Path        string // "" when its directory was deleted
	Replication int
	ChunkSize   int64
	Touched     int64 // clock, milliseconds
	Stored      bool  // some DataNode holds a chunk of it
	Allocated   []Allocation
}

// Allocation is a chunk that was allocated and where it should go.
type Allocation struct {
	ID      dfs.ChunkID
	Targets []NodeNum
}

// ClusterID returns the cluster's ID, "" before it is minted.
func (s *State) ClusterID() dfs.ClusterID { return s.clusterID }

// AppliedIndex returns the log index of the last entry that was applied.
func (s *State) AppliedIndex() uint64 { return s.applied }

// Clock returns the time of the state: that of the latest stamp.
func (s *State) Clock() time.Time { return time.UnixMilli(s.clock) }

// Held returns what all files take, those in the trash included. Copies count in full.
func (s *State) Held() dfs.Usage { return s.tree.Held() }

// Counts returns how many names (the root not counted), chunks and open
// uploads there are. Chunks in pools are not counted: they are IDs in stock.
func (s *State) Counts() (inodes, chunks, uploads int) {
	chunks = s.chunks.Len()
	s.pools.Scan(func(_ dfs.UploadID, p *pool) bool {
		chunks -= p.left
		return true
	})
	return s.tree.Len(), chunks, s.uploads.Len()
}

// Files returns how many files there are, those among them that were deleted
// and are not worked off yet.
func (s *State) Files() int { return s.tree.Files() }

// Stat returns what stands at path.
func (s *State) Stat(path dfs.Path) (Entry, error) {
	n, err := s.tree.Resolve(path)
	if err != nil {
		return Entry{}, err
	}
	return entryView(n.Inode, path.String()), nil
}

func entryView(n *tree.Inode, path string) Entry {
	return Entry{
		Path: path, Name: n.Name, Inode: n.ID, Directory: n.Directory, MTime: time.UnixMilli(n.MTime),
		Size: n.Size, Replication: int(n.Replication), ChunkSize: int64(n.ChunkSize), Chunks: len(n.Chunks()),
		Version: n.Version(), Symlink: n.Symlink, Implicit: n.Implicit, Attributes: n.Attributes(),
	}
}

// File returns the file at path with its chunks.
func (s *State) File(path dfs.Path) (File, error) {
	n, err := s.tree.Resolve(path)
	if err != nil {
		return File{}, err
	}
	return s.fileView(n.Inode, path)
}

func (s *State) fileView(n *tree.Inode, path dfs.Path) (File, error) {
	if err := n.CheckFile(path); err != nil {
		return File{}, err
	}
	file := File{Entry: entryView(n, path.String()), Contents: make([]Chunk, 0, len(n.Chunks()))}
	for _, id := range n.Chunks() {
		c, ok := s.chunks.Get(id)
		if !ok {
			return File{}, dfs.Errorf(dfs.Corrupt, "%s refers to chunk %s, which the namespace does not know", path, id)
		}
		file.Contents = append(file.Contents, chunkView(id, &c, c.Replicas()))
	}
	return file, nil
}

// Garbage is a chunk that no file and no open upload uses, nor ever will, and
// that some nodes are said to hold.
type Garbage struct {
	ID       dfs.ChunkID
	Since    uint64 // log index of the entry that made it garbage
	Replicas []NodeNum
}

// Orphaned returns how many replicas on DataNodes belong to no file and no
// open upload. The time it takes grows with the garbage.
func (s *State) Orphaned() int64 {
	count := int64(s.orphans.Len())
	s.GarbageAfter(0, func(g Garbage) bool {
		count += int64(len(g.Replicas))
		return true
	})
	return count
}

// GarbageAfter calls fn with the garbage of IDs above after, in order, until it
// returns false.
func (s *State) GarbageAfter(after dfs.ChunkID, fn func(Garbage) bool) {
	s.OldGarbageAfter(after, math.MaxUint64, fn)
}

// OldGarbageAfter is GarbageAfter with Replicas only for what is garbage since the log index
// cutoff or longer. The rest is not looked up, and so costs next to nothing.
func (s *State) OldGarbageAfter(after dfs.ChunkID, cutoff uint64, fn func(Garbage) bool) {
	if after == ^dfs.ChunkID(0) {
		return
	}
	s.garbage.Ascend(after+1, func(id dfs.ChunkID, since uint64) bool {
		if since > cutoff {
			return fn(Garbage{ID: id, Since: since})
		}
		// What is deleted for it had better be looked at twice.
		if c, ok := s.chunks.Get(id); ok && s.unused(&c) {
			return fn(Garbage{id, since, c.Replicas()})
		}
		return true
	})
}

// List returns up to limit entries of the directory at path whose names come
// after the name after ("" for the first page), and whether there are more.
func (s *State) List(path dfs.Path, after string, limit int) (entries []Entry, more bool, err error) {
	dir, err := s.tree.ResolveDirectory(path)
	if err != nil {
		return nil, false, err
	}
	prefix := path.String()
	if !path.IsRoot() {
		prefix += "/"
	}
	s.tree.List(dir, after, func(n tree.Ref) bool {
		if more = len(entries) == limit; more {
			return false
		}
		entries = append(entries, entryView(n.Inode, prefix+n.Name))
		return true
	})
	return entries, more, nil
}

// Answer returns what the request was answered, if it is remembered. An ID that
// was used to ask for something else gets the refusal that Apply would give.
func (s *State) Answer(request Asked, command Command) (result Result, err error, known bool) {
	r, ok := s.requests.Get(request.ID)
	if !ok || request.ID == "" {
		return Result{}, nil, false
	}
	result, err = s.repeat(r, numberOf(command), request.Digest)
	return result, err, true
}

// Memory tells how far back answers are remembered: those of all requests after
// the log entry at oldest, and of every one ever when whole.
func (s *State) Memory() (oldest uint64, whole bool) {
	if s.requests.Len() < request.Max {
		return 0, true
	}
	oldest, _ = s.requests.Span()
	return oldest, false
}

// Remembers tells whether the answer to a request is remembered.
func (s *State) Remembers(id dfs.RequestID) bool {
	_, ok := s.requests.Get(id)
	return ok
}

// Upload returns an open upload, or why there is none.
func (s *State) Upload(id dfs.UploadID) (Upload, error) {
	u, err := s.openUpload(id)
	if err != nil {
		return Upload{}, err
	}
	return s.uploadView(id, u), nil
}

func (s *State) uploadView(id dfs.UploadID, u *upload) Upload {
	view := Upload{ID: id, Path: u.late.String(), Replication: u.replication, ChunkSize: u.chunkSize, Touched: u.touched, Stored: u.promised < len(u.allocated)}
	if dir, ok := s.tree.PathOf(u.parent); ok {
		view.Path = dir + "/" + u.name
	}
	view.Allocated = make([]Allocation, len(u.allocated))
	for i, a := range u.allocated {
		view.Allocated[i] = Allocation{a.id, a.targets}
	}
	return view
}

// Base returns the version of the file that a new one at path would replace, 0
// for none, or why none can be made there.
func (s *State) Base(path dfs.Path, overwrite bool) (version uint64, err error) {
	if err := checkFile(path, dfs.DefaultReplication, dfs.DefaultChunkSize); err != nil {
		return 0, err
	}
	at, err := s.tree.PlaceOf(path, overwrite)
	return at.Old.Version(), err
}

// InPool tells whether the chunk is one of an open pool that no file has got,
// and which nodes are said to hold it.
func (s *State) InPool(id dfs.ChunkID) (held func(NodeNum) bool, ok bool) {
	c, known := s.chunks.Get(id)
	if !known || !s.PoolOpen(c.Upload) {
		return nil, false
	}
	return c.HeldBy, true
}

// Untouched tells whether the chunk is one of an open pool that no file has got
// and no node is said to hold. One that was not handed out and is not so, a node
// holds from a future that this namespace has lost, or its caller made its ID up.
func (s *State) Untouched(id dfs.ChunkID) bool {
	c, known := s.chunks.Get(id)
	return known && s.PoolOpen(c.Upload) && c.ReplicaCount() == 0
}

// InFlight calls fn with chunks that were allocated but not yet reported by a target,
// and that target: what may be on its way. Of each upload, window says how many chunks
// may be before the last one that a DataNode holds, and how many behind it.
func (s *State) InFlight(window func(Open) int, fn func(target NodeNum, chunkSize int64)) {
	s.uploads.Scan(func(id dfs.UploadID, u *upload) bool {
		few := window(Open{ID: id, Touched: u.touched, Chunks: len(u.allocated), Stored: len(u.allocated) - u.promised})
		if few == 0 {
			return true
		}
		next := s.afterStored(u)
		for _, a := range u.allocated[max(0, next-few):min(next+few, len(u.allocated))] {
			c, ok := s.chunks.Get(a.id)
			if !ok {
				continue
			}
			for _, num := range a.targets {
				if !c.HeldBy(num) {
					fn(num, u.chunkSize)
				}
			}
		}
		return true
	})
}

// Purgeable tells whether there is anything to Purge.
func (s *State) Purgeable() bool { return s.tree.Purgeable() }

// Empty tells whether nothing lies on the node: nothing that it reported itself,
// and nothing that a commit named.
func (s *State) Empty(num NodeNum) bool {
	n, ok := s.nodes.Get(num)
	if !ok || n.held != 0 || n.count != 0 {
		return false
	}
	empty := true
	s.unconfirmed.Ascend(replica{node: num}, func(r replica) bool {
		empty = r.node != num
		return false
	})
	return empty
}

// Unconfirmed tells whether a replica of the node, known from a commit, has
// waited for the node's own report for longer than age.
func (s *State) Unconfirmed(num NodeNum, age time.Duration) bool {
	stale := false
	s.unconfirmed.Ascend(replica{node: num}, func(r replica) bool {
		stale = r.node == num && r.since+age.Milliseconds() < s.clock
		return r.node == num && !stale
	})
	return stale
}

// DirectoriesWith returns the directories that have an attribute. It looks at all, so it is for
// a frozen state.
func (s *State) DirectoriesWith(attribute string) (found []dfs.Path) {
	for n := range s.tree.Directories {
		if _, has := n.Attributes().Get(attribute); has {
			text, reachable := s.tree.PathOf(n.ID)
			if path, err := dfs.ParsePath(text); reachable && err == nil {
				found = append(found, path)
			}
		}
	}
	return found
}

// ListKeys calls fn with what lies below a directory in the byte order of whole keys, until it
// returns false. The Name of each entry is its key: the path from the directory on, with a slash
// behind that of a directory. Keys begin with prefix and come after the key after. When shallow,
// what lies in a directory that is listed is left out, as with the delimiter "/" of S3.
func (s *State) ListKeys(path dfs.Path, prefix, after string, shallow bool, fn func(Entry) bool) error {
	dir, err := s.tree.ResolveDirectory(path)
	if err != nil {
		return err
	}
	above := strings.TrimSuffix(path.String(), "/") + "/"
	deep := func(key string) bool { return !shallow || strings.HasPrefix(prefix, key) }
	s.tree.Keys(dir, max(prefix, after+"\x00"), deep, func(key string, r tree.Ref) bool {
		entry := entryView(r.Inode, above+strings.TrimSuffix(key, "/"))
		entry.Name = key
		return strings.HasPrefix(key, prefix) && fn(entry)
	})
	return nil
}
