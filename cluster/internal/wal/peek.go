package wal

import (
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Peek returns the entries in the journal at path that base lacks, and changes
// neither. Errors are those of Open.
func Peek(path string, id ID, base raft.LogStore) ([]*raft.Log, error) {
	image, err := read(path)
	if err != nil {
		return nil, err
	}
	h, entries, err := scan(image)
	if err != nil {
		return nil, err
	}
	if h.id != id {
		return nil, dfs.Errorf(dfs.Corrupt, "it belongs to another log")
	}
	return missingEntries(base, h, entries)
}
