package tree

import (
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file only replays log entries of level 12, which a leader of 0.11.0 proposes for WebDAV and SFTP. At that
// level the trash counts toward quotas. If such a change meets a full quota, it makes room by purging trash items
// that its own access key has deleted. That takes two steps, both within the one command:
//
//  1. A quota check that would refuse the change looks for the key's oldest items that count toward
//     that quota. If they free enough space, it notes them and lets the change pass. It purges nothing.
//  2. When the change has been made, the noted items are purged, except those that every quota can
//     now do without.
//
// So nothing is purged for a change that another check refuses, or that adds nothing yet, like the
// beginning of an upload.

// maxPurge is how many items a quota check looks at. All other commands wait meanwhile.
const maxPurge = 16384

// Purger says which items of the trash a change may purge. The zero Purger purges none.
type Purger struct {
	Key     dfs.KeyID
	Permits func(id string) bool // asked about the items of Key
}

// purgePlan is what the quota checks of one change have noted.
type purgePlan struct {
	Purger
	before map[uint64]dfs.Usage // what the directories with a full quota used before the change
	items  map[string]bool      // IDs
}

// Purging runs change, and purges what that needs to stay within its quotas. The change must not take
// anything out of the trash, because the space of that item would count twice.
func (t *Tree) Purging(by Purger, change func() error) error {
	plan := &purgePlan{Purger: by}
	t.accounts.plan = plan
	err := change()
	t.accounts.plan = nil
	if err == nil && len(plan.items) > 0 {
		t.purge(plan)
	}
	return err
}

// purgeable calls visit with the items that the purger may purge and that count toward dir, the oldest first, until
// visit returns false. visit also gets what the item would free in dir. Items with snapshots are left out, because
// they never expire.
func (a *accounts) purgeable(live *index, trash *trashBin, by Purger, dir uint64, visit func(id string, frees dfs.Usage) bool) {
	if by.Key == "" {
		return
	}
	seen := 0
	trash.byPayer.Ascend(payment{dir, &Trashed{Key: by.Key}}, func(p payment) bool {
		seen++
		if p.dir != dir || p.item.Key != by.Key || seen > maxPurge {
			return false
		}
		frees := a.shareOf(live, trash, p.item.ID, dir)
		if frees.Snapshots > 0 || !by.Permits(p.item.ID) {
			return true
		}
		return visit(p.item.ID, frees)
	})
}

// shareOf returns what an item of the trash counts for a directory.
func (a *accounts) shareOf(live *index, trash *trashBin, id string, dir uint64) (share dfs.Usage) {
	n := live.Child(Trash, id)
	a.payers(live, trash, n, func(_ totals, payer uint64) {
		if payer == dir {
			share = share.Plus(a.totalUsage(n))
		}
	})
	return share
}

// allows tells whether a quota holds when used grows by growth.
func allows(q dfs.Quota, used, growth dfs.Usage) bool {
	unit, _, _ := q.Exceeded(used, growth)
	return unit == ""
}

// planPurge is step 1 for the quota of dir. It tells whether purging can make room for growth, and if so adds the
// items to the plan. Its result does not depend on the order in which quotas are checked.
func (a *accounts) planPurge(live *index, trash *trashBin, dir uint64, growth dfs.Usage) (fits bool) {
	plan := a.plan
	if plan == nil {
		return false
	}
	var ids []string
	used := a.used(dir)
	a.purgeable(live, trash, plan.Purger, dir, func(id string, frees dfs.Usage) bool {
		ids = append(ids, id)
		used = used.Plus(frees.Negated())
		fits = allows(a.quotaOf(dir), used, growth)
		return !fits
	})
	if !fits {
		return false
	}
	if plan.items == nil {
		plan.before, plan.items = make(map[uint64]dfs.Usage), make(map[string]bool)
	}
	plan.before[dir] = a.used(dir)
	for _, id := range ids {
		plan.items[id] = true
	}
	return true
}

// purge is step 2. It goes from the newest item to the oldest, and spares each that all quotas can do without. So
// if purging either of two items would suffice, the newer stays.
func (t *Tree) purge(plan *purgePlan) {
	a := &t.accounts
	ids := slices.Sorted(maps.Keys(plan.items))
	growth := make(map[uint64]dfs.Usage)
	ifPurged := make(map[uint64]dfs.Usage) // the usage before the change, without the items that are to go
	for dir, before := range plan.before {
		growth[dir] = a.used(dir).Plus(before.Negated())
		ifPurged[dir] = before
		for _, id := range ids {
			share := a.shareOf(&t.index, &t.trash, id, dir)
			ifPurged[dir] = ifPurged[dir].Plus(share.Negated())
		}
	}
	for _, id := range slices.Backward(ids) {
		ifKept := make(map[uint64]dfs.Usage, len(ifPurged)) // the same, but with this item
		mustPurge := false
		for dir := range ifPurged {
			ifKept[dir] = ifPurged[dir].Plus(a.shareOf(&t.index, &t.trash, id, dir))
			if !allows(a.quotaOf(dir), ifKept[dir], growth[dir]) {
				mustPurge = true
			}
		}
		if mustPurge {
			t.DiscardTrashed(id)
		} else {
			ifPurged = ifKept
		}
	}
}
