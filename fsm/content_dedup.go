package fsm

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Deduplication lets an upload reuse a stored chunk that has the same SHA-256 digest. It works within a scope, a
// directory with dedup on. The upload claims the chunk by naming a witness: a file in the scope that has it.

// RecordContents says what DataNodes have found in chunks that are not committed yet. Chunks that are
// gone, or whose content is settled, are passed over.
type RecordContents struct{ Chunks []storage.Examined }

func (c *RecordContents) code(x *codec.Coder) { codec.List(x, &c.Chunks, (*storage.Examined).Code) }

func (c *RecordContents) apply(tx *transaction) (Result, error) {
	for i := range c.Chunks {
		tx.store.SetContent(&c.Chunks[i])
	}
	return Result{}, nil
}

// Witness is a file that is thought to have a chunk.
type Witness struct {
	Parent uint64 // the inode of its directory
	Name   string
}

// ClaimChunk has an upload hold a chunk with a digest, so that its commit can name the chunk. The
// witness holds a reference, so garbage is never revived.
type ClaimChunk struct {
	Upload   dfs.UploadID
	Chunk    dfs.ChunkID
	Digest   dfs.SHA256
	Witness  Witness
	Position int64 // of the chunk in the witness; see tree.Inode.Positions
}

func (c *ClaimChunk) code(x *codec.Coder) {
	x.UploadID(&c.Upload)
	x.ChunkID(&c.Chunk)
	x.SHA256(&c.Digest)
	x.Uint(&c.Witness.Parent)
	codec.Text(x, &c.Witness.Name, dfs.MaxNameLength)
	x.Int(&c.Position)
}

func (c *ClaimChunk) permit(v View) error {
	_, err := v.ScopeOf(c.Upload)
	if err != nil || !v.guarded() {
		return err
	}
	witness := below(v.state.pathOfDirectory(c.Witness.Parent), c.Witness.Name)
	if !witness.IsZero() && v.authorizeOpen(witness) != nil { // a match would tell what is in there
		return dfs.Errorf(dfs.Forbidden, "key %s may not read the file that has the chunk", v.Key())
	}
	return nil
}

func (c *ClaimChunk) apply(tx *transaction) (Result, error) {
	u, err := tx.store.Open.Get(c.Upload)
	if err == nil {
		err = tx.checkClaim(c, u)
	}
	if err == nil {
		tx.store.Claim(tx.now(), c.Upload, u, c.Chunk)
	}
	return Result{}, err
}

// CheckClaim refuses what Apply would. NotFound means that the witness is out of date.
func (s *State) CheckClaim(c *ClaimChunk) error {
	u, err := s.store.Open.Get(c.Upload)
	if err != nil {
		return err
	}
	return s.checkClaim(c, u)
}

// maxSharers keeps the reference count of a chunk far from its limit.
const maxSharers = 1 << 30

// checkClaim refuses a claim unless the witness is a file in the upload's scope and has the chunk at that position,
// and the chunk has the digest and suits the upload.
func (s *tables) checkClaim(c *ClaimChunk, u *upload.Upload) error {
	witness := s.tree.Child(c.Witness.Parent, c.Witness.Name)
	scope, scoped := s.scopeOf(u)
	if own, _ := s.ScopeIn(c.Witness.Parent); !scoped || own != scope.ID || witness == nil || witness.Directory || c.Chunk == 0 || witness.ChunkAt(c.Position) != c.Chunk {
		return dfs.Errorf(dfs.NotFound, "no file in the upload's deduplicated directory is known to have chunk %s", c.Chunk)
	}
	known, _ := s.store.Chunks.Get(c.Chunk)
	switch {
	case c.Digest.IsZero() || known.Content().Digest != c.Digest:
		return dfs.Errorf(dfs.Conflict, "chunk %s does not have the digest %s", c.Chunk, c.Digest)
	case int(witness.Replication) < u.Replication || int64(known.Length()) > u.ChunkSize:
		return dfs.Errorf(dfs.Conflict, "chunk %s is larger or has fewer replicas than the upload allows", c.Chunk)
	case known.Refs >= maxSharers || len(u.Claimed) >= dfs.MaxChunksPerFile:
		return dfs.Errorf(dfs.TooLarge, "chunk %s cannot be shared once more", c.Chunk)
	}
	return nil
}

// Scope is a directory with dedup on. Files share chunks only within one.
type Scope struct {
	ID   uint64
	Path dfs.Path
}

// ScopeAt returns the scope in which a file at a path lies, or would lie.
func (s *tables) ScopeAt(path dfs.Path) (scope Scope, ok bool) {
	depth := 0
	s.Policies(path, func(at int, own dfs.StoragePolicy) {
		if _, set := own[dfs.SettingDedup]; set {
			depth, ok = at, own.Dedup()
		}
	})
	if !ok {
		return Scope{}, false
	}
	scope.Path = path
	for range len(path.Names()) - depth {
		scope.Path = scope.Path.Parent()
	}
	dir, err := s.tree.Directory(scope.Path)
	if err != nil {
		return Scope{}, false
	}
	return Scope{dir.ID, scope.Path}, true
}

