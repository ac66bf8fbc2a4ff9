package fsm

import (
	"cmp"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/fsm/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (c *BeginUpload) apply(s *State) (Result, error) {
	if err := checkFile(c.Path, c.Replication, c.ChunkSize); err != nil {
		return Result{}, err
	}
	if err := s.store.CheckTargets(c.Targets, 0); err != nil {
		return Result{}, err
	}
	d, err := s.destination(c.Path, c.Overwrite, c.Terms)
	if err != nil {
		return Result{}, err
	}
	// A stream asks for its first chunks before it knows whether it needs them.
	least := int64(max(0, len(c.Targets)-upload.FewestPromised)) * c.ChunkSize
	if err := cmp.Or(s.draft(&d, payload{least, 0, c.Replication, c.ChunkSize}), s.mayAllocate(true, 0, len(c.Targets))); err != nil {
		return Result{}, err
	}
	u := &upload.Upload{
		Name: strings.Clone(c.Path.Name()), Overwrite: c.Overwrite, Replication: c.Replication, ChunkSize: c.ChunkSize, Touched: s.clock, Key: s.acting.Key(),
	}
	if c.Terms != nil {
		u.Late = c.Path
	} else {
		u.Parent, u.Base = s.makeParents(d.Place, c.Path.Parent(), false), d.Old.Version()
	}
	id, first := s.store.Begin(u, c.Targets)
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

func (c *AddChunks) apply(s *State) (Result, error) {
	u, err := s.store.Open.Get(c.Upload)
	if err != nil {
		return Result{}, err
	}
	if err := s.store.CheckTargets(c.Targets, len(u.Allocated)); err != nil {
		return Result{}, err
	}
	if err := cmp.Or(s.mayAllocate(false, u.Promised, len(c.Targets)), s.mayGoOn(u)); err != nil {
		return Result{}, err
	}
	first := s.store.Extend(s.now(), c.Upload, u, c.Targets)
	return Result{Upload: c.Upload, First: first, Count: len(c.Targets)}, nil
}

func (c *Commit) apply(s *State) (Result, error) {
	u, err := s.store.Open.Get(c.Upload)
	if err != nil {
		return Result{}, err
	}
	if err := s.store.CheckCommit(c.Upload, u, c.Position, c.Chunks); err != nil {
		return Result{}, err
	}
	var d destination
	if c.Final {
		if d, err = c.destination(s, u); err != nil {
			return Result{}, err
		}
	}
	changed := s.store.Commit(s.now(), c.Upload, u, c.Position, c.Chunks, c.Final)
	if !c.Final {
		return Result{}, nil
	}
	result := s.publish(&d, changed.Sealed)
	result.Upload = c.Upload
	s.store.Finish(s.now(), c.Upload, changed)
	return result, nil
}

// checkPlace makes sure that the file can appear where the upload began: the
// directory still exists, and what stands there is what stood there.
func (s *State) checkPlace(u *upload.Upload) error {
	dir, ok := s.tree.PathOf(u.Parent)
	if !ok {
		return dfs.Errorf(dfs.NotFound, "the directory in which the upload of %q began was deleted", u.Name)
	}
	if s.bounded() && !tree.Reachable(dir, u.Name) {
		return dfs.Errorf(dfs.Conflict, "the directory in which the upload of %q began was moved to where no path would lead to the file; move it back, then upload again", u.Name)
	}
	current := s.tree.Child(u.Parent, u.Name)
	switch {
	case current == nil && s.tree.Reserved && u.Name == dfs.SnapshotDir:
		return dfs.Errorf(dfs.Invalid, "since the cluster was upgraded, nothing new can be called %s; choose another name", u.Name)
	case current == nil && u.Base == 0, current != nil && current.Version() == u.Base:
		return nil
	case current != nil && !u.Overwrite:
		return dfs.Errorf(dfs.Exists, "%s/%s was created by someone else meanwhile", dir, u.Name)
	}
	return dfs.Errorf(dfs.Conflict, "%s/%s was changed by someone else during the upload; look at it, then upload again", dir, u.Name)
}

func (c *AbortUpload) apply(s *State) (Result, error) {
	u, err := s.store.Open.Get(c.Upload)
	if err != nil {
		return Result{}, err
	}
	s.store.GiveUp(s.now(), c.Upload, u)
	return Result{}, nil
}

func (c *ExpireUploads) apply(s *State) (Result, error) {
	for _, expired := range c.Uploads {
		s.store.Expire(s.now(), expired.Upload, expired.Touched)
	}
	return Result{}, nil
}
