package offsite

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

const (
	// A stored chunk counts once its DataNode has reported it. The leader is asked every reportPoll.
	// After reportWait the chunk's files are named as damaged, though they may be whole soon.
	reportPoll = 500 * time.Millisecond
	reportWait = time.Minute
)

// CannotMend is the error of a Cluster whose key or leader allows no repair of lost chunks.
type CannotMend struct{ Err error }

func (c CannotMend) Error() string { return c.Err.Error() }
func (c CannotMend) Unwrap() error { return c.Err }

// Losses are a page of the lost chunks of a cluster.
type Losses struct {
	Top string // the path of the destination, without symbolic links
	protocol.LostReply
}

// StillDamaged is a file that has lost a chunk, and was not repaired.
type StillDamaged struct {
	Path   string `json:"path"` // as 'dfs fsck' names it
	Reason string `json:"reason"`
}

// mender stores lost chunks again under their IDs, which makes all files whole that share them. If
// the archive has only the used part of a chunk, it rewrites that part of the current files instead.
//
// A "use" is an extent of a file in a lost chunk (finder.go). A "page" here is mostly one response of the leader's
// list of lost chunks, not a page of the archive.
//
// It works on one page of the leader's list at a time. Of earlier pages it keeps only the result: the
// names for the report, and the IDs of the chunks that the leader will list again. It is safe for
// concurrent use.
type mender struct {
	*restore
	archive *archive.Archive
	points  []archive.Object // the oldest first
	pages   archive.Listing  // of the archive
	packs   archive.Listing
	dir     string // that the points are of

	working    iolock.Mutex          // guards what follows
	top        string                // see Losses.Top
	read       rangeReader           // with the caches of one page
	tried      map[dfs.ChunkID]error // why a chunk stays lost; nil if a dry run would have stored it
	shardsBack map[dfs.ChunkID]int   // in a dry run, how many shards of each stripe it would have stored
	rewritten  map[rewrite]bool      // the rewrites that were tried, and whether they succeeded
	rejections map[string]error      // of rewrites, by path: a file in use has another version each time
	states     map[uint64]error      // by version: why a file is damaged, or nil if a dry run would repair it
	damaged    map[string]error      // by path, as last listed; in a dry run, as they would be
	snapshots  map[string]bool       // those that are damaged, likewise
	mended     []string              // paths; in order after a round
}

// rewrite says that a version of a file was given the bytes that it had in a lost chunk.
type rewrite struct {
	version uint64
	chunk   dfs.ChunkID
}

func newMender(r *restore, a *archive.Archive, points []archive.Object, pages, packs archive.Listing, dir string) *mender {
	return &mender{
		restore: r, archive: a, points: points, pages: pages, packs: packs, dir: dir,
		tried: make(map[dfs.ChunkID]error), shardsBack: make(map[dfs.ChunkID]int),
		rewritten: make(map[rewrite]bool), rejections: make(map[string]error),
	}
}

// round repairs the chunks that are lost now and have not been tried, and notes what stays damaged.
// Errors: CannotMend, and those of the cluster and the target that concern more than one file.
func (m *mender) round(ctx context.Context) error {
	m.working.Lock()
	defer m.working.Unlock()
	tried, err := m.pass(ctx)
	if err == nil && tried && len(m.damaged)+len(m.rewritten) > 0 {
		// List the chunks again. Parity may have brought back chunks that the archive lacks. And after a file was
		// rewritten, its lost chunks may still be used by snapshots and versions.
		_, err = m.pass(ctx)
	}
	slices.Sort(m.mended)
	m.mended = slices.DeleteFunc(slices.Compact(m.mended), func(path string) bool { return m.damaged[path] != nil })
	return err
}

// pass goes through the leader's list once, and repairs the chunks that it has not tried before. It tells whether
// there were any.
func (m *mender) pass(ctx context.Context) (tried bool, _ error) {
	m.states = make(map[uint64]error)
	m.damaged = make(map[string]error)
	m.snapshots = make(map[string]bool)
	for cursor := ""; ; {
		chunks, page, err := m.list(ctx, cursor)
		if err != nil {
			return false, err
		}
		var fresh []*lostChunk
		for _, c := range chunks {
			if why, known := m.tried[c.ID]; known {
				c.why = why
			} else {
				fresh = append(fresh, c)
			}
		}
		if len(fresh) > 0 {
			tried = true
			if err := m.repair(ctx, cursor, fresh); err != nil {
				return false, err
			}
		}
		for _, c := range chunks {
			m.record(c, page.Snapshots)
		}
		if cursor = page.Cursor; cursor == "" {
			return tried, nil
		}
	}
}

