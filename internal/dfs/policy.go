package dfs

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// AttrStorage is the attribute of a directory that holds its StoragePolicy.
const AttrStorage = "storage-policy"

// Names of the settings of a StoragePolicy.
const (
	SettingRedundancy  = "redundancy"
	SettingEncodeAfter = "encode-after"
	SettingCompression = "compression"
	SettingDedup       = "dedup"
)

// setting describes one setting of a StoragePolicy.
type setting struct {
	name, defaultValue string
	// canonical validates a value, and returns its canonical spelling, which has no spaces.
	canonical func(value string) (string, error)
}

var settings = []setting{
	{SettingRedundancy, Copies(DefaultReplication).String(), func(value string) (string, error) {
		r, err := ParseRedundancy(value)
		return r.String(), err
	}},
	{SettingEncodeAfter, (24 * time.Hour).String(), func(value string) (string, error) {
		after, err := time.ParseDuration(value)
		if err != nil || after < 0 {
			return "", Errorf(Invalid, "%.40q is not a time to wait: write it like 0s, 15m or 24h", value)
		}
		return after.String(), nil
	}},
	toggle(SettingCompression, "zstd"),
	toggle(SettingDedup, "on"),
}

// toggle returns a setting with two values: "off", which is the default, and the value given as on.
func toggle(name, on string) setting {
	return setting{name, "off", func(value string) (string, error) {
		if value != on && value != "off" {
			return "", Errorf(Invalid, "%s can be %s or off, not %.40q", name, on, value)
		}
		return value, nil
	}}
}

// SettingNames returns the names of all settings, in the order in which they are shown.
func SettingNames() (names []string) {
	for _, s := range settings {
		names = append(names, s.name)
	}
	return names
}

// StoragePolicy says how the files below a directory are stored. It maps the names of settings to validated values.
// A setting that it leaves out is inherited from the directories above. It is immutable, and nil sets nothing.
type StoragePolicy map[string]string

// NewStoragePolicy validates the values of settings, and returns them in their canonical spelling. Errors: Invalid.
func NewStoragePolicy(values map[string]string) (StoragePolicy, error) {
	policy := make(StoragePolicy, len(values))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		at := slices.IndexFunc(settings, func(s setting) bool { return s.name == name })
		if at < 0 {
			return nil, Errorf(Invalid, "a storage policy has no setting %.40q; there are %s", name, strings.Join(SettingNames(), ", "))
		}
		value, err := settings[at].canonical(values[name])
		if err != nil {
			return nil, err
		}
		policy[name] = value
	}
	return policy, nil
}

// StoragePolicy returns the policy among the attributes of a directory, nil for none. Errors:
// Invalid, for an attribute of that name which is no policy.
func (a Attributes) StoragePolicy() (StoragePolicy, error) {
	text, there := a.Get(AttrStorage)
	if !there {
		return nil, nil
	}
	return ParseStoragePolicy(text)
}

// WithStoragePolicy returns the attributes with their policy replaced by p, or removed if p is empty. It returns them
// unchanged if p would make them too large.
func (a Attributes) WithStoragePolicy(p StoragePolicy) Attributes {
	if len(p) == 0 {
		return a.Without(AttrStorage)
	}
	all := maps.Collect(a.All())
	all[AttrStorage] = p.String()
	changed, err := NewAttributes(all)
	if err != nil {
		return a
	}
	return changed
}

// ParseStoragePolicy reads what String writes. Errors: Invalid.
func ParseStoragePolicy(text string) (StoragePolicy, error) {
	values := make(map[string]string)
	for field := range strings.SplitSeq(text, " ") {
		name, value, hasValue := strings.Cut(field, "=")
		if _, twice := values[name]; twice || !hasValue {
			return nil, Errorf(Invalid, "%.80q is not a storage policy; set one with 'dfs policy set'", text)
		}
		values[name] = value
	}
	return NewStoragePolicy(values)
}

// String writes the value of AttrStorage, like "encode-after=1h0m0s redundancy=4+2".
func (p StoragePolicy) String() string {
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		fields = append(fields, name+"="+p[name])
	}
	return strings.Join(fields, " ")
}

// Over returns the effective policy: the settings of p, and the inherited ones that p leaves out.
func (p StoragePolicy) Over(inherited StoragePolicy) StoragePolicy {
	if len(p) == 0 {
		return inherited
	}
	all := make(StoragePolicy, len(settings))
	maps.Copy(all, inherited)
	maps.Copy(all, p)
	return all
}

// Weakens tells whether both policies set a redundancy, and that of p survives fewer losses.
func (p StoragePolicy) Weakens(floor StoragePolicy) bool {
	bothSet := p[SettingRedundancy] != "" && floor[SettingRedundancy] != ""
	return bothSet && p.Redundancy().Parity < floor.Redundancy().Parity
}

// WithRedundancyOf returns p with the redundancy that other sets, or with none.
func (p StoragePolicy) WithRedundancyOf(other StoragePolicy) StoragePolicy {
	changed := make(StoragePolicy)
	maps.Copy(changed, p)
	delete(changed, SettingRedundancy)
	if redundancy := other[SettingRedundancy]; redundancy != "" {
		changed[SettingRedundancy] = redundancy
	}
	return changed
}

// Value returns the value of a setting, or else its default; "" for an unknown name.
func (p StoragePolicy) Value(name string) string {
	for _, s := range settings {
		if s.name == name {
			return cmp.Or(p[name], s.defaultValue)
		}
	}
	return ""
}

// Redundancy returns the setting redundancy. For an erasure code, Data is only an upper bound of the data shards.
func (p StoragePolicy) Redundancy() Redundancy {
	r, _ := ParseRedundancy(p.Value(SettingRedundancy)) // it was checked
	return r
}

// EncodeAfter returns for how long a file must be unchanged before it is erasure-coded.
func (p StoragePolicy) EncodeAfter() time.Duration {
	after, _ := time.ParseDuration(p.Value(SettingEncodeAfter)) // it was checked
	return after
}

// EncodesEarly tells whether files are erasure-coded before EncodeAfter when space is short. They are only if the
// policy does not set encode-after: an explicit value is always honoured.
func (p StoragePolicy) EncodesEarly() bool { return p[SettingEncodeAfter] == "" }

// Compresses tells whether new chunks are to be compressed.
func (p StoragePolicy) Compresses() bool { return p[SettingCompression] == "zstd" }

// Dedup tells whether new files are to share the chunks that they have in common.
func (p StoragePolicy) Dedup() bool { return p[SettingDedup] == "on" }
