//go:build linux

package delegation

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// inDefaultWorld is inWorld for a mount that takes only read delegations.
func inDefaultWorld(t *testing.T, test func(*world)) {
	inWorldWith(t, 1, false, test)
}

// searchIn looks for a missing name in some directories in turn, for long enough to earn delegations.
func (w *world) searchIn(dirs ...uint64) {
	for range 4 * defaultAskAfter {
		for _, dir := range dirs {
			if _, err := w.Stat(w.ctx, w.place(dir, "missing")); client.CodeOf(err) != client.ErrNotFound {
				w.t.Fatalf("a missing name: %v", err)
			}
			synctest.Wait()
		}
	}
}

func (w *world) covered(dirs []uint64) (count int) {
	for _, dir := range dirs {
		if w.Status().Covers(w.model.path(dir), false) {
			count++
		}
	}
	return count
}

func TestReaderHoldsEightSubtrees(t *testing.T) {
	inDefaultWorld(t, func(w *world) {
		trees := []uint64{w.existing(topInode, "first")}
		for i := range maxHeld + 2 {
			trees = append(trees, w.existing(0, fmt.Sprint(i)))
		}
		w.searchIn(trees[:2]...)
		if w.covered(trees) != 2 {
			w.t.Errorf("of two trees in use, %d are delegated", w.covered(trees))
		}
		w.searchIn(trees...)
		newest := w.Status().Token
		w.searchIn(trees...)
		if w.covered(trees) != maxHeld || w.Status().Token != newest {
			w.t.Errorf("of too many trees, %d are delegated, or they displace each other", w.covered(trees))
		}
		time.Sleep(demandGap)
		late := w.existing(topInode, "late")
		w.searchIn(late)
		if w.covered([]uint64{late}) != 1 || w.covered(trees) != maxHeld-1 {
			w.t.Error("a new tree has not taken the place of one that is idle")
		}
		w.searchIn(topInode, late, trees[0])
		held := slices.DeleteFunc(w.Status().usableScopes, func(held scope) bool { return !within(held.top, "/top") })
		if len(held) != 1 || held[0].top != "/top" {
			w.t.Errorf("with work in their parent, the delegations are %v", held)
		}
	})
}

// leaves makes directories two levels below a parent, each in a branch of its own.
func (w *world) leaves(parent uint64, count int) (dirs []uint64) {
	for i := range count {
		dirs = append(dirs, w.existing(w.existing(parent, fmt.Sprint(i)), "leaf"))
	}
	return dirs
}

func TestReadingBelowFourSubdirectoriesIsWorkInTheirParent(t *testing.T) {
	for _, test := range []struct {
		parent   uint64
		branches int
		widens   bool
	}{{topInode, 2, false}, {topInode, minBranches - 1, false}, {topInode, minBranches, true}, {0, maxHeld, false}} {
		inDefaultWorld(t, func(w *world) {
			dirs := w.leaves(test.parent, test.branches)
			w.searchIn(dirs...)
			if (w.covered([]uint64{test.parent}) == 1) != test.widens || w.Status().Covers("/", false) {
				w.t.Errorf("%+v: the delegations are %v", test, w.Status().usableScopes)
			}
		})
	}
}

// This is rsync, or a job that reads by a manifest.
func TestAProgramThatListsNothingAsksOnceForEachDirectory(t *testing.T) {
	inDefaultWorld(t, func(w *world) {
		const each = 10
		dirs := w.leaves(topInode, 60)
		pass := func() int {
			before := w.cluster.lookups.Load()
			for _, dir := range dirs {
				for i := range each {
					if _, err := w.Stat(w.ctx, w.place(dir, fmt.Sprint(i))); client.CodeOf(err) != client.ErrNotFound {
						w.t.Fatalf("a missing name: %v", err)
					}
					synctest.Wait()
				}
			}
			return int(w.cluster.lookups.Load() - before)
		}
		if first := pass(); first > len(dirs)*each*3/10 {
			w.t.Errorf("%d names take %d requests", len(dirs)*each, first)
		}
		if second := pass(); second > minBranches {
			w.t.Errorf("the second pass takes %d requests", second)
		}
	})
}

func TestWritingBelowManySubdirectoriesDoesNotWiden(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.workIn(w.leaves(topInode, 2*minBranches)...)
		if status := w.Status(); !status.Write || status.Covers("/top", false) {
			w.t.Errorf("the delegations are %v", status.usableScopes)
		}
	})
}

func TestDelegationEndsByEitherClock(t *testing.T) {
	for name, pass := range map[string]func(*world){
		"the wall clock": func(w *world) {
			stopped := w.config.Clock()
			w.mu.Lock()
			w.config.Clock = func() time.Duration { return stopped }
			w.mu.Unlock()
			time.Sleep(inodes.DelegationTime)
		},
		"the monotonic clock": func(w *world) {
			later := w.config.Clock() + inodes.DelegationTime
			w.mu.Lock()
			w.config.Clock = func() time.Duration { return later }
			w.mu.Unlock()
		},
	} {
		inDefaultWorld(t, func(w *world) {
			w.searchIn(topInode)
			w.cluster.locked(func() { w.cluster.cutUntil = time.Now().Add(time.Hour) })
			if !w.Knows(topInode) {
				w.t.Fatal("there is no delegation")
			}
			if pass(w); w.Knows(topInode) {
				w.t.Errorf("the delegation is relied on after its time has passed on %s", name)
			}
		})
	}
}

