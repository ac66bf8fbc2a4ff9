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
	// A chunk that was stored again counts only once its DataNode has reported it to the leader. The mender asks
	// the leader every reportPoll. After reportWait it reports the chunk's files as damaged, though they may be
	// whole soon.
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

// mender repairs the files of a cluster that have lost chunks. It stores a lost chunk again under its ID, which
// makes all files whole that share the chunk. If the archive has only the part of the chunk that a current file
// uses, the mender rewrites that part of the file instead.
//
// The leader lists the lost chunks in pages, and the mender works on one such page at a time. Of earlier pages it
// keeps only the results. A "use" is an extent of a file that lies in a lost chunk. A dry run stores and rewrites
// nothing, but records the results that a real run would have had.
//
// A mender is safe for concurrent use.
type mender struct {
	*restore
	archive      *archive.Archive
	points       []archive.Object // the oldest first
	archivePages archive.Listing
	packs        archive.Listing
	dir          string // the directory of the cluster that was archived

	working iolock.Mutex // guards what follows
	top     string       // see Losses.Top
	read    rangeReader  // made anew, with empty caches, for each page of lost chunks

	// What all rounds so far have done.
	tried      map[dfs.ChunkID]error // why a chunk stays lost; nil if a dry run would have stored it
	shardsBack map[dfs.ChunkID]int   // in a dry run, how many shards of each stripe it would have stored
	rewritten  map[rewriteKey]bool   // the rewrites that were tried, and whether they succeeded
	rejections map[string]error      // why a rewrite failed; by path, since a file in use keeps changing its version
	mended     []string              // the paths of the repaired files; sorted after a round

	// What the last pass over the leader's list has left damaged.
	states    map[uint64]error // by version: why a file is damaged, or nil if a dry run would repair it
	damaged   map[string]error // by path: why a file is damaged
	snapshots map[string]bool  // the paths of the damaged snapshots
}

// rewriteKey identifies the rewrite of the bytes that a version of a file has in a lost chunk.
type rewriteKey struct {
	version uint64
	chunk   dfs.ChunkID
}

func newMender(r *restore, a *archive.Archive, points []archive.Object, pages, packs archive.Listing, dir string) *mender {
	return &mender{
		restore: r, archive: a, points: points, archivePages: pages, packs: packs, dir: dir,
		tried: make(map[dfs.ChunkID]error), shardsBack: make(map[dfs.ChunkID]int),
		rewritten: make(map[rewriteKey]bool), rejections: make(map[string]error),
	}
}

// round repairs the chunks that are lost now and have not been tried, and notes what stays damaged.
// Errors: CannotMend, and those of the cluster and the target that concern more than one file.
func (m *mender) round(ctx context.Context) error {
	m.working.Lock()
	defer m.working.Unlock()
	anyTried, err := m.pass(ctx)
	resultMayBeStale := anyTried && len(m.damaged)+len(m.rewritten) > 0
	if err == nil && resultMayBeStale {
		// List the chunks again. Parity may have brought back chunks that the archive lacks. And after a file was
		// rewritten, its lost chunks may still be used by snapshots and versions.
		_, err = m.pass(ctx)
	}
	slices.Sort(m.mended)
	m.mended = slices.Compact(m.mended)
	m.mended = slices.DeleteFunc(m.mended, func(name string) bool { return m.damaged[name] != nil })
	return err
}

// pass goes through the leader's list once, and repairs the chunks that it has not tried before. It tells whether
// there were any.
func (m *mender) pass(ctx context.Context) (anyTried bool, _ error) {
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
				c.whyLost = why
			} else {
				fresh = append(fresh, c)
			}
		}
		if len(fresh) > 0 {
			anyTried = true
			if err := m.repair(ctx, cursor, fresh); err != nil {
				return false, err
			}
		}
		for _, c := range chunks {
			m.record(c, page.Snapshots)
		}
		if cursor = page.Cursor; cursor == "" {
			return anyTried, nil
		}
	}
}

// list fetches the page of lost chunks at a cursor, and sets m.top. It returns the chunks that concern the
// destination, and the whole page.
func (m *mender) list(ctx context.Context, cursor string) (chunks []*lostChunk, _ Losses, _ error) {
	losses, err := m.cluster.Losses(ctx, cursor)
	if err != nil || len(losses.Chunks) == 0 {
		return nil, Losses{}, err
	}
	m.top = losses.Top
	// A restore of the whole point to its original place takes all lost chunks, because a file may have been moved
	// out of the archived directory since.
	takeAll := m.Path == "" && m.top == m.dir
	for _, listed := range losses.Chunks {
		c := newLostChunk(listed)
		if takeAll || slices.ContainsFunc(c.Uses, func(u protocol.LostUse) bool { return m.within(u.Path) }) {
			chunks = append(chunks, c)
		}
	}
	return chunks, losses, nil
}

