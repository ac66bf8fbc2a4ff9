package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// CheckTargets validates the DataNodes chosen for new chunks, one list for each chunk. already is the number of
// chunks that were allocated to the upload before.
func (l *ChunkMap) CheckTargets(targets [][]chunk.NodeNum, already int) error {
	if len(targets) > dfs.MaxChunksPerAllocation {
		return dfs.Errorf(dfs.TooLarge, "%d chunks were asked for at once; at most %d are allowed", len(targets), dfs.MaxChunksPerAllocation)
	}
	// A client replaces a chunk whose write has failed by a new one, so an upload may need more chunks than its file.
	if already+len(targets) > 2*dfs.MaxChunksPerFile {
		return dfs.Errorf(dfs.TooLarge, "the upload has used up %d chunks; a file has at most %d, so choose a larger chunk size", already, dfs.MaxChunksPerFile)
	}
	for _, nodes := range targets {
		if len(nodes) == 0 || len(nodes) > dfs.MaxReplication {
			return dfs.Errorf(dfs.Invalid, "a chunk was given %d DataNodes; 1 to %d are possible", len(nodes), dfs.MaxReplication)
		}
		if repeats(nodes) {
			return dfs.Errorf(dfs.Invalid, "a chunk was given the same DataNode twice")
		}
		for _, num := range nodes {
			if _, ok := l.Nodes.Present(num); !ok {
				return dfs.Errorf(dfs.Conflict, "DataNode number %d is not known any more; try again", num)
			}
		}
	}
	return nil
}

// repeats tells whether a node is named twice. The list is a short one.
func repeats(nodes []chunk.NodeNum) bool {
	for i, num := range nodes {
		if slices.Contains(nodes[:i], num) {
			return true
		}
	}
	return false
}

// CheckCommit makes sure that every chunk can be part of u, before anything changes. A long file is committed in
// several steps: position is the index of chunks[0] in the file, and 0 begins anew.
func (l *ChunkMap) CheckCommit(id dfs.UploadID, u *upload.Upload, position int, chunks []Stored) error {
	if err := u.CheckPosition(id, position, len(chunks)); err != nil {
		return err
	}
	named := make(map[dfs.ChunkID]struct{}, len(chunks))
	dedup := newDedupCheck(id, u, position)
	for i := range chunks {
		stored := &chunks[i]
		_, twice := named[stored.ID]
		if dedup.allows(l, stored, twice) { // a deduplicated chunk, which may be named twice
			continue
		}
		if twice {
			return dfs.Errorf(dfs.Invalid, "chunk %s is named twice", stored.ID)
		}
		named[stored.ID] = struct{}{}
		if err := l.checkChunk(id, u, position, stored); err != nil {
			return err
		}
	}
	return nil
}

func (l *ChunkMap) checkChunk(id dfs.UploadID, u *upload.Upload, position int, stored *Stored) error {
	known, ok := l.Chunks.Get(stored.ID)
	switch {
	case !ok || known.Upload != id:
		return dfs.Errorf(dfs.Invalid, "chunk %s is not one of upload %s", stored.ID, id)
	case known.Refs > 0 && position > 0: // an earlier step of this commit has sealed it
		return dfs.Errorf(dfs.Invalid, "chunk %s is named twice", stored.ID)
	}
	return l.CheckStored(stored, u.Replication, u.ChunkSize)
}

// CheckStored validates the size and the DataNodes of a stored chunk, for a file with this replication and
// chunk size.
func (l *ChunkMap) CheckStored(stored *Stored, replication int, chunkSize int64) error {
	needed := dfs.MinReplicas(replication)
	if l.Nodes.Servers {
		// A cluster run by 'dfs server' stores files even while it has one machine. Only the leader knows whether
		// the write began in such a cluster, so the leader checks the number of replicas.
		needed = 1
	}
	// DataNodes have examined a compressed or deduplicated chunk before (content.go), and the commit must agree.
	known, _ := l.Chunks.Get(stored.ID)
	examined := known.Content().Length > 0
	differs := int64(known.Size) != stored.Size || known.Checksum != stored.Checksum
	tooLong := int64(known.Length()) > chunkSize
	switch {
	case examined && (differs || tooLong):
		return dfs.Errorf(dfs.Invalid, "chunk %s is not the one that was examined, or holds more than %d bytes, the chunk size", stored.ID, chunkSize)
	case stored.Size < 1 || stored.Size > chunkSize:
		return dfs.Errorf(dfs.Invalid, "chunk %s has %d bytes; 1 to %d, the chunk size, are possible", stored.ID, stored.Size, chunkSize)
	case len(stored.Nodes) < needed || len(stored.Nodes) > dfs.MaxReplication:
		return dfs.Errorf(dfs.Invalid, "chunk %s is stored on %d DataNodes; replication %d needs at least %d", stored.ID, len(stored.Nodes), replication, needed)
	case repeats(stored.Nodes):
		return dfs.Errorf(dfs.Invalid, "chunk %s names a DataNode twice", stored.ID)
	}
	for _, num := range stored.Nodes {
		if _, ok := l.Nodes.Present(num); !ok {
			return dfs.Errorf(dfs.Invalid, "chunk %s is said to be on a DataNode that is not known", stored.ID)
		}
	}
	return nil
}