// informed is a mount that has heard of a log index.
type informed struct {
	Mount
	latest uint64
}

func (m informed) LatestIndex() uint64 { return m.latest }

// The node table keeps the response with the higher index, and takes it to include all changes up to that.
func TestIndexesClaimNoMoreThanIsKnown(t *testing.T) {
	const latest = 1 << 30
	inDefaultWorld(t, func(w *world) {
		w.mount = informed{w.mount, latest}
		top := w.placeOf(topInode)
		result, err := w.SetAttributes(w.ctx, top, withMode("1"), nil)
		if err != nil || result.Inodes[0].Index >= latest {
			w.t.Errorf("without a delegation, an outcome would hide later changes of others: %+v, %v", result, err)
		}
		w.searchIn(topInode)
		w.cluster.locked(func() { w.cluster.cutUntil = time.Now().Add(time.Second) })
		var during inodes.Inode
		w.running.Go(func() {
			time.Sleep(time.Millisecond)
			during, _ = w.Stat(w.ctx, top)
		})
		result, err = w.SetAttributes(w.ctx, top, withMode("2"), nil)
		if err != nil || during.Inode != topInode || during.Index >= result.Inodes[0].Index {
			w.t.Errorf("the answer %+v would hide the outcome %+v: %v", during, result, err)
		}
	})
}

// longDirectories counts the names that it lists, and has a thousand more in each directory.
type longDirectories struct {
	Cluster
	listed *int
}

func (c longDirectories) List(dir inodes.Location, after string) inodes.Pager {
	return longPager{c.Cluster.List(dir, after), c.listed}
}

type longPager struct {
	inodes.Pager
	listed *int
}

func (p longPager) Next(ctx context.Context) (inodes.InodePage, error) {
	page, err := p.Pager.Next(ctx)
	for i := range 1000 {
		*p.listed++
		page.Inodes = append(page.Inodes, inodes.Inode{Name: fmt.Sprint(i), Inode: uint64(1<<20 + *p.listed)})
	}
	return page, err
}

func TestSingleLookupsListLittle(t *testing.T) {
	const dirs = 200
	inDefaultWorld(t, func(w *world) {
		listed := 0
		w.Delegator.cluster = longDirectories{w.cluster, &listed}
		var all []uint64
		for i := range dirs {
			all = append(all, w.existing(topInode, fmt.Sprint("d", i)))
		}
		w.searchIn(topInode)
		for _, dir := range all {
			if _, err := w.Stat(w.ctx, w.place(dir, "missing")); client.CodeOf(err) != client.ErrNotFound {
				w.t.Fatalf("a missing name: %v", err)
			}
		}
		if most := maxListBudget + dirs*listBudgetPerCall + 2000; listed > most || !w.Knows(all[0]) {
			w.t.Errorf("%d lookups have listed %d names, want some and at most %d", dirs, listed, most)
		}
	})
}

// flatDirectories has so many more names in each directory, in pages of a thousand, and counts those that it lists.
type flatDirectories struct {
	Cluster
	names, listed int
}

func (c *flatDirectories) List(dir inodes.Location, after string) inodes.Pager {
	return &flatPager{Pager: c.Cluster.List(dir, after), cluster: c}
}

type flatPager struct {
	inodes.Pager
	cluster *flatDirectories
	given   int
}

func (p *flatPager) Next(ctx context.Context) (page inodes.InodePage, err error) {
	if p.given == 0 {
		page, err = p.Pager.Next(ctx)
	}
	for range 1000 {
		p.given++
		p.cluster.listed++
		page.Inodes = append(page.Inodes, inodes.Inode{Name: fmt.Sprint(p.given), Inode: uint64(1<<20 + p.given)})
	}
	page.More = p.given < p.cluster.names
	return page, err
}

func TestLookupsEarnALongDirectory(t *testing.T) {
	for _, test := range []struct {
		names, lookups int
		known          bool
	}{{20_000, 100, false}, {20_000, 20_000, true}, {100_000, 100_000, true}, {1_000_000, 30_000, false}} {
		inDefaultWorld(t, func(w *world) {
			flat := &flatDirectories{Cluster: w.cluster, names: test.names}
			w.Delegator.cluster = flat
			w.searchIn(topInode)
			token, before := w.Status().Token, w.cluster.lookups.Load()
			for range test.lookups {
				if _, err := w.Stat(w.ctx, w.place(topInode, "missing")); client.CodeOf(err) != client.ErrNotFound {
					w.t.Fatalf("a missing name: %v", err)
				}
			}
			requests := int(w.cluster.lookups.Load() - before)
			if w.Knows(topInode) != test.known || test.known && requests > test.lookups/5 {
				w.t.Errorf("%+v: %d requests, and the directory is known: %t", test, requests, w.Knows(topInode))
			}
			if most := firstListLimit + listBudgetPerCall*requests + 2000; flat.listed > most || w.Status().Token != token {
				w.t.Errorf("%+v: %d names were listed, want at most %d under one delegation", test, flat.listed, most)
			}
		})
	}
}