// ScopeIn returns the ID of the scope of the files in a directory. One in the trash has none.
func (s *tables) ScopeIn(directory uint64) (scope uint64, ok bool) {
	// The nearest directory that sets dedup decides. The climb goes on, to see that it ends at the root.
	settled := false
	for dir, there := s.tree.DirectoryByID(directory); there; dir, there = s.tree.DirectoryByID(dir.Parent) {
		own := s.ownPolicy(dir)
		if _, set := own[dfs.SettingDedup]; set && !settled {
			if settled, scope = true, dir.ID; !own.Dedup() {
				break
			}
		}
		if dir.ID == tree.Root {
			return scope, settled
		}
	}
	return 0, false
}

// targetOf returns where the file of an upload is going to be.
func (s *tables) targetOf(u *upload.Upload) dfs.Path {
	if u.Object != "" {
		return dfs.KeyPath(u.Late, u.Object)
	}
	if !u.Late.IsZero() {
		return u.Late
	}
	dir, _ := s.tree.PathOf(u.Parent)
	path, _ := dfs.ParsePath(dir + "/" + u.Name) // zero if the directory is gone or too deep
	return path
}

// scopeOf returns the scope in which the file of an upload is going to lie, if there is one.
func (s *tables) scopeOf(u *upload.Upload) (Scope, bool) {
	if path := s.targetOf(u); !path.IsZero() {
		return s.ScopeAt(path)
	}
	return Scope{}, false
}

// ScopeOf returns the scope of an upload of the caller, or the zero Scope. It fails with Forbidden
// unless the caller may read all of the scope: a match would tell what is in there.
func (v View) ScopeOf(id dfs.UploadID) (Scope, error) {
	u, err := v.ownUpload(id)
	if err != nil {
		return Scope{}, err
	}
	scope, ok := v.state.scopeOf(u)
	if !ok {
		return Scope{}, nil
	}
	if v.AuthorizeScope(scope) != nil {
		return Scope{}, dfs.Errorf(dfs.Forbidden, "key %s may not read all of the deduplicated directory", v.Key())
	}
	return scope, nil
}

// AuthorizeScope refuses a caller who gets no matches in a scope.
// Only a grant counts, since a policy may allow some keys and not others; and no policy may deny a part.
func (v View) AuthorizeScope(scope Scope) error {
	if !v.Rights.May(dfs.RightRead, scope.Path) {
		return dfs.Errorf(dfs.Forbidden, "key %s has no grant to read %s", v.Key(), scope.Path)
	}
	return v.authorize(v.requestTree(iam.GetObject, dfs.RightRead, scope.Path, v.at(scope.Path)))
}

// Digests calls fn with the digest and the position of each chunk of a file that has a digest.
func (s *State) Digests(file Witness, fn func(dfs.SHA256, int64)) {
	n := s.tree.Child(file.Parent, file.Name)
	if n == nil || n.Directory {
		return
	}
	for position, id := range n.Positions {
		if digest := s.ContentOf(id).Digest; !digest.IsZero() {
			fn(digest, position)
		}
	}
}

// ChunkWith returns the chunk at a position of a file if it has the digest, else 0.
func (s *State) ChunkWith(digest dfs.SHA256, file Witness, position int64) dfs.ChunkID {
	if n := s.tree.Child(file.Parent, file.Name); n != nil && !n.Directory {
		if id := n.ChunkAt(position); s.ContentOf(id).Digest == digest {
			return id
		}
	}
	return 0
}

// WitnessAt returns the file at a path as a witness, and the ID of its scope.
func (s *State) WitnessAt(path dfs.Path) (file Witness, scope uint64, ok bool) {
	n, err := s.tree.File(path)
	if err != nil {
		return Witness{}, 0, false
	}
	scope, ok = s.ScopeIn(n.Parent)
	return Witness{n.Parent, n.Name}, scope, ok
}

// WalkScope calls fn with each file of a scope, until fn returns false. Ask a frozen state.
func (s *State) WalkScope(scope uint64, fn func(Witness) bool) {
	more := true
	for dirs := []uint64{scope}; more && len(dirs) > 0; dirs = dirs[1:] {
		s.tree.Children(dirs[0], "", func(n *tree.Inode) bool {
			if !n.Directory {
				more = fn(Witness{n.Parent, n.Name})
				// A directory with its own setting is outside this scope.
			} else if _, own := s.ownPolicy(n)[dfs.SettingDedup]; !own {
				dirs = append(dirs, n.ID)
			}
			return more
		})
	}
}

// OwnChunk is a chunk that an open upload has allocated.
type OwnChunk struct {
	Targets   []NodeNum
	ChunkSize int64 // of the upload
	Scoped    bool  // the file is going to lie in a Scope
}

// OwnChunk finds a chunk of an upload of the caller.
func (v View) OwnChunk(id dfs.UploadID, chunk dfs.ChunkID) (OwnChunk, error) {
	u, err := v.ownUpload(id)
	if err != nil {
		return OwnChunk{}, err
	}
	at, found := slices.BinarySearchFunc(u.Allocated, chunk, func(a upload.Allocation, id dfs.ChunkID) int { return cmp.Compare(a.ID, id) })
	if !found {
		return OwnChunk{}, dfs.Errorf(dfs.Invalid, "chunk %s is not one of upload %s", chunk, id)
	}
	_, scoped := v.state.scopeOf(u)
	return OwnChunk{u.Allocated[at].Targets, u.ChunkSize, scoped}, nil
}

// UploadReplication returns the replication of an open upload, 0 if there is none.
func (s *State) UploadReplication(id dfs.UploadID) int {
	if u, ok := s.store.Open.Uploads.Get(id); ok {
		return u.Replication
	}
	return 0
}
