package fleet

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds of the table. They hold from level 2 on; at level 1, only the range of chunk.NodeNum limits the DataNodes.
// docs/decisions/0024-bounds-of-the-state.md explains the numbers.
const (
	// Max bounds the DataNodes, because most of a leader's work goes through all of them.
	Max = 1 << 12
	// MaxUnaddressed bounds the DataNodes that register without an address, because nobody has verified that
	// they exist.
	MaxUnaddressed = 1 << 8
)

// Registration is what a DataNode says of itself when it starts.
type Registration struct {
	ID          dfs.NodeID
	URL         string
	Rack        string
	Instance    string // the random ID of its directory
	Incarnation uint64 // counts its starts from that directory
}

// Register makes a DataNode known, or takes note of a new start or another address, and returns
// its number. bounded says that Max and MaxUnaddressed hold, as they do from level 2 on.
func (t *Table) Register(r *Registration, clock int64, bounded bool) (chunk.NodeNum, error) {
	num, known := t.ByID.Get(r.ID)
	if !known {
		return t.add(r, clock, bounded)
	}
	old, _ := t.Rows.Get(num)
	newDirectory := r.Instance != old.Instance // a new directory counts its starts from the beginning
	if r.Incarnation < old.Incarnation && !newDirectory {
		return 0, dfs.Errorf(dfs.Conflict, "DataNode %s: a newer process has registered with this ID", r.ID)
	}
	changed := *old
	if r.Incarnation > old.Incarnation || newDirectory { // a new process, which has reported nothing yet
		changed.Incarnation = r.Incarnation
		changed.Seq = 0
		changed.Inventoried = false
	}
	changed.URL, changed.Rack, changed.Instance = r.URL, r.Rack, r.Instance
	t.Rows.Set(num, &changed)
	return num, nil
}

func (t *Table) add(r *Registration, clock int64, bounded bool) (chunk.NodeNum, error) {
	if err := t.mayRegister(r.URL, bounded); err != nil {
		return 0, err
	}
	num := t.freeNumber(bounded)
	if num == 0 {
		return 0, dfs.Errorf(dfs.OverLimit, "%d DataNodes are registered, which is the limit; remove unused ones first: dfs admin forget NODE", chunk.MaxNodes-1)
	}
	t.Rows.Set(num, &Row{
		Num: num, ID: r.ID, URL: r.URL, Rack: r.Rack, Instance: r.Instance,
		Incarnation: r.Incarnation, LastHeartbeat: clock,
		Liveness: Suspect, // until its first report says how much free space it has
	})
	t.ByID.Set(r.ID, num)
	return num, nil
}

// freeNumber returns a number for a new row, or 0 if there is none. It advances t.Next while there are numbers that
// were never used. After that it reuses the number of a deleted row, to which nothing refers any more.
func (t *Table) freeNumber(bounded bool) chunk.NodeNum {
	if t.Next < chunk.MaxNodes {
		t.Next++
		return t.Next - 1
	}
	if !bounded {
		return 0 // level 1 never deletes a row, so there is no gap
	}
	free := chunk.NodeNum(1) // the scan finds the first gap in the numbers
	t.Rows.Scan(func(num chunk.NodeNum, _ *Row) bool {
		if num != free {
			return false
		}
		free++
		return true
	})
	if free >= chunk.MaxNodes {
		return 0
	}
	return free
}

// mayRegister refuses a new DataNode that would exceed Max or MaxUnaddressed.
func (t *Table) mayRegister(url string, bounded bool) error {
	if !bounded {
		return nil
	}
	if t.Rows.Len() >= Max {
		return dfs.Errorf(dfs.OverLimit, "%d DataNodes are registered, which is the limit; remove unused ones first: dfs admin forget NODE", t.Rows.Len())
	}
	if url != "" {
		return nil
	}
	unaddressed := 0
	t.Rows.Scan(func(_ chunk.NodeNum, n *Row) bool {
		if n.URL == "" {
			unaddressed++
		}
		return true
	})
	if unaddressed >= MaxUnaddressed {
		return dfs.Errorf(dfs.OverLimit, "%d DataNodes without an address are registered, which is the limit; remove unused ones first: dfs admin forget NODE", unaddressed)
	}
	return nil
}
