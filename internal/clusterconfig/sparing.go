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

// The table remembers such a change in a row of the cluster. Its key is that of the setting with
// earlierSuffix. Its value is the earlier value, a space, and the end of
// the period in Unix milliseconds.
const earlierSuffix = "/earlier"

// KeepsLess tells whether the cluster destroys something sooner with one value than with another.
func (k *Key) KeepsLess(value, than string) bool {
	return k.keeps != nil && k.keeps(k.Number(value)) < k.keeps(k.Number(than))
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

// Spare updates the grace period of a key after a change that has turned the table before into t. If the new value
// keeps less, a period begins. A second such change restarts the period, and keeps the first earlier value: after
// 7d, 2d, 1d the earlier value is 7d. A value that keeps at least as much as the earlier one ends the period.
func (t Table) Spare(key *Key, before Table, now time.Time) Table {
	was := before.Resolve(key)
	value := t.Resolve(key).Value
	earlier := was.Value
	if was.Earlier != "" && key.KeepsLess(earlier, was.Earlier) {
		earlier = was.Earlier
	}
	switch {
	case !key.KeepsLess(value, earlier):
		return t.withoutSparing(key)
	case !key.KeepsLess(value, was.Value):
		return t
	}
	row := dfs.ConfigValue{Key: key.Name + earlierSuffix, Value: fmt.Sprint(earlier, " ", now.Add(SparePeriod).UnixMilli())}
	next := append(t.withoutSparing(key), row)
	slices.SortFunc(next, dfs.ConfigValue.Compare)
	return next
}

// EndSparing drops the periods that are over, and those that a clock which was set back would prolong.
func (t Table) EndSparing(now time.Time) Table {
	for _, key := range Keys {
		earlier, until := t.sparing(key)
		if earlier != "" && (!now.Before(until) || until.Sub(now) > 2*SparePeriod) {
			t = t.withoutSparing(key)
		}
	}
	return t
}
