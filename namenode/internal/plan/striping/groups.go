package striping

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxCandidates bounds the chunks that one scan takes up to be coded. The next scan takes the others.
const maxCandidates = 1 << 17

// candidate is a chunk that is due to be coded.
type candidate struct {
	id      dfs.ChunkID
	size    int64
	code    dfs.Redundancy
	focused bool // see account.go
	spread  bool // see mustStaySpread
}

// class sorts the chunks that stay spread apart from the others.
func (c candidate) class() int {
	if c.spread {
		return 1
	}
	return 0
}

// group is the data chunks of a planned stripe, the largest first.
type group []candidate

// grouper puts chunks of about one size together, because parity is as long as the largest. It
// prefers those of one file, because they are deleted together.
type grouper struct {
	groups     []group
	file, rest []candidate // not grouped yet: of the current file, and of earlier files
	count      int         // chunks that were added
}

// add adds a chunk of the current file. It returns false if the scan has reached maxCandidates.
func (g *grouper) add(c candidate) bool {
	if g.count == maxCandidates {
		return false
	}
	g.file = append(g.file, c)
	g.count++
	return true
}

// endFile groups the chunks of the current file. The smallest chunk of a group must have 7/8 of the size of the
// largest. The other chunks go to rest.
func (g *grouper) endFile() {
	left := g.take(g.file, func(some group) bool { return 8*some[len(some)-1].size >= 7*some[0].size })
	g.rest = append(g.rest, left...)
	g.file = g.file[:0]
}

// finish groups the chunks in rest across files, and returns all groups. A stripe must take at least a tenth less
// space than the replicas of its chunks. The other chunks stay in rest.
func (g *grouper) finish() []group {
	g.rest = g.take(g.rest, func(some group) bool {
		var data int64
		for _, c := range some {
			data += c.size
		}
		code := some[0].code
		asStripe := data + int64(code.Parity)*some[0].size
		asReplicas := data * int64(code.Replication())
		return 10*asStripe <= 9*asReplicas
	})
	return g.groups
}

// take sorts chunks by code and size, and makes a group of each run of neighbours that good accepts. It returns
// the chunks that are in no group.
func (g *grouper) take(all []candidate, good func(group) bool) (left []candidate) {
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(a.code.Data, b.code.Data), cmp.Compare(a.code.Parity, b.code.Parity),
			cmp.Compare(a.class(), b.class()), cmp.Compare(b.size, a.size), cmp.Compare(a.id, b.id),
		)
	})
	all = slices.Compact(all)
	for len(all) > 0 {
		first, count := all[0], int(all[0].code.Data)
		// The chunks are sorted, so a run is of one code and class if its first and last chunks are.
		fullRun := count <= len(all) && all[count-1].code == first.code && all[count-1].spread == first.spread
		if fullRun && good(all[:count]) {
			g.groups = append(g.groups, slices.Clone(all[:count]))
			all = all[count:]
		} else {
			left = append(left, first)
			all = all[1:]
		}
	}
	return left
}
