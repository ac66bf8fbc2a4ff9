package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
)

const trashInterval = time.Second

// sparing is the grace period after a change of the setting trash-expiry. Items that were deleted up to Since keep
// the Earlier expiry, at most until Until. So shortening the setting by mistake deletes nothing at once. The zero
// value covers no item.
type sparing struct {
	Earlier      time.Duration
	Since, Until time.Time
}

func (s sparing) covers(deleted time.Time) bool { return !s.Since.IsZero() && !deleted.After(s.Since) }

func sparedTrash(settings *clusterconfig.Values) sparing {
	earlier, since, until := settings.Spared(clusterconfig.TrashExpiry)
	return sparing{Earlier: time.Duration(earlier), Since: since, Until: until}
}

// TrashExpires returns when an item of the trash expires.
func TrashExpires(settings *clusterconfig.Values, deleted time.Time) time.Time {
	expiry := settings.Duration(clusterconfig.TrashExpiry)
	if spared := sparedTrash(settings); spared.covers(deleted) {
		expiry = max(expiry, min(spared.Earlier, spared.Until.Sub(deleted)))
	}
	return deleted.Add(expiry)
}

// trash is the task that permanently deletes expired items of the trash. It leaves those that hold snapshots.
type trash struct {
	*group
	after       string // a cursor: all items up to this ID hold snapshots, and stay
	afterSpared string // a second cursor, which also passes the items in a grace period
}

func (d *trash) round() {
	now, known := d.timeOfExpiry()
	if !known || !d.self.SettingsComplete() {
		return
	}
	settings := d.settings()
	expiry, spared := settings.Duration(clusterconfig.TrashExpiry), sparedTrash(settings)
	// First the items that are old by both the present and the earlier setting. Then, in a grace period, those that
	// are old by the present one and not covered.
	d.expire(&d.after, now.Add(-max(expiry, spared.Earlier)).UnixMilli(), sparing{})
	if spared.Earlier > expiry {
		d.expire(&d.afterSpared, now.Add(-expiry).UnixMilli(), spared)
	} else {
		d.afterSpared = ""
	}
}

// expire deletes what follows a cursor, was deleted up to cutoff, and is not spared. It moves the
// cursor past what stays.
func (d *trash) expire(after *string, cutoff int64, spared sparing) {
	for {
		var command fsm.EmptyTrash
		last := *after
		d.Read(func(s *fsm.State) {
			// Dates from before the clock was set are wrong, so the period starts anew then.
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
				if last = item.ID; item.Usage.Snapshots == 0 && !spared.covers(deleted) {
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
