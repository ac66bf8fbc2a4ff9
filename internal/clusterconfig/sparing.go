package clusterconfig

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// SparePeriod is the grace period after a setting is changed so that the cluster keeps less, such as a shorter
// trash-expiry. During that period the earlier value still protects what was stored before the change.
const SparePeriod = 10 * time.Minute

// The table remembers such a change in a row of the cluster. The row's key is the setting's name plus earlierSuffix.
// Its value is the earlier value, a space, and the end of the grace period in Unix milliseconds.
const earlierSuffix = "/earlier"

// KeepsLess tells whether the cluster destroys something sooner with the value a than with the value b.
func (k *Key) KeepsLess(a, b string) bool {
	return k.retention != nil && k.retention(k.Number(a)) < k.retention(k.Number(b))
}

// sparing returns the earlier value of a key and the end of its period, or "" if there is none.
func (t Table) sparing(key *Key) (earlier string, until time.Time) {
	for _, row := range t {
		if row.Key != key.Name+earlierSuffix {
			continue
		}
		value, end, _ := strings.Cut(row.Value, " ")
		if millis, err := strconv.ParseInt(end, 10, 64); err == nil {
			return value, time.UnixMilli(millis).UTC()
		}
	}
	return "", time.Time{}
}

func (t Table) withoutSparing(key *Key) Table {
	return t.without(func(row dfs.ConfigValue) bool { return row.Key == key.Name+earlierSuffix })
}

// Spare returns t with the grace period of a key updated. The tables before and t are those before and after a
// change. If the new value keeps less, a period begins. A second such change restarts the period, but the same value
// stays protected: after 7d, 2d, 1d it is 7d. A value that keeps at least as much as that one ends the period.
func (t Table) Spare(key *Key, before Table, now time.Time) Table {
	old := before.Resolve(key)
	newValue := t.Resolve(key).Value
	protected := old.Value
	if old.Earlier != "" && key.KeepsLess(old.Value, old.Earlier) { // a period is running already
		protected = old.Earlier
	}
	switch {
	case !key.KeepsLess(newValue, protected):
		return t.withoutSparing(key)
	case !key.KeepsLess(newValue, old.Value): // no further step down, so the running period goes on
		return t
	}
	until := now.Add(SparePeriod)
	row := dfs.ConfigValue{Key: key.Name + earlierSuffix, Value: fmt.Sprint(protected, " ", until.UnixMilli())}
	next := append(t.withoutSparing(key), row)
	slices.SortFunc(next, dfs.ConfigValue.Compare)
	return next
}

// EndSparing drops the grace periods that are over. It also drops a period whose end is implausibly far ahead, which
// means that the clock was set back.
func (t Table) EndSparing(now time.Time) Table {
	for _, key := range Keys {
		earlier, until := t.sparing(key)
		over := !now.Before(until)
		clockSetBack := until.Sub(now) > 2*SparePeriod
		if earlier != "" && (over || clockSetBack) {
			t = t.withoutSparing(key)
		}
	}
	return t
}