// within tells whether a file, as the leader names it, is or was at the destination.
func (m *mender) within(name string) bool {
	return m.top == "/" || strings.HasPrefix(withoutLabel(name)+"/", m.top+"/")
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
		if c.isLost() || m.DryRun { // the leader will list the chunk again
			m.tried[c.ID] = c.whyLost
		}
		if m.DryRun && !c.isLost() && c.Stripe != 0 {
			m.shardsBack[c.Stripe]++
		}
	}
	if err := m.rewriteFiles(ctx, chunks); err != nil {
		return err
	}
	for _, c := range chunks {
		for _, u := range c.uses() {
			// Count a chunk in a stripe as mended for now, since shards on a later page may let parity rebuild it.
			// At its end, round takes the files that stay damaged off the list.
			if m.whyDamaged(u) == nil || c.Stripe != 0 {
				m.mended = append(m.mended, u.Path)
			}
		}
	}
	return nil
}

// staysLost tells whether a chunk is still lost. A dry run must foresee that parity would rebuild the chunk.
func (m *mender) staysLost(c *lostChunk) bool {
	// Stripe is 0 for a chunk in none. Lacks is how many shards must return before parity can rebuild the rest.
	decodable := m.DryRun && c.Stripe != 0 && m.shardsBack[c.Stripe] >= c.Lacks
	return c.isLost() && !decodable
}

// whyDamaged returns why a use stays damaged, or nil if its chunk is back or its file was rewritten.
func (m *mender) whyDamaged(u use) error {
	c := u.chunk
	if !m.staysLost(c) {
		return nil
	}
	if u.current() && m.rewritten[rewriteKey{u.Version, c.ID}] {
		return nil
	}
	return cmp.Or(m.rejections[u.Path], c.whyLost)
}

// record notes the files and snapshots that a chunk leaves damaged. snapshots has the paths of snapshots by ID.
func (m *mender) record(c *lostChunk, snapshots map[uint64]string) {
	for _, u := range c.uses() {
		if why := m.whyDamaged(u); why != nil {
			m.damaged[u.Path] = why
			m.states[u.Version] = why
		} else if m.DryRun && !m.MendOnly {
			// The restore that follows must know that a real run would repair this file, but that it cannot be read
			// now. Do not overwrite the damage that another chunk has recorded.
			if _, known := m.states[u.Version]; !known {
				m.states[u.Version] = nil
			}
		}
		if m.staysLost(c) && m.rewritten[rewriteKey{u.Version, c.ID}] {
			for _, label := range u.KeptAs { // the rewrite leaves the damaged content in a snapshot or a version
				m.damaged[label+u.Path] = c.whyLost
			}
		}
	}
	if m.staysLost(c) {
		for _, id := range c.Snapshots {
			m.snapshots[snapshots[id]] = true
		}
	}
}

