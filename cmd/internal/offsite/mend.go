package offsite

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// A stored chunk counts once its DataNode has reported it. The leader is asked every reportPoll.
	// After reportWait the chunk's files are named as damaged, though they may be whole soon.
	reportPoll = 500 * time.Millisecond
	reportWait = time.Minute
)

// CannotMend is the error of a Cluster whose key or leader allows no mending.
type CannotMend struct{ Err error }

func (c CannotMend) Error() string { return c.Err.Error() }
func (c CannotMend) Unwrap() error { return c.Err }

// Losses are the lost chunks of a cluster.
type Losses struct {
	Top    string // the path of the destination, without symbolic links
	Chunks []protocol.LostChunk
}

// StillDamaged is a file that has lost a chunk, and was not mended.
type StillDamaged struct {
	Path   string `json:"path"` // as 'dfs fsck' names it
	Reason string `json:"reason"`
}

// mender stores lost chunks again under their IDs, which makes all files whole that share them. If
// the archive has only the used part of a chunk, it rewrites that part of the current files instead.
// It is safe for concurrent use.
type mender struct {
	*restore
	archive *archive.Archive
	points  []archive.Object // the oldest first
	pages   archive.Listing
	dir     string // that the points are of

	working  iolock.Mutex // guards what follows
	top      string
	tried    map[dfs.ChunkID]*lostChunk
	rewrites map[uint64]error // the outcomes, by version
	lost     []use            // as last listed; in a dry run, as they would be
	states   map[uint64]error // by version: why a file is damaged, or nil if a dry run would mend it
	mended   map[string]bool  // by path
}

func newMender(r *restore, a *archive.Archive, points []archive.Object, pages archive.Listing, dir string) *mender {
	return &mender{
		restore: r, archive: a, points: points, pages: pages, dir: dir,
		tried: make(map[dfs.ChunkID]*lostChunk), rewrites: make(map[uint64]error), mended: make(map[string]bool),
	}
}

// round mends the chunks that are lost now and have not been tried. Errors: CannotMend, and those of
// the cluster and the target that concern more than one file.
func (m *mender) round(ctx context.Context) error {
	m.working.Lock()
	defer m.working.Unlock()
	fresh, err := m.list(ctx)
	if err != nil || len(fresh) == 0 {
		return err
	}
	for _, c := range fresh {
		m.tried[c.ID] = c
	}
	if err := m.search(ctx, fresh); err != nil {
		return err
	}
	if err := m.awaitReports(ctx, fresh); err != nil {
		return err
	}
	if err := m.rewriteFiles(ctx); err != nil {
		return err
	}
	m.noteMended(fresh)
	return nil
}

// list asks the leader what is lost, and returns the chunks that have not been tried.
func (m *mender) list(ctx context.Context) (fresh []*lostChunk, _ error) {
	losses, err := m.cluster.Losses(ctx)
	if err != nil {
		return nil, err
	}
	m.top = losses.Top
	m.lost = nil
	m.states = make(map[uint64]error)
	everywhere := m.Path == "" && m.top == m.dir // a file may have been moved out of the archived directory
	back := m.storedByStripe()
	for _, listed := range losses.Chunks {
		c := newLostChunk(listed)
		uses := c.uses()
		if !everywhere && !slices.ContainsFunc(uses, m.within) {
			continue
		}
		if m.tried[c.ID] == nil {
			fresh = append(fresh, c)
		} else {
			c = m.tried[c.ID]
		}
		for _, u := range uses {
			u.chunk = c
			m.note(u, back)
		}
	}
	return fresh, nil
}

// within tells whether a file is or was at the destination.
func (m *mender) within(u use) bool {
	return m.top == "/" || strings.HasPrefix(u.place()+"/", m.top+"/")
}

func (m *mender) storedByStripe() map[dfs.ChunkID]int {
	counts := make(map[dfs.ChunkID]int)
	for _, c := range m.tried {
		if c.Stripe != 0 && c.why == nil {
			counts[c.Stripe]++
		}
	}
	return counts
}

// note takes a use that the leader has listed. A dry run leaves out what a real one would have mended.
func (m *mender) note(u use, back map[dfs.ChunkID]int) {
	c := u.chunk
	refusal, tried := m.rewrites[u.Version]
	decodable := c.Stripe != 0 && back[c.Stripe] >= c.Lacks
	if m.DryRun && (c.why == nil || decodable || tried && refusal == nil && u.current()) {
		if _, known := m.states[u.Version]; !known {
			m.states[u.Version] = nil
		}
		return
	}
	m.lost = append(m.lost, u)
	m.states[u.Version] = m.whyDamaged(u)
}

func (m *mender) whyDamaged(u use) error {
	if refusal := m.rewrites[u.Version]; refusal != nil && u.current() {
		return refusal
	}
	return cmp.Or(u.chunk.why, errUnreported)
}

// search reads the points from the newest on, until all chunks are stored. Older points have what
// only snapshots and the trash still use.
func (m *mender) search(ctx context.Context, chunks []*lostChunk) error {
	find := newFinder(chunks)
	seen := make(map[archive.PageRef]bool)
	for _, o := range slices.Backward(m.points) {
		point, err := m.archive.ReadPoint(ctx, o)
		if useless(err) {
			continue
		} else if err != nil {
			return err
		}
		sameCluster := point.Cluster == m.cluster.ID()
		for page, err := range m.archive.ReadPages(ctx, m.pages, unseen(point.Pages, seen)) {
			if err != nil {
				return err
			}
			for i := range page.Entries {
				if e := &page.Entries[i]; len(e.Content) > 0 {
					find.look(e, m.pathOf(e), sameCluster)
				}
			}
		}
		if err := m.storeAll(ctx, chunks); err != nil {
			return err
		}
		if !slices.ContainsFunc(chunks, func(c *lostChunk) bool { return c.why != nil }) {
			break
		}
	}
	return nil
}

