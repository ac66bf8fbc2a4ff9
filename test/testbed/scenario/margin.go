package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
)

// This file compares the margin of a healthy status with what the disks hold. Only the names of the
// chunks, and which of them form a stripe, come from the cluster.

// margin is how many servers may be lost, or else how many disks.
type margin struct{ servers, disks int }

var anyMargin = margin{math.MaxInt, math.MaxInt}

func (m margin) atMost(limit margin) margin {
	return margin{min(m.servers, limit.servers), min(m.disks, limit.disks)}
}

// checkMargin follows a fault. The status cannot know of a loss before a DataNode has reported it, so it gets as long as df does.
func checkMargin(r *run) {
	if err := eventually(r.Timeout/3, func() error { return r.falseMargin(anyMargin) }); err != nil {
		r.violate(reports, "operator", "%v", err)
	}
}

// watchMargin checks the margin whenever the disks change, until a condition holds or the timeout ends.
// No fault may be active. The status may lag behind the newest files, but not below what their policies promise.
// It reports whether the condition holds.
func (r *run) watchMargin(until func() bool) bool {
	var checked holdings
	for end := time.Now().Add(r.Timeout); time.Now().Before(end); time.Sleep(pollPause) {
		done := until()
		if held := r.readDisks(); !maps.EqualFunc(held, checked, slices.Equal) {
			checked = held
			if err := r.falseMargin(margin{r.weakest, r.weakest}); err != nil {
				r.abort(reports, "%v", err)
			}
		}
		if done {
			return true
		}
	}
	return false
}

// falseMargin returns an error if the status is HEALTHY, and a failure within its margin and the limit would lose a file.
// Whatever other files make of the margin, a stripe survives one server, or as many disks as it has parity chunks.
// Chunks move while it looks, so it believes only what it has seen twice in a row.
func (r *run) falseMargin(limit margin) error {
	look := func() error {
		status := r.status()
		if status.State != health.Healthy || status.Margin == nil {
			return nil
		}
		said := margin{*status.Margin, *cmp.Or(status.DiskMargin, status.Margin)}.atMost(limit)
		held := r.readDisks()
		for _, chunk := range r.chunksInUse(held) {
			claim := said
			if chunk.stripe != nil {
				claim = margin{max(said.servers, 1), max(said.disks, chunk.stripe.parity)}
			}
			if lost := chunk.fatalLoss(held, claim); lost != nil {
				return fmt.Errorf("the status is HEALTHY with a margin of %d servers or %d disks, but without %v the chunk %s of %s is lost: %s",
					claim.servers, claim.disks, lost, chunk.id, chunk.path, chunk.describe(held))
			}
		}
		return nil
	}
	first := look()
	if first == nil {
		return nil
	}
	if second := look(); second == nil || second.Error() != first.Error() {
		return nil
	}
	return first
}

// usedChunk is a chunk that a file needs.
type usedChunk struct {
	id, path string
	stripe   *stripe // nil for a chunk that is only replicated
}

// stripe gives back each of its data chunks from any so many shards as it has data chunks.
type stripe struct {
	data, parity int
	shards       []string
}

// chunksInUse returns the chunks of all files, also of those in the trash and in snapshots.
func (c *cluster) chunksInUse(held holdings) (used []usedChunk) {
	stripes := make(map[string]*stripe) // by the first parity chunk
	for _, chunk := range c.knownChunks(held) {
		var of *stripe
		if len(chunk.Parity) > 0 {
			of = cmp.Or(stripes[chunk.Parity[0]], &stripe{shards: slices.Clone(chunk.Parity)})
			stripes[chunk.Parity[0]] = of
			_, err := fmt.Sscanf(chunk.Code, "%d+%d", &of.data, &of.parity)
			c.check(err)
			if !slices.Contains(of.shards, chunk.ID) {
				of.shards = append(of.shards, chunk.ID)
			}
		}
		if len(chunk.Files) > 0 {
			used = append(used, usedChunk{chunk.ID, chunk.Files[0].Path, of})
		}
	}
	return used
}

// knownChunks returns the chunks of the files in the tree, and those other chunks on the disks that the namespace knows.
func (c *cluster) knownChunks(held holdings) []admin.Chunk {
	var known map[string]admin.Chunk
	operator := admin.New(c.library)
	err := eventually(c.Timeout/3, func() error {
		known = make(map[string]admin.Chunk)
		err := operator.Locate(c.t.Context(), "/", admin.Current, func(chunk admin.Chunk) error {
			known[chunk.ID] = chunk
			return nil
		})
		for id := range held {
			if _, listed := known[id]; listed || err != nil {
				continue
			}
			if known[id], err = operator.LocateChunk(c.t.Context(), id, admin.Current); errors.Is(err, fs.ErrNotExist) {
				err = nil
			}
		}
		return err
	})
	if err != nil {
		c.abort(convergence, "the operator cannot list the chunks: %v", err)
	}
	return slices.SortedFunc(maps.Values(known), func(a, b admin.Chunk) int { return cmp.Compare(a.ID, b.ID) })
}

func (u usedChunk) shards() []string {
	if u.stripe == nil {
		return []string{u.id}
	}
	return u.stripe.shards
}

func (u usedChunk) describe(held holdings) (text string) {
	for _, id := range u.shards() {
		text += fmt.Sprintf("\n%s is on %v", id, held[id])
	}
	return text
}

// fatalLoss returns servers or disks, within the margin, without which the chunk cannot be read. It returns nil if there are none.
func (u usedChunk) fatalLoss(held holdings, claim margin) []string {
	if lost := u.fatalSubset(held, claim.servers, func(p location) string { return p.server }); lost != nil {
		return lost
	}
	return u.fatalSubset(held, claim.disks, func(p location) string { return p.dir })
}

// fatalSubset tries the loss of each set of at most so many units.
func (u usedChunk) fatalSubset(held holdings, most int, unitOf func(location) string) []string {
	var units []string
	for _, id := range u.shards() {
		for _, p := range held[id] {
			units = append(units, unitOf(p))
		}
	}
	slices.Sort(units)
	var try func(lost, others []string) []string
	try = func(lost, others []string) []string {
		survives := func(id string) bool {
			return slices.ContainsFunc(held[id], func(p location) bool { return !slices.Contains(lost, unitOf(p)) })
		}
		if !survives(u.id) && (u.stripe == nil || len(filter(u.stripe.shards, survives)) < u.stripe.data) {
			return lost
		}
		for i := 0; i < len(others) && len(lost) < most; i++ {
			if fatal := try(append(slices.Clip(lost), others[i]), others[i+1:]); fatal != nil {
				return fatal
			}
		}
		return nil
	}
	return try([]string{}, slices.Compact(units))
}
