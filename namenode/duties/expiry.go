package duties

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

const trashInterval = time.Second

// trash deletes for good what has been in the trash long enough, and holds no snapshots.
type trash struct {
	*group
	after string // up to here there is only what holds snapshots
}

func (d *trash) round() {
	now, known := d.timeOfExpiry()
	if !known || !d.knowsSettings() {
		return
	}
	cutoff := now.Add(-d.settings().TrashExpiry).UnixMilli()
	for {
		var command fsm.EmptyTrash
		last := d.after
		d.Read(func(s *fsm.State) {
			// Dates from before the clock was set are wrong, so the period starts anew then.
			if s.ClockSetAt().UnixMilli() > cutoff {
				return
			}
			s.TrashAfter(d.after, func(item *fsm.Trashed) bool {
				if future := item.Deleted > s.Clock().UnixMilli(); item.Deleted > cutoff && !future {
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
