//go:build linux

package delegation

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	firstListLimit   = 16_000  // the most names that the first attempt to cache a directory lists
	maxSubtreeInodes = 1 << 17 // of all subtrees together; beyond it, the delegation of the largest is returned
	// Lookups list directories only within a budget of names, Delegator.listBudget. Each call adds listBudgetPerCall,
	// up to maxListBudget. To list that many names costs less than the request that the call would take.
	listBudgetPerCall, maxListBudget = 16, 1 << 15
)

// errNoName is the error for a name that a cached directory lacks. It equals the cluster's.
var errNoName = dfs.Errorf(dfs.NotFound, "%w", client.ErrNotFound)

// subtree is what is known below the top of a delegation, with all changes of this mount, queued or stored.
// Nobody else changes it, so what it has stays true. It may lack any directory and any inode.
type subtree struct {
	index   uint64 // the highest log index that it has seen
	inodes  map[uint64]inodes.Inode
	dirs    map[uint64]*directory      // an entry that is nil marks a directory that cannot be cached; see learn
	listing map[uint64]*pendingListing // the listings in flight, by directory
	long    map[uint64]*longDirectory  // the directories that are not cached because of their length
}

// longDirectory is a directory that was too long to cache. See fill for when it is listed again.
type longDirectory struct {
	listed int // names that were listed before fill gave up
	earned int // the listing budget, in names, that calls have earned since
}

// directory is the complete list of names in a directory, in their stored form.
type directory struct {
	path        string
	replication int // of new files
	names       map[string]uint64
}

// pendingListing is a directory that is being listed.
type pendingListing struct {
	done  chan struct{}
	stale bool // a change may have overtaken the listing
}

func newSubtree(index uint64) subtree {
	return subtree{
		index: index, inodes: make(map[uint64]inodes.Inode), dirs: make(map[uint64]*directory),
		listing: make(map[uint64]*pendingListing), long: make(map[uint64]*longDirectory),
	}
}

// inode returns a cached inode. It reports as unknown a file with hard links, which other clients may change under
// another name, and an inode that is Closed to this key, for which the cluster rejects requests.
func (s *subtree) inode(id uint64) (inodes.Inode, bool) {
	info, known := s.inodes[id]
	return info, known && info.Links == 0 && !info.Closed
}

// find looks up a Ref. It returns the inode with found set, or errNoName if the name is known not to exist. With
// neither, the cluster must be asked, and the returned inode means nothing.
func (s *subtree) find(ref dfs.Ref) (_ inodes.Inode, found bool, _ error) {
	if ref.Name == "" {
		info, known := s.inode(ref.Dir)
		return info, known && (ref.Inode == 0 || ref.Inode == ref.Dir), nil
	}
	dir := s.dirs[ref.Dir]
	if dir == nil {
		return inodes.Inode{}, false, nil
	}
	id := dir.names[ref.Name]
	if id == 0 && ref.Inode == 0 {
		return inodes.Inode{}, false, errNoName
	}
	info, known := s.inode(id)
	info.Name, info.Path = ref.Name, path.Join(dir.path, ref.Name)
	return info, known && (ref.Inode == 0 || ref.Inode == id), nil
}

// page returns all entries of a directory that follow the name after, if all of them are cached. It leaves a long
// directory to the cluster, so that no reader holds a copy of the whole listing.
func (s *subtree) page(id uint64, after string) (page inodes.InodePage, known bool) {
	dir := s.dirs[id]
	page.Dir, known = s.inode(id)
	if dir == nil || !known || len(dir.names) > firstListLimit {
		return page, false
	}
	for _, name := range slices.Sorted(maps.Keys(dir.names)) {
		if name <= after {
			continue
		}
		info, found, _ := s.find(dfs.Ref{Dir: id, Name: name})
		if !found {
			return page, false
		}
		page.Inodes = append(page.Inodes, info)
	}
	return page, true
}

// setName gives a name to an inode, or for 0 frees it.
func (s *subtree) setName(at dfs.Ref, inode uint64) {
	switch dir := s.dirs[at.Dir]; {
	case dir == nil: // not cached
	case inode == 0:
		delete(dir.names, at.Name)
	default:
		dir.names[at.Name] = inode
	}
}

func (s *subtree) forget(inode uint64) {
	delete(s.inodes, inode)
	delete(s.dirs, inode)
	delete(s.long, inode)
}

// touchDirectory updates a directory for a queued change of a name in it, and returns the directory. It sets the times,
// and adds subdirectories to the count.
func (s *subtree) touchDirectory(id uint64, subdirectories int, now time.Time) inodes.Inode {
	dir := s.inodes[id]
	dir.MTime, dir.CTime = now, now
	if dir.Subdirectories >= 0 { // -1 means unknown
		dir.Subdirectories += subdirectories
	}
	s.inodes[id] = dir
	return dir
}

// absorb caches the inodes from the cluster's response to a change by this mount. That overwrites no queued change:
// the queue was stored before the request, and the kernel or the file's lock has kept other calls off these inodes.
func (g *delegation) absorb(inodes ...inodes.Inode) {
	for _, info := range inodes {
		g.index = max(g.index, info.Index)
		switch {
		case info.Index < max(g.Index, g.inodes[info.Inode].Index): // older than the grant, or than the cached inode
		case info.Deleted || !within(info.Path, g.top):
			delete(g.inodes, info.Inode)
		default:
			g.inodes[info.Inode] = info
		}
	}
}

