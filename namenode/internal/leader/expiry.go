package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
)

const trashInterval = time.Second

// trashGrace is the grace period after a change of the setting trash-expiry. Items that were deleted up to Since keep
// the Earlier expiry, at most until Until. So shortening the setting by mistake deletes nothing at once. The zero
// value covers no item.
type trashGrace struct {
	Earlier      time.Duration
	Since, Until time.Time
}

func (s trashGrace) covers(deleted time.Time) bool {
	return !s.Since.IsZero() && !deleted.After(s.Since)
}

func trashGraceOf(settings *clusterconfig.Values) trashGrace {
	earlier, since, until := settings.Spared(clusterconfig.TrashExpiry)
	return trashGrace{Earlier: time.Duration(earlier), Since: since, Until: until}
}

// TrashExpires returns when an item of the trash expires.
func TrashExpires(settings *clusterconfig.Values, deleted time.Time) time.Time {
	expiry := settings.Duration(clusterconfig.TrashExpiry)
	if grace := trashGraceOf(settings); grace.covers(deleted) {
		extended := min(grace.Earlier, grace.Until.Sub(deleted))
		expiry = max(expiry, extended)
	}
	return deleted.Add(expiry)
}

// trash is the task that permanently deletes expired items of the trash. It leaves those that hold snapshots.
type trash struct {
	*group
	after      string // a cursor: all items up to this ID hold snapshots, and stay
	afterGrace string // a second cursor, which also passes the items that the grace period covers
}

func (d *trash) round() {
	now, known := d.timeOfExpiry()
	if !known || !d.self.SettingsComplete() {
		return
	}
	settings := d.settings()
	expiry, grace := settings.Duration(clusterconfig.TrashExpiry), trashGraceOf(settings)
	// First the items that are old by both the present and the earlier setting. Then, in a grace period, those that
	// are old by the present one and not covered.
	d.expire(&d.after, now.Add(-max(expiry, grace.Earlier)).UnixMilli(), trashGrace{})
	if grace.Earlier > expiry {
		d.expire(&d.afterGrace, now.Add(-expiry).UnixMilli(), grace)
	} else {
		d.afterGrace = ""
	}
}

// expire deletes the items after a cursor that were put into the trash up to cutoff, in Unix milliseconds. Items that
// hold snapshots or that grace covers stay. Once a batch has nothing to delete, it moves the cursor past that batch.
func (d *trash) expire(after *string, cutoff int64, grace trashGrace) {
	for {
		var command fsm.EmptyTrash
		last := *after
		d.Read(func(s *fsm.State) {
			// Dates from before the cluster's time was set may be wrong, so nothing expires for a full period after.
			if s.ClockSetAt().UnixMilli() > cutoff {
				return
			}
			s.TrashAfter(*after, func(item *fsm.Trashed) bool {
				deleted := time.UnixMilli(item.Deleted)
				if deleted.After(s.Clock()) { // dated before the time was set back
					deleted = s.ClockSetAt()
				}
				if deleted.UnixMilli() > cutoff {
					return false
				}
				last = item.ID
				if item.Usage.Snapshots == 0 && !grace.covers(deleted) {
					command.IDs = append(command.IDs, item.ID)
				}
				return len(command.IDs) < fsm.MaxEmpty
			})
		})
		if len(command.IDs) == 0 {
			*after = last
			return
		}
		if _, ok := d.Try("expiry of the trash", &command); !ok {
			return
		}
	}
}
