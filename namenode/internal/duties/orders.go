package duties

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/commands"
	"github.com/dfs-go/dfs-go/namenode/internal/reclaim"
	"github.com/dfs-go/dfs-go/namenode/internal/repair"
)

// maxOrderBytes bounds the JSON of the copies in the response to one heartbeat, and that of the
// trims. With the deletions they stay below the limit of the route.
const maxOrderBytes = 3 << 20

// orders are the copies and trims that a leader has ordered, until they are done or
// overdue. They are planned from one another, so they share a lock.
type orders struct {
	totals atomic.Pointer[orderTotals] // clients' chunks are placed by them, and must not wait for planning

	mu     sync.Mutex     // also held while more are planned
	copies *repair.Ledger // replicas that are being made
	trims  *repair.Trims  // replicas that are to go
}

// orderTotals is what is under way. It never changes.
type orderTotals struct {
	copies, trims int
	incoming      map[fsm.NodeNum]int64 // bytes of the copies
	ongoing       []repair.Copy
}

// stillToCopy returns the bytes that copies will yet take of a DataNode's free space. One that is reported
// stays in the totals until the next round of planning, but is no longer part of the free space. That is
// looked up only where it could make the node seem full.
func (t *orderTotals) stillToCopy(node *fsm.Node, chunkOf func(dfs.ChunkID) (fsm.Chunk, bool)) int64 {
	bytes := t.incoming[node.Num]
	if 2*bytes <= node.Free {
		return bytes
	}
	for i := range t.ongoing {
		c := &t.ongoing[i]
		if c.Target != node.Num {
			continue
		}
		if chunk, _ := chunkOf(c.Chunk.ID); slices.Contains(chunk.Replicas, node.Num) {
			bytes -= c.Chunk.Size
		}
	}
	return bytes
}

func newOrders(config Config) *orders {
	o := &orders{copies: repair.NewLedger(config.CopyTimeout), trims: repair.NewTrims(config.TrimAgain)}
	o.publish()
	return o
}

// publish updates the totals after a change. The caller holds mu.
func (o *orders) publish() {
	totals := &orderTotals{trims: o.trims.Outstanding(), ongoing: o.copies.Ongoing()}
	totals.copies, totals.incoming = o.copies.Incoming()
	o.totals.Store(totals)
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
	totals := d.orders.totals.Load()
	return totals.copies, totals.trims
}

// SetBatching notes whether a DataNode says that it copies and trims small chunks in batches.
func (d *Repair) SetBatching(num fsm.NodeNum, batches bool) {
	d.orders.mu.Lock()
	defer d.orders.mu.Unlock()
	d.orders.copies.SetBatching(num, batches)
}

// SetDisks notes on how many disks a DataNode copies at the same time.
func (d *Repair) SetDisks(num fsm.NodeNum, working int) {
	d.orders.mu.Lock()
	defer d.orders.mu.Unlock()
	d.orders.copies.SetDisks(num, working)
}

// Beat returns how long a DataNode may wait before its next heartbeat. Orders
// travel with the answers, so it is less while there are orders or may be some soon.
func (d *Duties) Beat() time.Duration {
	imminent := d.Repair.imminent() // first: the survey that ends it is stored before
	copies, trims := d.Repair.UnderWay()
	report := d.Repair.Surveyed()
	lacking := report != nil && (report.Under > report.Missing || report.Draining > 0)
	if copies+trims > 0 || len(d.queue.Pending().Open) > 0 || lacking || imminent || d.Stripes.busy.Load() {
		return min(d.config.RepairBeat, d.config.HeartbeatInterval)
	}
	return d.config.HeartbeatInterval
}

// Orders returns what a DataNode is to do. It is told only when this NameNode is
// known to lead still: of a copy once, of a trim again and again.
func (d *Duties) Orders(ctx context.Context, target fsm.NodeNum, incarnation uint64) []protocol.Order {
	due := d.dueOrders(ctx, target, incarnation)
	if d.reclaim.paused() { // what differs from this state may be the only replica of the lost history
		return slices.DeleteFunc(due, func(o protocol.Order) bool { return !o.Additive() })
	}
	return due
}

func (d *Duties) dueOrders(ctx context.Context, target fsm.NodeNum, incarnation uint64) []protocol.Order {
	now, ledger := time.Now(), d.Repair.orders
	if !d.queue.Waiting(d.running.Now(), target) && !ledger.waiting(target, now) && !d.Stripes.waiting(target) || d.ReadIndex(ctx) != nil || d.ctx.Err() != nil {
		return nil
	}
	view := d.Repair.view()
	orders := d.queue.Take(d.running.Now(), target, incarnation, d.builder())
	limit := maxOrderBytes / largestOrder(view.Nodes)
	ledger.mu.Lock()
	copies := ledger.copies.TakeUpTo(limit, target, incarnation, d.running.Now())
	trims := ledger.trims.TakeUpTo(limit, target, now, repair.KeepersIn(view))
	ledger.mu.Unlock()
	at := addresses(view.Nodes)
	orders = slices.Concat(orders, d.Stripes.take(target))
	for i := range copies {
		c := &copies[i]
		order := orderFor(protocol.OrderCopy, &c.Chunk)
		order.Sources = at.of(c.Sources)
		order.Urgent = c.Kind == repair.Under && len(c.Sources) == 1 // the sources are all live replicas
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

// builder returns the function that builds the commands of one response.
func (d *Duties) builder() func(*commands.Command) (protocol.Order, bool) {
	state := d.Freeze()
	return func(c *commands.Command) (protocol.Order, bool) {
		switch work := c.Work.(type) {
		case *reclaim.Order:
			order, ok := work.Build(state)
			d.reclaim.deleting(len(order.Chunks))
			return order, ok
		case *salvage:
			return work.build(), true
		case *verification:
			return orderFor(c.Kind, &work.chunk), true
		}
		return protocol.Order{}, false
	}
}

// NoteResults takes in what a heartbeat says of commands, as commands.Queue.Report does.
func (d *Duties) NoteResults(num fsm.NodeNum, heartbeat *protocol.HeartbeatRequest, fenced bool) {
	d.queue.Report(d.running.Now(), num, heartbeat, fenced)
}

// settle is commands.Settle that logs the failures.
func settle[W any](g *group, nodes []fsm.Node, check commands.Check[W]) []commands.Failure[W] {
	failures := commands.Settle(g.queue, g.running.Now(), nodes, check)
	logFailures(g, failures)
	return failures
}

func logFailures[W any](g *group, failures []commands.Failure[W]) {
	if len(failures) > 0 {
		first := &failures[0]
		g.logger.Warn("commands have failed and will be planned again", "count", len(failures), "kind", first.Kind, "datanode", g.nodeID(first.Node), "reason", first.Reason)
	}
}

// largestOrder bounds the JSON of an order to copy or to trim, in bytes.
func largestOrder(nodes []fsm.Node) int {
	const head, target = 128, 100 // without the ID and the URL of a target, but with its ticket
	longest := 0
	for i := range nodes {
		longest = max(longest, len(nodes[i].ID)+len(nodes[i].URL))
	}
	return head + min(len(nodes), dfs.MaxReplication)*(target+longest)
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
