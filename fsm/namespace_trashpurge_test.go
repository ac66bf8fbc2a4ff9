package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func trashOf(s *State) map[string]Trashed {
	items := make(map[string]Trashed)
	s.TrashAfter("", func(item *Trashed) bool {
		items[item.ID] = *item
		return true
	})
	return items
}

// The model is a key that empties its trash by hand: a change passes if it would after that, and no item
// goes that it could do without. The model runs on a restored snapshot, which must purge the same, too.
func TestPurgingMatchesEmptyTrash(t *testing.T) {
	purges := 0
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 0))
		r := securedRig(t)
		r.raiseTo(dfs.Level011)
		r.nodes(2)
		keys := []access.Caller{r.key("alice", "write:/"), r.key("bob", "write:/")}
		dirs := []string{"/q", "/q/inner", "/other"}
		for _, dir := range append(dirs, "/source") {
			r.mkdir(dir)
		}
		for i := range 4 {
			r.write(fmt.Sprint("/source/", i), i)
		}
		unit := r.file("/source/3").Size
		r.must(&SetQuota{r.path("/q"), dfs.Quota{Bytes: 4 * unit}})
		r.must(&SetQuota{r.path("/q/inner"), dfs.Quota{Bytes: 2 * unit, Files: 4}})
		r.must(&SetQuota{r.path("/other"), dfs.Quota{Raw: 4 * unit}})
		name := func() dfs.Path { return r.path(fmt.Sprint(dirs[rng.IntN(len(dirs))], "/", rng.IntN(3))) }

		for step := range 150 {
			by := keys[rng.IntN(len(keys))]
			var command Command = &Copy{From: r.path(fmt.Sprint("/source/", rng.IntN(4))), To: name(), Replace: true}
			switch rng.IntN(8) {
			case 0, 1, 2:
				command = &Delete{Path: name(), Conditions: &DeleteConditions{Trash: true}}
			case 3:
				command = &Rename{From: name(), To: name()}
			}
			before := r.m.Freeze()
			// after returns the trash after the command, when some items were purged first.
			after := func(by access.Caller, purged []string) (map[string]Trashed, error) {
				model := &rig{t: t, m: restored(t, machineOf(before)), index: r.index, now: r.now}
				model.as(by, "", &EmptyTrash{IDs: purged})
				_, err := model.applyAsked(RequestInfo{By: by}, command)
				return trashOf(model.m.Freeze()), err
			}
			purging := by
			purging.PurgesTrash = true
			_, err := r.applyAsked(RequestInfo{By: purging}, command)
			r.check()

			var own, gone []string
			now := trashOf(r.m.Freeze())
			for id, item := range trashOf(before) {
				if item.Key == by.Key {
					own = append(own, id)
				}
				if _, kept := now[id]; !kept {
					gone = append(gone, id)
				}
			}
			where := fmt.Sprintf("seed %d, step %d, %T %+[3]v by %s", seed, step, command, by.Key)
			if dfs.CodeOf(err) == dfs.OverQuota {
				if _, byHand := after(by, own); byHand == nil {
					t.Fatalf("%s: %v, but it fits once the trash is empty", where, err)
				}
			}
			if len(gone) == 0 {
				continue
			}
			purges++
			if again, _ := after(purging, nil); !slices.Equal(slices.Sorted(maps.Keys(again)), slices.Sorted(maps.Keys(now))) {
				t.Fatalf("%s: a restored state purges other items", where)
			}
			for i, id := range gone {
				_, without := after(by, slices.Delete(slices.Clone(gone), i, i+1))
				if err != nil || !slices.Contains(own, id) || without == nil {
					t.Fatalf("%s: it gives %v, and has purged %+v; with that item kept it gives %v", where, err, trashOf(before)[id], without)
				}
			}
		}
	}
	if purges < 20 {
		t.Errorf("only %d commands have purged anything", purges)
	}
}

// Any key can say that it is a gateway, and a restore takes an item out of the trash: see tree.Tree.Purging.
func TestARestorePurgesNothing(t *testing.T) {
	r := securedRig(t)
	r.raiseTo(dfs.Level011)
	alice := r.key("alice", "write:/")
	alice.PurgesTrash = true
	for _, dir := range []string{"/q", "/elsewhere"} {
		r.mkdir(dir)
		r.must(&SetQuota{r.path(dir), dfs.Quota{Files: 1}})
		r.as(alice, "", &Symlink{Path: r.path(dir + "/a"), To: "x"})
		r.as(alice, "", &Delete{Path: r.path(dir + "/a"), Conditions: &DeleteConditions{Trash: true}})
	}
	for id, item := range trashOf(r.m.Freeze()) {
		if strings.HasPrefix(item.Path.String(), "/elsewhere") {
			r.as(alice, dfs.OverQuota, &Restore{ID: id, To: r.path("/q/b")})
		}
	}
	r.as(alice, "", &Symlink{Path: r.path("/q/b"), To: "x"})
}

func TestTheTrashCountsTowardNoQuotaFromLevel13(t *testing.T) {
	r := securedRig(t)
	r.raiseTo(dfs.Level011)
	r.nodes(2)
	alice := r.key("alice", "write:/")
	r.write("/outside", 1)
	r.must(&Copy{From: r.path("/outside"), To: r.path("/q/thesis")})
	size := r.file("/outside").Size
	r.must(&SetQuota{r.path("/q"), dfs.Quota{Bytes: size}})
	r.as(alice, "", r.toTrash("/q/thesis"))
	thesis, upload := r.lastTrashed(), &Copy{From: r.path("/outside"), To: r.path("/q/photo")}
	r.as(alice, dfs.OverQuota, upload)

	r.raiseTo(dfs.Level012)
	alice.PurgesTrash = true // as a leader of 0.11.0 has proposed it
	r.as(alice, "", upload)
	r.as(alice, dfs.OverQuota, &Copy{From: r.path("/outside"), To: r.path("/q/more")})
	r.m = restored(t, r.m)
	r.as(alice, dfs.OverQuota, &Restore{thesis, r.path("/q/thesis")})
	r.must(r.swap("/outside", "/q/photo")) // what it replaces makes room
	r.must(r.toTrash("/q/photo"))
	if got, want := maps.Collect(r.m.Freeze().TrashedBy), map[dfs.KeyID]int64{"alice": size, "": 2 * size}; !maps.Equal(got, want) {
		t.Errorf("the trash has %v; want %v", got, want)
	}
	r.as(alice, "", &Restore{thesis, r.path("/q/thesis")})
}

func TestAQuotaInABucketIsShownWithItsVersions(t *testing.T) {
	r := securedRig(t)
	r.raiseTo(MaxLevel)
	r.nodes(2)
	r.write("/b/q/f", 1)
	size := r.file("/b/q/f").Size
	r.must(&SetBucket{r.path("/b"), dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	r.must(&SetQuota{r.path("/b/q"), dfs.Quota{Files: 1}})
	r.must(r.toTrash("/b/q/f"))
	r.refused(dfs.OverQuota, r.empty("/b/q/g", false))
	if live, trash, _, err := r.view(access.Caller{}).Usage(r.path("/b/q")); err != nil || live.Bytes != size || trash.Bytes != 0 {
		t.Errorf("the usage is %+v, and %+v in the trash: %v", live, trash, err)
	}
}
