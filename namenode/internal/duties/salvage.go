package duties

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/striping"
)

const (
	salvageInterval = time.Second
	salvageBatch    = 64 // orders in one round
	// An attempt from the same sources is repeated after salvageRetry, then at doubling intervals.
	salvageRetry    = 10 * time.Second
	maxSalvageRetry = time.Hour
)

// salvager has DataNodes rebuild the chunks that neither a copy nor plain decoding brings back. It
// does nothing while no chunk is missing. A success shows as a replica, and repair goes on from there.
type salvager struct {
	*group
	repair *Repair
	disks  *Disks

	// Of the duty alone.
	next     time.Time
	attempts map[dfs.ChunkID]salvageAttempt

	mu     sync.Mutex
	orders map[fsm.NodeNum][]protocol.Order // that were not handed out yet
}

type salvageAttempt struct {
	sources string
	count   int
	again   time.Time
}

func (d *salvager) round() {
	now := time.Now()
	if report := d.repair.Surveyed(); report == nil || report.Missing == 0 {
		d.attempts = nil
		return
	}
	if now.Before(d.next) {
		return
	}
	state, disks := d.Freeze(), d.disks.reports()
	all := striping.Salvages(state, func(n *fsm.Node, size int64) bool {
		disk, heard := disks[n.Num]
		return heard && disk.failingSince.IsZero() && n.Free+disk.reserve > size
	})
	d.next = now.Add(surveyShare * time.Since(now))

	d.mu.Lock()
	defer d.mu.Unlock()
	attempts := make(map[dfs.ChunkID]salvageAttempt, len(all))
	ordered := 0
	for _, s := range all {
		id := s.Orders[0].Chunk
		attempt := d.attempts[id]
		if sources := sourcesOf(s.Orders); sources != attempt.sources {
			attempt = salvageAttempt{sources: sources}
		}
		target := s.Targets[attempt.count/len(s.Orders)%len(s.Targets)]
		if !now.Before(attempt.again) && ordered < salvageBatch && len(d.orders[target]) < salvageBatch {
			d.orders[target] = append(d.orders[target], s.Orders[attempt.count%len(s.Orders)])
			attempt.again = now.Add(min(salvageRetry<<min(attempt.count, 16), maxSalvageRetry))
			attempt.count++
			ordered++
		}
		attempts[id] = attempt
	}
	d.attempts = attempts
}

// sourcesOf names what orders read, so that a new source is tried at once.
func sourcesOf(orders []protocol.Order) string {
	var holders []dfs.NodeID
	for _, order := range orders {
		targets := slices.Clone(order.Sources)
		if order.Stripe != nil {
			for _, shard := range order.Stripe.Shards {
				targets = append(targets, shard.Holders...)
			}
		}
		for _, target := range targets {
			holders = append(holders, target.ID)
		}
	}
	slices.Sort(holders)
	return fmt.Sprint(orders[0].Twin, holders)
}

// add queues the orders of another duty, unless earlier ones still wait. They must destroy nothing either.
func (d *salvager) add(target fsm.NodeNum, orders []protocol.Order) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.orders[target]) == 0 {
		d.orders[target] = orders
	}
}

// take returns what a DataNode is to do. These orders destroy nothing, so a stale leader may give them.
func (d *salvager) take(target fsm.NodeNum) []protocol.Order {
	d.mu.Lock()
	defer d.mu.Unlock()
	orders := d.orders[target]
	delete(d.orders, target)
	return orders
}
