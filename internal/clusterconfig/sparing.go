package clusterconfig

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// SparePeriod is how long a change to a value that keeps less spares what was stored before it.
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

// Spare follows a change of a key that has made t from before. If the new value keeps less, a period
// begins. A second such change begins it anew, and the first one's earlier value stays. A value that
// keeps as much as that ends the period.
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
