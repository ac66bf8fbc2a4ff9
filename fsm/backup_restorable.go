package fsm

import (
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// YoungGarbageSince returns the log index from which on garbage may be younger than storage.GarbageHold.
func (s *State) YoungGarbageSince() uint64 {
	if s.level < dfs.HoldLevel {
		return 1 // the ages are not known yet, so all garbage may be young
	}
	return s.YoungGarbage(s.Clock())
}

// NoteBackups records the log indexes of the newest namespace backup that a NameNode has begun, and of
// the newest that one has completed. See storage.Backups.
type NoteBackups struct{ Begun, Complete uint64 }

func (c *NoteBackups) code(x *codec.Coder) {
	x.Uint(&c.Begun)
	x.Uint(&c.Complete)
}

func (c *NoteBackups) apply(tx *transaction) (Result, error) {
	if newest := max(c.Begun, c.Complete); newest > tx.applied {
		return Result{}, dfs.Errorf(dfs.Invalid, "there can be no backup of log entry %d yet", newest)
	}
	tx.store.RecordBackups(tx.now(), c.Begun, c.Complete)
	return Result{}, nil
}

// AdoptStripe records an erasure-coded stripe that DataNodes hold, but that the state does not know, because it was
// made after the backup from which the cluster was restored. A DataNode has computed the checksums of the parity from
// the data. The shards name no DataNodes.
type AdoptStripe struct{ Data, Parity []StoredChunk }

func (c *AdoptStripe) code(x *codec.Coder) {
	codec.ListUpTo(x, &c.Data, dfs.MaxDataShards, (*StoredChunk).Code)
	codec.ListUpTo(x, &c.Parity, dfs.MaxParityShards, (*StoredChunk).Code)
}

func (c *AdoptStripe) apply(tx *transaction) (Result, error) {
	return Result{}, tx.store.AdoptStripe(tx.now(), c.Data, c.Parity)
}
