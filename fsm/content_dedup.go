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

// RecordContents records what DataNodes have found in chunks that are not committed yet, such as their digests. It
// skips chunks that are gone, or whose content is known already.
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

// ClaimChunk gives an upload a reference to an existing chunk with a digest, so that its commit can name the chunk. The
// witness must still have the chunk, so a chunk that has become garbage is never revived.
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
	if err != nil {
		return err
	}
	if !v.guarded() {
		return nil
	}
	witness := below(v.state.pathOfDirectory(c.Witness.Parent), c.Witness.Name)
	if !witness.IsZero() && v.authorizeOpen(witness) != nil { // a match would reveal the content of a closed file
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
	witness := s.findWitness(c, u)
	if witness == nil {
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

// findWitness returns the witness of a claim, or nil unless it is a file in the upload's scope that has the chunk.
func (s *tables) findWitness(c *ClaimChunk, u *upload.Upload) *tree.Inode {
	scope, scoped := s.scopeOf(u)
	own, _ := s.ScopeIn(c.Witness.Parent) // the witness's own scope
	if !scoped || own != scope.ID {
		return nil
	}
	witness := s.tree.Child(c.Witness.Parent, c.Witness.Name)
	if witness == nil || witness.Directory {
		return nil
	}
	if c.Chunk == 0 || witness.ChunkAt(c.Position) != c.Chunk {
		return nil
	}
	return witness
}

// Scope is a directory with dedup on. Files share chunks only within one scope.
type Scope struct {
	ID   uint64
	Path dfs.Path
}

// ScopeAt returns the scope in which a file at a path lies, or would lie.
func (s *tables) ScopeAt(path dfs.Path) (scope Scope, ok bool) {
	// The lowest directory that sets dedup, to on or off, decides.
	depth, enabled := 0, false
	s.Policies(path, func(policyDepth int, policy dfs.StoragePolicy) {
		if _, set := policy[dfs.SettingDedup]; set {
			depth, enabled = policyDepth, policy.Dedup()
		}
	})
	if !enabled {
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

// ScopeIn returns the ID of the scope of the files in a directory. A directory in the trash has no scope.
func (s *tables) ScopeIn(directory uint64) (scope uint64, ok bool) {
	// The nearest directory that sets dedup decides. The climb then goes on, because only a directory outside the
	// trash leads up to the root.
	found := false
	for dir, exists := s.tree.DirectoryByID(directory); exists; dir, exists = s.tree.DirectoryByID(dir.Parent) {
		policy := s.ownPolicy(dir)
		if _, set := policy[dfs.SettingDedup]; set && !found {
			if !policy.Dedup() {
				return 0, false
			}
			scope, found = dir.ID, true
		}
		if dir.ID == tree.Root {
			return scope, found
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
// unless the caller may read all of the scope: a match would reveal the content of its files.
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

// AuthorizeScope refuses a caller who may not read everything in a scope, and so must get no matches there. The caller
// needs a grant, because a policy may allow only some of the objects. Also, no policy may deny reading any part.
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

// WalkScope calls fn with each file of a scope, breadth first, until fn returns false. Call it on a frozen copy
// (Machine.Freeze).
func (s *State) WalkScope(scope uint64, fn func(Witness) bool) {
	more := true
	for queue := []uint64{scope}; more && len(queue) > 0; queue = queue[1:] {
		s.tree.Children(queue[0], "", func(n *tree.Inode) bool {
			if !n.Directory {
				more = fn(Witness{n.Parent, n.Name})
				return more
			}
			// A directory with its own setting is outside this scope.
			if _, set := s.ownPolicy(n)[dfs.SettingDedup]; !set {
				queue = append(queue, n.ID)
			}
			return true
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
