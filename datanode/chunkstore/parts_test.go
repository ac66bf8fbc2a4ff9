package chunkstore

import (
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/inventory"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/internal/segment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// unopenedDisks are enough for a catalog, which does no I/O.
func unopenedDisks(count int) (disks []*disk.Disk) {
	for i := range count {
		disks = append(disks, disk.New(disk.Config{Logger: hclog.NewNullLogger()}))
		disks[i].Index = uint8(i)
	}
	return disks
}

func TestCatalogLeavesOutLostDisks(t *testing.T) {
	c, disks, found := newCatalog(), unopenedDisks(2), new(inventory.Inventory)
	for i, d := range disks {
		found.Load(dfs.ChunkID(i+1), c.fileEntry(Info{Size: 10}, d))
	}
	disks[1].Leave(os.ErrNotExist)
	c.install(found, []dfs.ChunkID{1, 7}, disks)
	if r := c.Report(10); c.Ready() != nil || r.Count != 1 || len(r.Added)+len(r.Removed) > 0 || !slices.Equal(r.Corrupt, []dfs.ChunkID{7}) {
		t.Errorf("reported %+v", r)
	}
	if err := c.add(3, c.fileEntry(Info{Size: 10}, disks[1]), disks[1]); err == nil || c.Totals().Count != 1 {
		t.Error("a chunk was added to a disk that is out of service")
	}
}

func TestCatalogStaysClosed(t *testing.T) {
	c := newCatalog()
	if c.close() {
		t.Error("it was ready before it was loaded")
	}
	c.install(new(inventory.Inventory), nil, nil)
	c.failLoading(os.ErrPermission)
	if err := c.Ready(); dfs.CodeOf(err) != dfs.Unavailable {
		t.Errorf("got %v", err)
	}
}

func TestCatalogRemovesOnlyTheDamagedCopy(t *testing.T) {
	c, disks := newCatalog(), unopenedDisks(1)
	c.install(new(inventory.Inventory), nil, disks)
	old, current := c.fileEntry(Info{Size: 10}, disks[0]), c.fileEntry(Info{Size: 10}, disks[0])
	if err := c.add(1, current, disks[0]); err != nil {
		t.Fatal(err)
	}
	for _, damage := range []struct {
		volume   uint8
		location segment.Location
		removed  bool
	}{{0, old.Location, false}, {1, current.Location, false}, {0, current.Location, true}, {0, current.Location, false}} {
		if _, removed := c.removeDamaged(1, damage.volume, damage.location); removed != damage.removed {
			t.Errorf("%+v: removed is %t", damage, removed)
		}
	}
	if c.Quarantined() != 1 {
		t.Errorf("%d are counted as quarantined", c.Quarantined())
	}
}

func TestCatalogClaimsAreExclusive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatalog()
		release, err := c.claim(1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.claim(1); dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("a second claim: %v", err)
		}
		claimed, releaseBatch := c.claimNew([]*segment.Write{{ID: 1}, {ID: 2}})
		if len(claimed) != 1 || claimed[0].ID != 2 {
			t.Errorf("a batch claimed %+v", claimed)
		}
		releaseBatch()
		release()
		if len(c.claims) > 0 {
			t.Errorf("%d claims are left", len(c.claims))
		}
	})
}
