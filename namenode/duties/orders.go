package duties

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/repair"
)

// orders are the copies and trims that a leader has ordered, until they are done or
// overdue. They are planned from one another, so they share a lock.
type orders struct {
	mu     sync.Mutex     // also held while more are planned
	copies *repair.Ledger // replicas that are being made
	trims  *repair.Trims  // replicas that are to go
}

func newOrders(config Config) *orders {
	return &orders{copies: repair.NewLedger(config.CopyTimeout), trims: repair.NewTrims(config.TrimAgain)}
}

// ongoing returns the copies that are under way.
func (o *orders) ongoing() []repair.Copy {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.copies.Ongoing()
}

func (o *orders) doomed() repair.Doomed {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.trims.Doomed()
}

// waiting tells whether there is something to tell a DataNode.
func (o *orders) waiting(target fsm.NodeNum, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.copies.Waiting(target) || o.trims.Waiting(target, now)
}

// UnderWay returns how many copies and trims have been ordered and are not
// reported yet.
func (d *Repair) UnderWay() (copies, trims int) {
	d.orders.mu.Lock()
	defer d.orders.mu.Unlock()
	return len(d.orders.copies.Ongoing()), d.orders.trims.Outstanding()
}

// Beat returns how long a DataNode may wait before its next heartbeat. Orders
// travel with the answers, so it is less while there are orders or may be some soon.
func (d *Duties) Beat() time.Duration {
	copies, trims := d.Repair.UnderWay()
	report := d.Repair.Surveyed()
	lacking := report != nil && (report.Under > report.Missing || report.Draining > 0)
	if copies+trims > 0 || d.reclaim.underWay.Load() || lacking || d.Repair.someoneSuspect() {
		return min(d.config.RepairBeat, d.config.HeartbeatInterval)
	}
	return d.config.HeartbeatInterval
}

// Orders returns what a DataNode is to do. It is told only when this NameNode is
// known to lead still: of a copy once, of a trim again and again.
func (d *Duties) Orders(ctx context.Context, target fsm.NodeNum, incarnation uint64) []protocol.Order {
	now, ledger := time.Now(), d.Repair.orders
	if !ledger.waiting(target, now) && !d.reclaim.waiting(target) || d.ReadIndex(ctx) != nil || d.ctx.Err() != nil {
		return nil
	}
	view := d.Repair.view()
	ledger.mu.Lock()
	copies := ledger.copies.Take(target, incarnation, now)
	trims := ledger.trims.Take(target, now, repair.KeepersIn(view))
	ledger.mu.Unlock()
	at := addresses(view.Nodes)
	orders := d.reclaim.take(target)
	for i := range copies {
		c := &copies[i]
		order := orderFor(protocol.OrderCopy, &c.Chunk)
		order.Sources = at.of(c.Sources)
		orders = append(orders, order)
	}
	for i := range trims {
		t := &trims[i]
		order := orderFor(protocol.OrderTrim, &t.Chunk)
		order.Keepers, order.Keep = at.of(t.Keepers), t.Wanted
		orders = append(orders, order)
	}
	return orders
}

func orderFor(kind string, chunk *fsm.Chunk) protocol.Order {
	return protocol.Order{Kind: kind, Chunk: chunk.ID, Size: chunk.Size, CRC32C: chunk.Checksum}
}

// addressBook is where the DataNodes are.
type addressBook map[fsm.NodeNum]protocol.Target

func addresses(nodes []fsm.Node) addressBook {
	book := make(addressBook, len(nodes))
	for i := range nodes {
		book[nodes[i].Num] = protocol.Target{ID: nodes[i].ID, URL: nodes[i].URL}
	}
	return book
}

// of leaves out those that are not known any more.
func (b addressBook) of(nums []fsm.NodeNum) []protocol.Target {
	targets := make([]protocol.Target, 0, len(nums))
	for _, num := range nums {
		if target, known := b[num]; known {
			targets = append(targets, target)
		}
	}
	return targets
}
