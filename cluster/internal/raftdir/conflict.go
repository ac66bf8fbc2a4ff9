package raftdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// ConflictFile marks a log with committed entries that the group has lost. It lies beside the log, and goes with it.
const ConflictFile = "conflict"

const ownEntriesLine = "own entries end at %d\n"

// WriteConflict writes the ConflictFile. The entries after the index own are of a leader that was rolled back.
func WriteConflict(dir string, own uint64, reason string) error {
	return durable.Replace(filepath.Join(dir, ConflictFile), fmt.Appendf(nil, ownEntriesLine+"%s\n", own, reason))
}

// dropForeign ends the log where the ConflictFile says. A rolled-back leader that uses a term a second time
// can append to the log before it is found out, and its commands were meant for another state.
func (l *remainingLog) dropForeign(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, ConflictFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var own uint64
	if fields, _ := fmt.Sscanf(string(text), ownEntriesLine, &own); fields == 0 { // 0.11.0 wrote only the reason
		return nil
	}
	metas := slices.DeleteFunc(slices.Clone(l.metas), func(meta *raft.SnapshotMeta) bool { return meta.Index > own })
	first := uint64(1)
	if len(metas) > 0 {
		first = metas[0].Index + 1
	}
	// If the log no longer reaches back, a later snapshot is all that holds the member's own entries.
	if _, err := l.entry(first); err == nil || first > own {
		l.metas = metas
	}
	l.end = own
	return nil
}