// list returns a page of lost chunks, and those of them that concern the destination.
func (m *mender) list(ctx context.Context, cursor string) (chunks []*lostChunk, _ Losses, _ error) {
	losses, err := m.cluster.Losses(ctx, cursor)
	if err != nil || len(losses.Chunks) == 0 {
		return nil, Losses{}, err
	}
	m.top = losses.Top
	everywhere := m.Path == "" && m.top == m.dir // a file may have been moved out of the archived directory
	for _, listed := range losses.Chunks {
		c := newLostChunk(listed)
		if everywhere || slices.ContainsFunc(c.Uses, func(u protocol.LostUse) bool { return m.within(u.Path) }) {
			chunks = append(chunks, c)
		}
	}
	return chunks, losses, nil
}

// within tells whether a file, as the leader names it, is or was at the destination.
func (m *mender) within(name string) bool {
	return m.top == "/" || strings.HasPrefix(placeIn(name)+"/", m.top+"/")
}

// repair tries to bring back the untried chunks of the page at a cursor: it stores them again from the archive,
// waits until the leader knows of them, and rewrites the files whose chunks are still lost.
func (m *mender) repair(ctx context.Context, cursor string, chunks []*lostChunk) error {
	reader := m.archive.NewReader(ctx, m.packs)
	m.read = func(part archive.Range) ([]byte, error) { return m.readRange(reader, part) }
	if err := m.search(ctx, chunks); err != nil {
		return err
	}
	if !m.DryRun {
		if err := m.awaitReports(ctx, cursor, chunks); err != nil {
			return err
		}
	}
	for _, c := range chunks {
		if c.why != nil || m.DryRun {
			m.tried[c.ID] = c.why
		}
		if c.why == nil && m.DryRun && c.Stripe != 0 {
			m.shardsBack[c.Stripe]++
		}
	}
	if err := m.rewriteFiles(ctx, chunks); err != nil {
		return err
	}
	for _, c := range chunks {
		for _, u := range c.uses() {
			if m.whyDamaged(u) == nil || c.Stripe != 0 { // shards on a later page may bring it back
				m.mended = append(m.mended, u.Path)
			}
		}
	}
	return nil
}

// staysLost tells whether a chunk is not back, and would not be after a real run.
func (m *mender) staysLost(c *lostChunk) bool {
	// Stripe is 0 for a chunk in none. Lacks is how many shards must return before parity can rebuild the rest.
	decodable := m.DryRun && c.Stripe != 0 && m.shardsBack[c.Stripe] >= c.Lacks
	return c.why != nil && !decodable
}

// whyDamaged returns nil for a use that is repaired, or that a real run would have repaired.
func (m *mender) whyDamaged(u use) error {
	c := u.chunk
	if !m.staysLost(c) {
		return nil
	}
	if u.current() && m.rewritten[rewrite{u.Version, c.ID}] {
		return nil
	}
	return cmp.Or(m.rejections[u.Path], c.why)
}