// pathOf returns where a restore puts an entry, or "" if it is not wanted.
func (m *mender) pathOf(e *archive.Entry) string {
	placed := archive.Entry{Path: e.Path}
	if e.Noncurrent() {
		bucket, key := e.BucketAndKey()
		placed.Path = bucket + key
	}
	if !m.relative(&placed) {
		return ""
	}
	return path.Join(m.top, placed.Path)
}

// storeAll stores the chunks that the parts found so far make whole.
func (m *mender) storeAll(ctx context.Context, chunks []*lostChunk) error {
	workers, ctx := NewWorkers(ctx)
	var err error
	for _, c := range chunks {
		if err == nil && c.changed && c.why != nil {
			c.changed = false
			err = workers.Go(max(c.length(), dfs.DefaultChunkSize), func() error { return m.store(ctx, c) })
		}
	}
	return workers.Wait(err)
}

func (m *mender) store(ctx context.Context, c *lostChunk) error {
	stored, err := c.rebuild(m.readRange)
	if stored == nil {
		return err
	}
	if !m.DryRun {
		err = m.cluster.MendChunk(ctx, c.ID, stored)
	}
	if err != nil && dfs.CodeOf(err) != dfs.NotFound { // else its files were deleted meanwhile
		return err
	}
	c.why = nil
	c.parts = nil
	return nil
}

// awaitReports returns when the leader knows of the chunks that were stored. Parity may then bring
// back others.
func (m *mender) awaitReports(ctx context.Context, chunks []*lostChunk) error {
	stored := make(map[*lostChunk]bool)
	for _, c := range chunks {
		stored[c] = c.why == nil
	}
	for began := time.Now(); ; {
		if _, err := m.list(ctx); err != nil {
			return err
		}
		if time.Since(began) > reportWait || !slices.ContainsFunc(m.lost, func(u use) bool { return stored[u.chunk] }) {
			return nil
		}
		if err := dfs.Sleep(ctx, reportPoll); err != nil {
			return err
		}
	}
}

// rewriteFiles mends the current files that are still damaged, if the archive has all that they lack.
func (m *mender) rewriteFiles(ctx context.Context) error {
	files := make(map[uint64][]use)
	for _, u := range m.lost {
		_, tried := m.rewrites[u.Version]
		known := files[u.Version]
		if !tried && u.current() && (len(known) == 0 || known[0].Path == u.Path) { // one name of a hard link is enough
			files[u.Version] = append(known, u)
		}
	}
	rewrote := false
	for _, version := range slices.Sorted(maps.Keys(files)) {
		uses := files[version]
		if slices.ContainsFunc(uses, func(u use) bool { return !u.archived() }) {
			continue
		}
		err := m.rewrite(ctx, uses)
		if err != nil && !concernsOneEntry(err) && dfs.CodeOf(err) != dfs.NotFound {
			return err
		}
		m.rewrites[version] = err
		rewrote = true
	}
	if !rewrote {
		return nil
	}
	_, err := m.list(ctx)
	return err
}

// rewrite takes all lost extents of one file.
func (m *mender) rewrite(ctx context.Context, uses []use) error {
	slices.SortFunc(uses, func(a, b use) int { return cmp.Compare(a.Extent.Offset, b.Extent.Offset) })
	content := archive.Ahead(1, uses, func(u use) (Piece, error) {
		data, err := u.chunk.gather(m.readRange, u.Extent.Skip, u.Extent.Skip+u.Extent.Length, false)
		if data == nil && err == nil {
			err = dfs.Errorf(dfs.Corrupt, "%w", u.chunk.why)
		}
		return Piece{u.Extent.Offset, data}, err
	})
	if !m.DryRun {
		return m.cluster.Rewrite(ctx, uses[0].Path, uses[0].Version, content)
	}
	for _, err := range content {
		if err != nil {
			return err
		}
	}
	return nil
}

// noteMended takes the chunks of a round. A file that has only been deleted meanwhile is not mended.
func (m *mender) noteMended(chunks []*lostChunk) {
	back := m.storedByStripe()
	for _, c := range chunks {
		for _, u := range c.uses() {
			refusal, tried := m.rewrites[u.Version]
			if c.why == nil || back[c.Stripe] > 0 || tried && refusal == nil {
				m.mended[u.Path] = true
			}
		}
	}
}

// state tells whether the leader has listed a version as damaged, and why it stays so. A dry run
// has no reason for one that a real run would have mended.
func (m *mender) state(version uint64) (listed bool, why error) {
	m.working.Lock()
	defer m.working.Unlock()
	why, listed = m.states[version]
	return listed, why
}

// report ends the mending. It looks once more if anything was lost, because the restore may have
// replaced damaged files since.
func (m *mender) report(ctx context.Context) error {
	if len(m.tried) == 0 {
		return nil
	}
	if err := m.round(ctx); err != nil {
		return err
	}
	damaged := make(map[string]error)
	for _, u := range m.lost {
		delete(m.mended, u.Path)
		if m.within(u) {
			damaged[u.Path] = m.whyDamaged(u)
		}
	}
	m.Mended = slices.AppendSeq(m.Mended, maps.Keys(m.mended))
	slices.Sort(m.Mended)
	for _, path := range slices.Sorted(maps.Keys(damaged)) {
		m.Damaged = append(m.Damaged, StillDamaged{path, damaged[path].Error()})
	}
	return nil
}
