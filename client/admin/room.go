package admin

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Room is the bytes of all DataNodes together. Usable is how many of files still fit, with three replicas.
type Room struct {
	Capacity int64 `json:"capacity"`
	Used     int64 `json:"used"`
	Free     int64 `json:"free"`
	Usable   int64 `json:"usable_free"`
}

// RoomOf adds up what Client.Nodes returns.
func RoomOf(nodes []Node) (r Room) {
	var free []int64
	for _, n := range nodes {
		if n.State != "down" {
			r.Capacity, r.Used = r.Capacity+n.Capacity, r.Used+n.Used
		}
		if n.State == "up" && n.Writable {
			r.Free, free = r.Free+n.Free, append(free, n.Free)
		}
	}
	// A DataNode holds one replica of a chunk at most, so the others must hold the rest.
	slices.Sort(free)
	r.Usable = r.Free
	for replicas, rest := min(dfs.DefaultReplication, len(free)), r.Free; replicas > 0; replicas-- {
		r.Usable = min(r.Usable, rest/int64(replicas))
		rest, free = rest-free[len(free)-1], free[:len(free)-1]
	}
	return r
}
