package fsm

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// validate makes sure of what the commands rely on: whatever refers to
// something finds it, every path up ends at the root or a hidden one, lists
// that are searched are sorted. A state without that is refused before it
// replaces a good one.
//
// Sums (references, digests) are not validated: if a bug made them wrong, they are
// equally wrong on every NameNode, and to refuse them would keep all of them
// from starting.
func (s snapshotCodec) validate(progress func()) error {
	if err := s.validateHeader(); err != nil {
		return err
	}
	ofStore := make(chan error, 1)
	go func() { ofStore <- s.store.Validate(s.now()) }() // both only read
	ofInodes := s.validateInodes(progress)
	progress()
	defer progress()
	return cmp.Or(ofInodes, <-ofStore)
}

func (s snapshotCodec) validateHeader() error {
	// The inodes up to Discarded are built in; the other counters begin at 1.
	if s.tree.NextID <= tree.Discarded || s.store.NextChunk == 0 || s.store.Open.Next == 0 || s.store.Nodes.Next == 0 {
		return errors.New("a counter is missing")
	}
	// Level 1 has no generations and no lost chunks.
	exceedsFirstLevel := s.generation > 0 || len(s.store.Lost) > 0
	if s.level < MinLevel || (s.level == MinLevel && exceedsFirstLevel) {
		return fmt.Errorf("its level is %d", s.level)
	}
	if last := len(s.store.Lost) - 1; last >= 0 && s.store.Lost[last].End() > s.store.NextChunk {
		return errors.New("it speaks of lost chunks beyond the counter")
	}
	if s.clock < 0 || s.clock > maxClock {
		return fmt.Errorf("its clock says %d", s.clock)
	}
	if _, newest := s.requests.Span(); newest > s.applied {
		return fmt.Errorf("it remembers a request of log entry %d and ends at %d", newest, s.applied)
	}
	return nil
}

func (s snapshotCodec) validateInodes(progress func()) error {
	visited := make(tree.Visited[struct{}])
	return s.tree.Validate(func(n *tree.Inode) (fault error) {
		progress()
		visited.Rest(n, struct{}{}, func(x dfs.Extent) bool { // skips the extents that an earlier file shares
			switch c, ok := s.store.Chunks.Get(x.Chunk); {
			case !ok || c.Refs == 0:
				fault = fmt.Errorf("inode %d refers to chunk %s, which is not there", n.ID, x.Chunk)
			case x.Skip+x.Length > c.Length():
				fault = fmt.Errorf("inode %d refers to more bytes than chunk %s has", n.ID, x.Chunk)
			}
			return fault == nil
		})
		return fault
	})
}

// repin rebuilds the tree's pins, which a snapshot stores only in the leases and the table of open files.
func (s snapshotCodec) repin() error {
	counts := make(map[uint64]int)
	for _, l := range s.leases.Scan {
		for _, p := range l.Pins {
			counts[p.Inode]++
		}
	}
	for p := range s.open.Pins {
		counts[p.Inode]++
	}
	s.tree.Scan(func(n *tree.Inode) bool {
		if !n.Directory {
			for range counts[n.ID] {
				s.tree.Pin(n)
			}
			delete(counts, n.ID)
		}
		return len(counts) > 0
	})
	if len(counts) > 0 {
		return fmt.Errorf("%d files are pinned that are not there", len(counts))
	}
	return nil
}