// record notes, for the report, the files and snapshots that a chunk leaves damaged.
func (m *mender) record(c *lostChunk, snapshots map[uint64]string) {
	for _, u := range c.uses() {
		if why := m.whyDamaged(u); why != nil {
			m.damaged[u.Path] = why
			m.states[u.Version] = why
		} else if _, known := m.states[u.Version]; !known && m.DryRun && !m.MendOnly {
			m.states[u.Version] = nil
		}
		if m.staysLost(c) && m.rewritten[rewrite{u.Version, c.ID}] {
			for _, label := range u.KeptAs { // the rewrite leaves the damaged content in a snapshot or a version
				m.damaged[label+u.Path] = c.why
			}
		}
	}
	if m.staysLost(c) {
		for _, id := range c.Snapshots {
			m.snapshots[snapshots[id]] = true
		}
	}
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

// store rebuilds a chunk from its parts and sends it to the cluster. If they do not add up, the chunk stays lost.
func (m *mender) store(ctx context.Context, c *lostChunk) error {
	stored, err := c.rebuild(m.read)
	if stored == nil {
		return err
	}
	if !m.DryRun {
		err = m.cluster.MendChunk(ctx, c.ID, stored)
	}
	if err != nil && dfs.CodeOf(err) != dfs.NotFound { // NotFound: its files were deleted meanwhile
		return err
	}
	c.why = nil
	c.parts = nil
	return nil
}

// awaitReports returns when the leader knows of the chunks that were stored. Parity may then have
// brought back others of the page.
func (m *mender) awaitReports(ctx context.Context, cursor string, chunks []*lostChunk) error {
	if !slices.ContainsFunc(chunks, func(c *lostChunk) bool { return c.why == nil }) {
		return nil
	}
	for began := time.Now(); ; {
		losses, err := m.cluster.Losses(ctx, cursor)
		if err != nil {
			return err
		}
		listed := make(map[dfs.ChunkID]bool)
		for _, c := range losses.Chunks {
			listed[c.ID] = true
		}
		unreported := func(c *lostChunk) bool { return c.why == nil && listed[c.ID] }
		if time.Since(began) < reportWait && slices.ContainsFunc(chunks, unreported) {
			if err := dfs.Sleep(ctx, reportPoll); err != nil {
				return err
			}
			continue
		}
		for _, c := range chunks {
			// The page covers the chunk's ID. If it does not list the chunk, parity has brought that back.
			described := losses.Cursor == "" || c.ID <= losses.Chunks[len(losses.Chunks)-1].ID
			if unreported(c) {
				c.why = errUnreported
			} else if c.Stripe != 0 && described && !listed[c.ID] {
				c.why = nil
			}
		}
		return nil
	}
}

// rewriteFiles repairs the current files that are still damaged, if the archive is certain to have all
// that they lack in these chunks.
func (m *mender) rewriteFiles(ctx context.Context, chunks []*lostChunk) error {
	files := make(map[uint64][]use)
	for _, c := range chunks {
		for _, u := range c.uses() {
			if u.current() && m.whyDamaged(u) != nil {
				files[u.Version] = append(files[u.Version], u)
			}
		}
	}
	for _, version := range slices.Sorted(maps.Keys(files)) {
		uses := files[version]
		if slices.ContainsFunc(uses, func(u use) bool { return !u.archived() }) {
			continue
		}
		name := uses[0].Path // one name of a hard link is enough
		err := m.rewrite(ctx, slices.DeleteFunc(slices.Clone(uses), func(u use) bool { return u.Path != name }))
		switch code := dfs.CodeOf(err); {
		case err == nil: // rewritten
		case code == dfs.Conflict || code == dfs.NotFound: // changed or deleted meanwhile
			err = errInUse
		case !concernsOneEntry(err): // the other files would fail too
			return err
		case code != dfs.Corrupt:
			err = fmt.Errorf("its lost bytes cannot be written: %w", err)
		}
		for _, u := range uses {
			m.rewritten[rewrite{version, u.chunk.ID}] = err == nil
			if err != nil {
				m.rejections[u.Path] = err
			}
		}
	}
	return nil
}

// rewrite writes the archived bytes over all lost extents of one file. A dry run only reads them.
func (m *mender) rewrite(ctx context.Context, uses []use) error {
	slices.SortFunc(uses, func(a, b use) int { return cmp.Compare(a.Extent.Offset, b.Extent.Offset) })
	content := archive.Ahead(1, uses, func(u use) (Range, error) {
		data, err := u.chunk.gather(m.read, u.Extent.Skip, u.Extent.Skip+u.Extent.Length, false)
		if data == nil && err == nil {
			err = dfs.Errorf(dfs.Corrupt, "%w", u.chunk.why)
		}
		return Range{u.Extent.Offset, data}, err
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

// state tells whether the leader has listed a file version as damaged, and why it stays so. In a dry run, why is
// nil for a version that a real run would have repaired.
func (m *mender) state(version uint64) (listed bool, why error) {
	m.working.Lock()
	defer m.working.Unlock()
	why, listed = m.states[version]
	return listed, why
}

// report ends the repair. After a restore it looks once more, because that may have replaced damaged files.
func (m *mender) report(ctx context.Context) error {
	if len(m.damaged) > 0 && !m.MendOnly {
		if err := m.round(ctx); err != nil {
			return err
		}
	}
	m.Mended = m.mended
	for _, path := range slices.Sorted(maps.Keys(m.damaged)) {
		if m.within(path) {
			m.Damaged = append(m.Damaged, StillDamaged{path, m.damaged[path].Error()})
		}
	}
	if len(m.Damaged) == 0 {
		return nil
	}
	// Keep the snapshots that lie within the destination, or that were taken of a directory above it.
	m.DamagedSnapshots = slices.DeleteFunc(slices.Sorted(maps.Keys(m.snapshots)), func(name string) bool {
		dir := path.Dir(path.Dir(placeIn(name)))
		return !m.within(name) && dir != "/" && !strings.HasPrefix(m.top, dir+"/")
	})
	return nil
}
