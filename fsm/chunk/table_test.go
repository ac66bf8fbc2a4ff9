package chunk

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// sameChunks compares a table with what should be in it.
func sameChunks(t *testing.T, what string, table *Table, want map[dfs.ChunkID]Chunk) {
	t.Helper()
	ids := slices.Sorted(maps.Keys(want))
	var seen []dfs.ChunkID
	table.Scan(func(id dfs.ChunkID, c *Chunk) bool {
		if want[id] != *c {
			t.Fatalf("%s: chunk %s is %v; want %v", what, id, *c, want[id])
		}
		seen = append(seen, id)
		return true
	})
	if !slices.Equal(seen, ids) || table.Len() != len(ids) {
		t.Fatalf("%s: %d chunks %v; want %v", what, table.Len(), seen, ids)
	}
	for _, p := range ids {
		for _, id := range []dfs.ChunkID{p, p - 1, p + 1} {
			c, ok := table.Get(id)
			if known, has := want[id]; ok != has || c != known {
				t.Fatalf("%s: chunk %s is %v, %v; want %v, %v", what, id, c, ok, known, has)
			}
		}
	}
}

// TestChunkTable changes a table and copies of it and copies of those at
// random: each holds what was put into it and no other.
func TestChunkTable(t *testing.T) {
	seed := *seedFlag
	if seed == 0 {
		seed = uint64(time.Now().UnixNano())
	}
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	type copied struct {
		table *Table
		model map[dfs.ChunkID]Chunk
	}
	all := []copied{{NewTable(), make(map[dfs.ChunkID]Chunk)}}
	for i := range *stepsFlag {
		at := rng.IntN(len(all))
		c := all[at]
		id := dfs.ChunkID(1 + rng.IntN(5*pageSlots))
		if rng.IntN(20) == 0 {
			id += 1 << 40
		}
		switch rng.IntN(8) {
		case 0, 1, 2:
			c.table.Delete(id)
			delete(c.model, id)
		case 3:
			if rng.IntN(30) > 0 {
				continue
			}
			all = append(all, copied{c.table.Copy(), maps.Clone(c.model)})
			if len(all) > 6 {
				all = slices.Delete(all, 0, 1)
			}
		default:
			put := Chunk{Upload: dfs.UploadID(i), Size: int32(i)}
			_, known := c.model[id]
			if c.table.Set(id, put) != known {
				t.Fatalf("step %d: chunk %s was there: %v", i, id, known)
			}
			c.model[id] = put
		}
		if i%50 == 0 {
			for j, c := range all {
				sameChunks(t, fmt.Sprintf("step %d, table %d", i, j), c.table, c.model)
			}
		}
	}
}

func TestChunkTableAscend(t *testing.T) {
	table := NewTable()
	ids := []dfs.ChunkID{1, 2, 62, 63, 64, 65, 127, 128, 1000, 1<<64 - 1}
	for _, id := range ids {
		table.Set(id, Chunk{})
	}
	for _, from := range []dfs.ChunkID{0, 1, 2, 3, 62, 63, 64, 66, 127, 128, 129, 999, 1000, 1001, 1<<64 - 1} {
		at, _ := slices.BinarySearch(ids, from)
		for _, limit := range []int{1, 3, 100} {
			var got []dfs.ChunkID
			table.Ascend(from, func(id dfs.ChunkID, _ *Chunk) bool {
				got = append(got, id)
				return len(got) < limit
			})
			if want := ids[at:min(len(ids), at+limit)]; !slices.Equal(got, want) {
				t.Errorf("from %d, %d of them: %v; want %v", from, limit, got, want)
			}
		}
	}
}

// A page that has lost most of its chunks gives their memory back.
func TestChunkTableShrinks(t *testing.T) {
	table := NewTable()
	for id := range dfs.ChunkID(pageSlots) {
		table.Set(id, Chunk{})
	}
	for id := range dfs.ChunkID(pageSlots - 1) {
		table.Delete(id)
	}
	p, _ := table.pages.Get(0)
	if len(p.chunks) != 1 || cap(p.chunks) > 4 {
		t.Fatalf("one chunk is left in a page of %d with room for %d", len(p.chunks), cap(p.chunks))
	}
	table.Delete(pageSlots - 1)
	if table.pages.Len() != 0 || table.Len() != 0 {
		t.Fatalf("%d pages are left of nothing", table.pages.Len())
	}
}

// FuzzChunkReplicas adds, drops and damages replicas of more nodes than fit in
// place, and compares with plain sets. Copies of the chunk stay as they were.
func FuzzChunkReplicas(f *testing.F) {
	f.Add([]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10})
	f.Add([]byte{10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 22, 23, 24, 25, 26})
	f.Add([]byte{1, 2, 3, 4, 5, 6, 7, 41, 42, 5, 8, 9, 10, 21, 41, 1, 2})
	f.Fuzz(func(t *testing.T, steps []byte) {
		type moment struct {
			c                 Chunk
			replicas, damaged []NodeNum
		}
		var c Chunk
		var replicas, damaged []NodeNum
		var past []moment
		for _, step := range steps {
			num := NodeNum(1 + step%20)
			at, held := slices.BinarySearch(replicas, num)
			if c.HeldBy(num) != held {
				t.Fatalf("%v: held by %d: %v", c, num, !held)
			}
			switch step / 20 % 3 {
			case 0:
				if c.AddReplica(num) == held {
					t.Fatalf("%v: adding %d was new: %v", c, num, held)
				}
				if !held {
					replicas, damaged = slices.Insert(slices.Clone(replicas), at, num), withoutReplaced(damaged, num)
				}
			case 1, 2:
				if c.DropReplica(num) != held {
					t.Fatalf("%v: dropping %d was something: %v", c, num, !held)
				}
				if held {
					replicas = slices.Delete(slices.Clone(replicas), at, at+1)
				}
				if where, found := slices.BinarySearch(damaged, num); step/20%3 == 2 && held {
					c.AddDamaged(num)
					if !found {
						damaged = slices.Insert(slices.Clone(damaged), where, num)
					}
				}
			}
			past = append(past, moment{c, replicas, damaged})
			for _, m := range past {
				if !slices.Equal(m.c.Replicas(), m.replicas) || !slices.Equal(m.c.Damaged(), m.damaged) || m.c.ReplicaCount() != len(m.replicas) {
					t.Fatalf("it has %v and, damaged, %v; want %v and %v", m.c.Replicas(), m.c.Damaged(), m.replicas, m.damaged)
				}
			}
		}
	})
}

var stepsFlag = flag.Int("steps", 3000, "steps of the random test")

var seedFlag = flag.Uint64("seed", 0, "seed of the random test; 0 takes a new one")