// search looks for the bytes of the chunks in the archive, and stores each chunk that it can rebuild. It reads the
// points from the newest on, until no chunk is lost. Older points have what only snapshots and the trash still use.
func (m *mender) search(ctx context.Context, chunks []*lostChunk) error {
	matcher := newFinder(chunks)
	seen := make(map[archive.PageRef]bool)
	for _, o := range slices.Backward(m.points) {
		point, err := m.archive.ReadPoint(ctx, o)
		if isDamageOrWrongKey(err) {
			continue
		} else if err != nil {
			return err
		}
		sameCluster := point.Cluster == m.cluster.ID()
		for page, err := range m.archive.ReadPages(ctx, m.archivePages, unseen(point.Pages, seen)) {
			if err != nil {
				return err
			}
			for i := range page.Entries {
				if e := &page.Entries[i]; len(e.Content) > 0 {
					matcher.look(e, m.pathOf(e), sameCluster)
				}
			}
		}
		if err := m.storeAll(ctx, chunks); err != nil {
			return err
		}
		if !slices.ContainsFunc(chunks, (*lostChunk).isLost) {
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

// storeAll tries to rebuild and store each lost chunk that has got new parts since the last attempt.
func (m *mender) storeAll(ctx context.Context, chunks []*lostChunk) error {
	workers, ctx := NewWorkers(ctx)
	for _, c := range chunks {
		if !c.changed || !c.isLost() {
			continue
		}
		c.changed = false
		weight := max(c.length(), dfs.DefaultChunkSize)
		if err := workers.Go(weight, func() error { return m.store(ctx, c) }); err != nil {
			return workers.Wait(err)
		}
	}
	return workers.Wait(nil)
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
	c.whyLost = nil
	c.parts = nil
	return nil
}

// awaitReports waits until the leader no longer lists the chunks that were stored, for at most reportWait. Then it
// updates the chunks from the leader's last response: a stored chunk that is still listed counts as lost, and a
// chunk that parity has rebuilt meanwhile counts as stored.
func (m *mender) awaitReports(ctx context.Context, cursor string, chunks []*lostChunk) error {
	anyStored := slices.ContainsFunc(chunks, func(c *lostChunk) bool { return !c.isLost() })
	if !anyStored {
		return nil
	}
	var losses Losses               // the leader's last response
	var listed map[dfs.ChunkID]bool // the chunks in that response
	unreported := func(c *lostChunk) bool { return !c.isLost() && listed[c.ID] }
	for began := time.Now(); ; {
		var err error
		if losses, err = m.cluster.Losses(ctx, cursor); err != nil {
			return err
		}
		listed = make(map[dfs.ChunkID]bool)
		for _, c := range losses.Chunks {
			listed[c.ID] = true
		}
		if time.Since(began) >= reportWait || !slices.ContainsFunc(chunks, unreported) {
			break
		}
		if err := dfs.Sleep(ctx, reportPoll); err != nil {
			return err
		}
	}
	for _, c := range chunks {
		// The list is sorted by ID, so the page says nothing about a chunk that lies beyond its end.
		withinPage := losses.Cursor == "" || c.ID <= losses.Chunks[len(losses.Chunks)-1].ID
		rebuiltByParity := c.Stripe != 0 && withinPage && !listed[c.ID]
		if unreported(c) {
			c.whyLost = errUnreported
		} else if rebuiltByParity {
			c.whyLost = nil
		}
	}
	return nil
}

// rewriteFiles repairs the current files that are still damaged, if the archive is certain to have all
// that they lack in these chunks.
func (m *mender) rewriteFiles(ctx context.Context, chunks []*lostChunk) error {
	files := make(map[uint64][]use) // by version, which the hard links of a file share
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
		usesOfName := slices.DeleteFunc(slices.Clone(uses), func(u use) bool { return u.Path != name })
		err := m.rewrite(ctx, usesOfName)
		switch code := dfs.CodeOf(err); {
		case err == nil: // rewritten
		case code == dfs.Conflict || code == dfs.NotFound: // changed or deleted meanwhile
			err = errInUse
		case !concernsOneEntry(err): // the other files would fail too
			return err
		case code == dfs.Corrupt: // the archive is damaged, as err says
		default:
			err = fmt.Errorf("its lost bytes cannot be written: %w", err)
		}
		for _, u := range uses {
			m.rewritten[rewriteKey{version, u.chunk.ID}] = err == nil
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
		data, err := u.chunk.gather(m.read, u.Extent.Skip, u.Extent.Skip+u.Extent.Length, certainOnly)
		if data == nil && err == nil { // gather has dropped a damaged part, and no other part has those bytes
			err = dfs.Errorf(dfs.Corrupt, "%w", u.chunk.whyLost)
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

// report fills in Mended, Damaged and DamagedSnapshots of the restore's result. If files were restored, it first
// makes another round, because the restore may have replaced damaged files.
func (m *mender) report(ctx context.Context) error {
	if len(m.damaged) > 0 && !m.MendOnly {
		if err := m.round(ctx); err != nil {
			return err
		}
	}
	m.Mended = m.mended
	for _, name := range slices.Sorted(maps.Keys(m.damaged)) {
		if m.within(name) {
			m.Damaged = append(m.Damaged, StillDamaged{name, m.damaged[name].Error()})
		}
	}
	if len(m.Damaged) == 0 {
		return nil
	}
	// Report only the snapshots that lie within the destination, or that were taken of a directory above it.
	m.DamagedSnapshots = slices.DeleteFunc(slices.Sorted(maps.Keys(m.snapshots)), func(name string) bool {
		dir := path.Dir(path.Dir(withoutLabel(name))) // name is DIR/.snapshot/NAME
		isAbove := dir == "/" || strings.HasPrefix(m.top, dir+"/")
		return !m.within(name) && !isAbove
	})
	return nil
}
