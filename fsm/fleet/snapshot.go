package fleet

import (
	"fmt"
	"math"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/document"
)

// Code writes the rows into a snapshot, or reads them into an empty Table.
func (t *Table) Code(x *document.Coder) {
	x.Section("nodes", func() {
		t.Rows.Scan(func(_ chunk.NodeNum, n *Row) bool {
			n.code(x)
			return x.Good()
		})
	}, func() error {
		n := new(Row)
		if n.code(x); !x.Good() {
			return nil // x has the fault
		}
		if _, twice := t.Rows.Load(n.Num, n); twice {
			return document.ErrTwice
		}
		if n.Forgotten {
			return nil
		}
		if _, twice := t.ByID.Load(n.ID, n.Num); twice {
			return document.ErrTwice
		}
		return nil
	})
}

func (n *Row) code(x *document.Coder) {
	for x.Fields() {
		document.Positive(x, "num", &n.Num, chunk.MaxNodes-1)
		document.Text(x, "id", &n.ID)
		document.Text(x, "url", &n.URL)
		document.Text(x, "rack", &n.Rack)
		document.Text(x, "instance", &n.Instance)
		document.Number(x, "incarnation", &n.Incarnation, math.MaxUint64)
		document.Number(x, "seq", &n.Seq, math.MaxUint64)
		document.Int(x, "capacity", &n.Capacity)
		document.Int(x, "used", &n.Used)
		document.Int(x, "free", &n.Free)
		document.Bool(x, "writable", &n.Writable)
		document.Number(x, "liveness", &n.Liveness, uint64(Down))
		document.Number(x, "service", &n.Service, uint64(Drained))
		document.Int(x, "last_heartbeat_ms", &n.LastHeartbeat)
		document.Int(x, "count", &n.Count)
		document.Int(x, "held", &n.Held)
		document.Hex(x, "digest", &n.Digest, document.IDDigits)
		document.Bool(x, "inventoried", &n.Inventoried)
		document.SomeBool(x, "healed", &n.Healed)
		document.SomeBool(x, "forgotten", &n.Forgotten)
		document.SomeInt(x, "maintenance_until_ms", &n.MaintenanceUntil)
		document.SomeInt(x, "restart_until_ms", &n.RestartUntil)
		if x.Reads() || n.Forgotten {
			document.Hex(x, "swept", &n.Swept, document.IDDigits)
		}
	}
}

// Validate checks the rows of a snapshot. bounded says that it is of level 2 or above.
func (t *Table) Validate(bounded bool) error {
	var fault error
	t.Rows.Scan(func(num chunk.NodeNum, n *Row) bool {
		mayBeHealed := n.Liveness == Down && !n.Forgotten
		switch {
		case num == 0 || num >= t.Next || num >= chunk.MaxNodes:
			fault = fmt.Errorf("DataNode number %d is not within the counter", num)
		case n.Liveness > Down || n.Service > Drained:
			fault = fmt.Errorf("DataNode number %d is in a state that is not known", num)
		case !bounded && (n.Healed || n.Forgotten):
			fault = fmt.Errorf("DataNode number %d is in a state that level 1 does not know", num)
		case n.Healed && !mayBeHealed, n.Swept > 0 && !n.Forgotten:
			fault = fmt.Errorf("DataNode number %d is healed or swept, and is not down or not forgotten", num)
		}
		return fault == nil
	})
	return fault
}
