package duties

import (
	"cmp"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

const (
	leaseInterval = 250 * time.Millisecond
	trashInterval = time.Second
)

// leases ends those without a sign of life. It measures on this leader's monotonic clock, from
// when it first saw the last sign. So a lease never ends early, and a new leader gives each its
// full time.
type leases struct {
	*group
	seen map[fsm.ExpireLease]time.Time
}

func (d *leases) round() { d.expire(time.Now) }

func (d *leases) expire(clock func() time.Time) {
	var over []fsm.ExpireLease
	seen := make(map[fsm.ExpireLease]time.Time)
	d.Read(func(s *fsm.State) {
		now := clock() // not before the state is at hand
		for l := range s.Leases {
			sign := fsm.ExpireLease{Token: l.Token, Renewals: l.Renewals}
			if seen[sign] = cmp.Or(d.seen[sign], now); now.Sub(seen[sign]) > time.Duration(l.Seconds)*time.Second {
				over = append(over, sign)
			}
		}
	})
	d.seen = seen
	for _, command := range over {
		if _, ok := d.Try("expiry of a lease", &command); !ok {
			return
		}
	}
}

// trash deletes for good what has been in the trash long enough, and holds no snapshots. It goes
// by the clock of the state, because leaders may change more often than once a day; but it
// believes no more of that clock than has passed on its own since it began.
type trash struct {
	*group
	keep  time.Duration
	began time.Time
	after string // up to here there is only what holds snapshots
}

func (d *trash) round() { d.expire(time.Now()) }

func (d *trash) expire(now time.Time) {
	d.began = cmp.Or(d.began, now)
	cutoff := min(d.clock().UnixMilli(), d.began.Add(now.Sub(d.began)).UnixMilli()) - d.keep.Milliseconds()
	for {
		var command fsm.EmptyTrash
		last := d.after
		d.Read(func(s *fsm.State) {
			s.TrashAfter(d.after, func(item *fsm.Trashed) bool {
				if item.Deleted > cutoff {
					return false
				}
				if last = item.ID; item.Usage.Snapshots == 0 {
					command.IDs = append(command.IDs, item.ID)
				}
				return len(command.IDs) < fsm.MaxEmpty
			})
		})
		if len(command.IDs) == 0 {
			d.after = last
			return
		}
		if _, ok := d.Try("expiry of the trash", &command); !ok {
			return
		}
	}
}
