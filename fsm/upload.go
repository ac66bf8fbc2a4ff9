package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (c *BeginUpload) apply(s *State) (Result, error) {
	if err := checkFile(c.Path, c.Replication, c.ChunkSize); err != nil {
		return Result{}, err
	}
	if err := s.checkTargets(c.Targets, 0); err != nil {
		return Result{}, err
	}
	d, err := s.destination(c.Path, c.Overwrite, c.Terms)
	if err != nil {
		return Result{}, err
	}
	// A stream asks for its first chunks before it knows whether it needs them.
	least := int64(max(0, len(c.Targets)-fewestPromised)) * c.ChunkSize
	if err := cmp.Or(s.draft(&d, payload{least, 0, c.Replication, c.ChunkSize}), s.mayAllocate(true, 0, len(c.Targets))); err != nil {
		return Result{}, err
	}
	u := &upload{
		name: strings.Clone(c.Path.Name()), overwrite: c.Overwrite, replication: c.Replication, chunkSize: c.ChunkSize, touched: s.clock, key: s.acting.Key(),
	}
	if c.Terms != nil {
		u.late = c.Path
	} else {
		u.parent, u.base = s.makeParents(d.Place, c.Path.Parent(), false), d.Old.Version()
	}
	id := s.nextUpload
	s.nextUpload++
	first := s.allocate(u, id, c.Targets)
	s.uploads.Set(id, u)
	return Result{Upload: id, First: first, Count: len(c.Targets)}, nil
}

// checkFile judges what does not depend on the state.
func checkFile(path dfs.Path, replication int, chunkSize int64) error {
	if path.IsRoot() {
		return dfs.Errorf(dfs.IsDirectory, "/ is a directory; a file cannot take its place")
	}
	if err := dfs.CheckReplication(replication); err != nil {
		return err
	}
	return dfs.CheckChunkSize(chunkSize)
}

// repeats tells whether a node is named twice. The list is a short one.
func repeats(nodes []NodeNum) bool {
	for i, num := range nodes {
		if slices.Contains(nodes[:i], num) {
			return true
		}
	}
	return false
}

// allocate gives u a new chunk for each list of targets and returns the first.
// Their IDs follow each other.
func (s *State) allocate(u *upload, id dfs.UploadID, targets [][]NodeNum) dfs.ChunkID {
	first := s.unclaimed(len(targets))
	for i, nodes := range targets {
		chunkID := first + dfs.ChunkID(i)
		s.chunks.Set(chunkID, chunk.Chunk{Upload: id})
		u.allocated = append(u.allocated, allocated{chunkID, nodes})
	}
	s.nextChunk = first + dfs.ChunkID(len(targets))
	u.promised += len(targets)
	s.promised += len(targets)
	return first
}

func (s *State) openUpload(id dfs.UploadID) (*upload, error) {
	u, ok := s.uploads.Get(id)
	if !ok {
		return nil, noUpload(id)
	}
	return u, nil
}

func noUpload(id dfs.UploadID) error {
	return dfs.Errorf(dfs.NotFound, "there is no upload %s: it was committed, given up or has expired; start the upload again", id)
}

func (c *AddChunks) apply(s *State) (Result, error) {
	u, err := s.openUpload(c.Upload)
	if err != nil {
		return Result{}, err
	}
	if err := s.checkTargets(c.Targets, len(u.allocated)); err != nil {
		return Result{}, err
	}
	if err := cmp.Or(s.mayAllocate(false, u.promised, len(c.Targets)), s.mayGoOn(u)); err != nil {
		return Result{}, err
	}
	changed := *u
	changed.touched = max(s.clock, u.touched+1) // a sign of life counts while the clock stands still
	first := s.allocate(&changed, c.Upload, c.Targets)
	s.uploads.Set(c.Upload, &changed)
	return Result{Upload: c.Upload, First: first, Count: len(c.Targets)}, nil
}

func (c *Commit) apply(s *State) (Result, error) {
	u, err := s.openUpload(c.Upload)
	if err != nil {
		return Result{}, err
	}
	if err := c.check(s, u); err != nil {
		return Result{}, err
	}
	var d destination
	if c.Final {
		if d, err = c.destination(s, u); err != nil {
			return Result{}, err
		}
	}
	changed := *u
	changed.touched = max(s.clock, u.touched+1) // a sign of life counts while the clock stands still
	if c.Position == 0 {
		s.unseal(&changed)
	}
	for i := range c.Chunks {
		s.seal(&changed, &c.Chunks[i])
	}
	if !c.Final {
		s.uploads.Set(c.Upload, &changed)
		return Result{}, nil
	}
	result := s.publish(&d, &changed)
	result.Upload = c.Upload
	s.endUpload(c.Upload, &changed)
	if len(changed.allocated) > len(changed.sealed) || !u.late.IsZero() {
		s.settleAllocated(&changed)
	}
	return result, nil
}

// check makes sure that every chunk can be part of u, before anything changes.
func (c *Commit) check(s *State, u *upload) error {
	if err := u.checkPosition(c.Upload, c.Position, len(c.Chunks)); err != nil {
		return err
	}
	named := make(map[dfs.ChunkID]struct{}, len(c.Chunks))
	for i := range c.Chunks {
		stored := &c.Chunks[i]
		if _, twice := named[stored.ID]; twice {
			return dfs.Errorf(dfs.Invalid, "chunk %s is named twice", stored.ID)
		}
		named[stored.ID] = struct{}{}
		if err := c.checkChunk(s, u, stored); err != nil {
			return err
		}
	}
	return nil
}