// markStale marks the listings of dirs that are in flight, so that fill discards their results.
func (s *subtree) markStale(dirs []uint64) {
	for _, id := range dirs {
		if f := s.listing[id]; f != nil {
			f.stale = true
		}
	}
}

// fillParent is fill for a call that needs only one name of a directory. It lists only while there is budget in
// Delegator.listBudget: a program that picks single files from many long directories is served faster by the cluster.
func (d *Delegator) fillParent(ctx context.Context, at inodes.Location) {
	d.mu.Lock()
	hasBudget := d.listBudget > 0
	d.mu.Unlock()
	if !hasBudget || at.Name == "" || at.InSnapshot() {
		return
	}
	if listed := d.fill(ctx, at.Dir, path.Dir(at.Path)); listed > 0 {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.listBudget -= listed
	}
}

// fill lists a directory into the cache of the delegation that covers it, if any, and returns how many names it
// listed. Concurrent callers share one listing. Errors are dropped: the caller then asks the cluster, and gets the
// error there.
func (d *Delegator) fill(ctx context.Context, id uint64, dirPath string) (listed int) {
	d.mu.Lock()
	g := d.findUsable(func(g *delegation) bool { return within(dirPath, g.top) })
	if g == nil || inodes.SnapshotOf(dirPath) != "" || d.changing[id] > 0 {
		d.mu.Unlock()
		return 0
	}
	_, decided := g.dirs[id] // cached already, or left to the cluster
	f, inFlight := g.listing[id]
	limit := firstListLimit
	if long := g.long[id]; long != nil && !inFlight {
		// A directory that was too long is tried again with up to twice the limit, once calls have earned that many
		// names. After giving up at 16,000 names, that takes 2,000 calls.
		limit = min(2*long.listed, maxSubtreeInodes-d.inodeCount())
		long.earned += listBudgetPerCall
		if limit > long.listed && long.earned >= limit {
			decided = false
			long.earned = 0
		}
	}
	if !decided && !inFlight {
		f = &pendingListing{done: make(chan struct{})}
		g.listing[id] = f
	}
	d.mu.Unlock()
	switch {
	case decided: // nothing to list
	case inFlight: // wait for the caller who is listing it
		select {
		case <-f.done:
		case <-ctx.Done():
		}
	default:
		all, err := d.listWhole(ctx, id, limit)
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(g.listing, id)
		close(f.done)
		if err == nil && !f.stale {
			g.learn(id, all)
		}
		d.boundMemory()
		listed = len(all.Inodes)
	}
	return listed
}

// inodeCount returns how many inodes all subtrees cache together. The caller holds mu.
func (d *Delegator) inodeCount() (total int) {
	for _, g := range d.held {
		total += len(g.inodes)
	}
	return total
}

// boundMemory retires the delegation with the largest subtree if too many inodes are cached. The caller holds mu.
func (d *Delegator) boundMemory() {
	if d.inodeCount() > maxSubtreeInodes {
		d.retire(slices.MaxFunc(d.held, func(a, b *delegation) int { return len(a.inodes) - len(b.inodes) }))
	}
}

// listWhole lists a directory until its end, or until it has limit names. It need not store the queue first, because
// nothing is queued in a directory that is not cached.
func (d *Delegator) listWhole(ctx context.Context, id uint64, limit int) (inodes.InodePage, error) {
	pages := d.cluster.List(inodes.Location{Dir: id}, "")
	all, err := pages.Next(ctx)
	for err == nil && all.More && len(all.Inodes) < limit {
		var page inodes.InodePage
		page, err = pages.Next(ctx)
		all.Inodes = append(all.Inodes, page.Inodes...)
		all.More = page.More
	}
	return all, err
}

// learn caches the listing of a directory, or marks the directory as left to the cluster. It does not replace inodes
// that are cached already, because they may have queued changes.
func (g *delegation) learn(id uint64, all inodes.InodePage) {
	// An alias is a name that stands in for an S3 key. A new file can displace it, so such a directory is not cached.
	hasAlias := slices.ContainsFunc(all.Inodes, func(info inodes.Inode) bool { return strings.HasPrefix(info.Name, dfs.AliasPrefix) })
	delete(g.long, id)
	if all.More {
		g.long[id] = &longDirectory{listed: len(all.Inodes)}
	}
	noSession := all.Replication == 0 // only a request that names a session gets the replication
	if all.More || hasAlias || noSession || !within(all.Dir.Path, g.top) {
		g.dirs[id] = nil
		return
	}
	dir := &directory{path: all.Dir.Path, replication: all.Replication, names: make(map[string]uint64, len(all.Inodes))}
	for _, info := range all.Inodes {
		dir.names[info.Name] = info.Inode
	}
	for _, info := range append(all.Inodes, all.Dir) {
		if _, known := g.inodes[info.Inode]; !known {
			g.inodes[info.Inode] = info
			g.index = max(g.index, info.Index)
		}
	}
	g.dirs[id] = dir
}

// learnEmpty caches a directory that this mount has just made as empty, which saves a listing. It does so only if the
// parent is cached, which shows that the directory was made under this delegation.
func (g *delegation) learnEmpty(parent uint64, made inodes.Inode) {
	_, known := g.dirs[made.Inode]
	if above := g.dirs[parent]; above != nil && !known {
		g.dirs[made.Inode] = &directory{path: made.Path, replication: above.replication, names: make(map[string]uint64)}
	}
}
