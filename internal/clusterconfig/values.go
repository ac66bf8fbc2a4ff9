package clusterconfig

import (
	"cmp"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// Values are the settings in force on one node at one moment. They never change, so a task that
// keeps them for a round sees one value of each setting.
type Values struct {
	values []value // in the order of Keys
}

type value struct {
	text   string // canonical
	number int64

	earlier     string // before a change that keeps less; "" outside its grace period
	sparedUntil time.Time
}

// Defaults returns the values of a cluster in which nothing is set.
func Defaults() *Values { return LocalValues(new(health.LocalSettings)) }

// LocalValues returns the values that a node was given, and the defaults of the others.
func LocalValues(local *health.LocalSettings) *Values {
	values := make([]value, len(Keys))
	for i, key := range Keys {
		text := cmp.Or(localValue(local, key), key.Default)
		values[i] = value{text: text, number: key.Number(text)}
	}
	return &Values{values}
}

// ValuesOn is Key.ValueOn for all Keys, with their grace periods.
func ValuesOn(node string, local *health.LocalSettings, all []health.Setting) *Values {
	values := make([]value, len(Keys))
	for i, key := range Keys {
		setting := key.settingIn(all)
		text := key.ValueOn(node, local, all)
		// During a grace period the earlier value stays in force, unless the key's task applies it by age itself.
		inGracePeriod := setting.Earlier != "" && key.KeepsLess(text, setting.Earlier)
		if inGracePeriod && !key.sparesByAge {
			text = setting.Earlier
		}
		values[i] = value{text: text, number: key.Number(text), earlier: setting.Earlier, sparedUntil: setting.SparedUntil}
	}
	return &Values{values}
}

// With returns a copy in which a key has another canonical value.
func (v *Values) With(key *Key, text string) *Values {
	values := slices.Clone(v.values)
	values[key.index].text = text
	values[key.index].number = key.Number(text)
	return &Values{values}
}

// Duration returns a setting that is a duration.
func (v *Values) Duration(key *Key) time.Duration { return time.Duration(v.Number(key)) }

// Number returns a setting that is a count, or a size in bytes.
func (v *Values) Number(key *Key) int64 { return v.values[key.index].number }

// Bool returns a setting that is true or false.
func (v *Values) Bool(key *Key) bool { return v.Number(key) == 1 }

// Text returns any setting in its canonical form, and "" for None.
func (v *Values) Text(key *Key) string {
	if text := v.values[key.index].text; text != None {
		return text
	}
	return ""
}

// Spared returns the Number that a key had before a change that keeps less, and the start and end of the grace period
// of that change. Outside a grace period, all results are zero.
func (v *Values) Spared(key *Key) (earlier int64, since, until time.Time) {
	value := v.values[key.index]
	if value.earlier == "" {
		return 0, time.Time{}, time.Time{}
	}
	return key.Number(value.earlier), value.sparedUntil.Add(-SparePeriod), value.sparedUntil
}