func (c *Commit) checkChunk(s *State, u *upload, stored *StoredChunk) error {
	known, ok := s.chunks.Get(stored.ID)
	switch {
	case !ok || known.Upload != c.Upload:
		return dfs.Errorf(dfs.Invalid, "chunk %s is not one of upload %s", stored.ID, c.Upload)
	case known.Refs > 0 && c.Position > 0:
		return dfs.Errorf(dfs.Invalid, "chunk %s is named twice", stored.ID)
	}
	return s.checkStored(stored, u.replication, u.chunkSize)
}

// checkStored makes sure that the chunk is stored as one of a file must be.
func (s *State) checkStored(stored *StoredChunk, replication int, chunkSize int64) error {
	switch needed := dfs.MinReplicas(replication); {
	case stored.Size < 1 || stored.Size > chunkSize:
		return dfs.Errorf(dfs.Invalid, "chunk %s has %d bytes; 1 to %d, the chunk size, are possible", stored.ID, stored.Size, chunkSize)
	case len(stored.Nodes) < needed || len(stored.Nodes) > dfs.MaxReplication:
		return dfs.Errorf(dfs.Invalid, "chunk %s is stored on %d DataNodes; replication %d needs at least %d", stored.ID, len(stored.Nodes), replication, needed)
	case repeats(stored.Nodes):
		return dfs.Errorf(dfs.Invalid, "chunk %s names a DataNode twice", stored.ID)
	}
	for _, num := range stored.Nodes {
		if _, ok := s.present(num); !ok {
			return dfs.Errorf(dfs.Invalid, "chunk %s is said to be on a DataNode that is not known", stored.ID)
		}
	}
	return nil
}

// checkPlace makes sure that the file can appear where the upload began: the
// directory still exists, and what stands there is what stood there.
func (s *State) checkPlace(u *upload) error {
	dir, ok := s.tree.PathOf(u.parent)
	if !ok {
		return dfs.Errorf(dfs.NotFound, "the directory in which the upload of %q began was deleted", u.name)
	}
	if s.bounded() && !tree.Reachable(dir, u.name) {
		return dfs.Errorf(dfs.Conflict, "the directory in which the upload of %q began was moved to where no path would lead to the file; move it back, then upload again", u.name)
	}
	current := s.tree.Child(u.parent, u.name)
	switch {
	case current == nil && s.tree.Reserved && u.name == dfs.SnapshotDir:
		return dfs.Errorf(dfs.Invalid, "since the cluster was upgraded, nothing new can be called %s; choose another name", u.name)
	case current == nil && u.base == 0, current != nil && current.Version() == u.base:
		return nil
	case current != nil && !u.overwrite:
		return dfs.Errorf(dfs.Exists, "%s/%s was created by someone else meanwhile", dir, u.name)
	}
	return dfs.Errorf(dfs.Conflict, "%s/%s was changed by someone else during the upload; look at it, then upload again", dir, u.name)
}

// seal makes a stored chunk the next of the file.
func (s *State) seal(u *upload, stored *StoredChunk) {
	sealed, _ := s.chunks.Get(stored.ID) // check has seen it
	if sealed.Upload != 0 && sealed.ReplicaCount() == 0 {
		u.promised--
		s.promised--
	}
	sealed.Size, sealed.Checksum, sealed.Refs = int32(stored.Size), stored.Checksum, 1
	for _, num := range stored.Nodes {
		if sealed.AddReplica(num) {
			s.unconfirmed.Set(replica{num, stored.ID, s.clock})
		}
	}
	s.chunks.Set(stored.ID, sealed)
	u.sealed = append(u.sealed, stored.ID)
	u.size += stored.Size
	s.sealed++
}

// giveUp ends an upload without a file.
func (s *State) giveUp(id dfs.UploadID, u *upload) {
	ended := *u
	s.unseal(&ended)
	s.endUpload(id, u)
	s.settleAllocated(&ended)
}

// settleAllocated settles the chunks of an upload that is over.
func (s *State) settleAllocated(u *upload) {
	for _, a := range u.allocated {
		if known, ok := s.chunks.Get(a.id); ok {
			s.settle(a.id, &known)
		}
	}
}

func (c *AbortUpload) apply(s *State) (Result, error) {
	u, err := s.openUpload(c.Upload)
	if err != nil {
		return Result{}, err
	}
	s.giveUp(c.Upload, u)
	return Result{}, nil
}

func (c *ExpireUploads) apply(s *State) (Result, error) {
	for _, expired := range c.Uploads {
		if u, ok := s.uploads.Get(expired.Upload); ok && u.touched <= expired.Touched {
			s.giveUp(expired.Upload, u)
		}
		if p, ok := s.pools.Get(expired.Upload); ok && p.touched <= expired.Touched {
			s.giveUpPool(expired.Upload, p)
		}
	}
	return Result{}, nil
}

// checkPosition makes sure that count chunks can follow at a position. Position 0 begins anew.
func (u *upload) checkPosition(id dfs.UploadID, position, count int) error {
	if position != 0 && position != len(u.sealed) {
		return dfs.Errorf(dfs.Conflict, "upload %s is being committed by two callers at once; ask for the file to see the outcome", id)
	}
	if position+count > dfs.MaxChunksPerFile {
		return dfs.Errorf(dfs.TooLarge, "a file has at most %d chunks; choose a larger chunk size", dfs.MaxChunksPerFile)
	}
	return nil
}

// unseal forgets what an earlier, unfinished commit had named.
func (s *State) unseal(u *upload) {
	s.release(u.sealed)
	s.sealed -= len(u.sealed)
	u.sealed, u.size = nil, 0
}
