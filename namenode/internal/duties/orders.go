package duties

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/commands"
	"github.com/dfs-go/dfs-go/namenode/internal/reclaim"
	"github.com/dfs-go/dfs-go/namenode/internal/repair"
	"github.com/dfs-go/dfs-go/namenode/internal/striping"
)

// maxOrderBytes bounds the JSON of the copies in the response to one heartbeat, and that of the
// trims. With the deletions they stay below the limit of the route.
const maxOrderBytes = 3 << 20

// maxStripeOrders bounds the commands about stripes in one response.
const maxStripeOrders = 64

// orders are the trims that a leader has ordered.
type orders struct {
	mu    sync.Mutex    // also held while more are planned
	trims *repair.Trims // replicas that are to go
}

func newOrders(config Config) *orders { return &orders{trims: repair.NewTrims(config.TrimAgain)} }

func (o *orders) doomed() repair.Doomed {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.trims.Doomed()
}

// waiting tells whether there is something to tell a DataNode.
func (o *orders) waiting(target fsm.NodeNum, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.trims.Waiting(target, now)
}

// UnderWay returns how many copies and trims have been ordered and are not
// reported yet.
func (d *Repair) UnderWay() (copies, trims int) {
	d.orders.mu.Lock()
	defer d.orders.mu.Unlock()
	return d.queue.Pending().Count(protocol.OrderCopy), d.orders.trims.Outstanding()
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
	if !d.queue.Waiting(d.running.Now(), target) && !ledger.waiting(target, now) || d.ReadIndex(ctx) != nil || d.ctx.Err() != nil {
		return nil
	}
	view := d.Repair.view()
	orders := d.queue.Take(d.running.Now(), target, incarnation, d.builder())
	limit := maxOrderBytes / largestOrder(view.Nodes)
	ledger.mu.Lock()
	trims := ledger.trims.TakeUpTo(limit, target, now, repair.KeepersIn(view))
	ledger.mu.Unlock()
	at := addresses(view.Nodes)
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
	nodes := state.Nodes()
	at := addresses(nodes)
	copies, stripes := maxOrderBytes/largestOrder(nodes), maxStripeOrders
	return func(c *commands.Command) (protocol.Order, bool) {
		switch work := c.Work.(type) {
		case *repair.Copy:
			order := orderFor(c.Kind, &work.Chunk)
			order.Sources = at.of(work.Sources)
			order.Urgent = work.Kind == repair.Under && len(work.Sources) == 1 // the sources are all live replicas
			copies--
			return order, copies >= 0
		case *striping.Task:
			if stripes == 0 || len(c.Trims) > 0 && d.Stripes.outdated.Load() {
				break
			}
			stripes--
			return work.Build(state)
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
	const head, target = 152, 100 // without the ID and the URL of a target, but with its ticket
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
