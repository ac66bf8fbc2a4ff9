package health

import (
	"testing"
	"time"
)

func TestSharedDisksCountOnce(t *testing.T) {
	const size, content = 1000 << 20, 600 << 20
	free := withChecksums(content)
	node := func(state string, fileSystems ...string) DataNode {
		n := DataNode{State: state, Writable: true}
		seen := make(map[string]bool)
		for _, id := range fileSystems {
			n.Disks = append(n.Disks, Disk{Capacity: size, Free: free, FileSystem: id})
			if !seen[id] {
				seen[id], n.Capacity, n.Free = true, n.Capacity+size, n.Free+free
			}
		}
		return n
	}
	unheard := DataNode{State: "up", Writable: true, Capacity: size, Free: free} // by a new leader
	for name, c := range map[string]struct {
		nodes             []DataNode
		raw, free, usable int64
	}{
		"a disk each":           {[]DataNode{node("up", "a"), node("up", "b"), node("up", "c")}, 3 * size, 3 * free, content},
		"one disk for all":      {[]DataNode{node("up", "a"), node("up", "a", "a"), node("up", "a")}, size, free, content / 3},
		"one shared, one own":   {[]DataNode{node("up", "a", "b"), node("up", "a", "c"), node("up", "a", "d")}, 4 * size, 4 * free, 4 * content / 3},
		"the other one is down": {[]DataNode{node("down", "a"), node("up", "a"), node("up", "b"), node("up", "c")}, 3 * size, 3 * free, content},
		"one is unheard":        {[]DataNode{unheard, node("up", "a"), node("up", "a")}, size, free, content / 3},
		"unheard, none shared":  {[]DataNode{unheard, node("up", "a"), node("up", "b")}, 3 * size, 3 * free, content},
		"an earlier version":    {[]DataNode{node("up", ""), node("up", ""), node("up", "")}, 3 * size, 3 * free, content},
	} {
		if got := CapacityOf(c.nodes, 3, nil, time.Time{}); got.Raw != c.raw || got.RawFree != c.free || got.UsableFree != c.usable {
			t.Errorf("%s: %+v", name, got)
		}
		if shares := FreeShares(c.nodes); c.raw == size && shares[0] != free/3 {
			t.Errorf("%s: the shares are %d", name, shares)
		}
	}
}
