package fsm

import (
	"math"
	"slices"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// configTable is the settings of the cluster. Package clusterconfig gives them their meaning; the
// state machine only looks for noSelfService and plainTraffic.
type configTable struct {
	revision uint64            // counts the changes
	values   []dfs.ConfigValue // in order; replaced, never changed
}

// plainBackups turns the compression of scheduled backups off. An upgrade stores it in a cluster that has never
// compressed them, because the new default would change the format under the programs that read the backups.
var plainBackups = dfs.ConfigValue{Key: "backup-compress", Value: "false"}

// keptTrash keeps a full quota from purging the trash. An upgrade to level 12 stores it in a cluster that has had a
// trash. Level 13 has no such setting.
var keptTrash = dfs.ConfigValue{Key: "trash-purge-on-quota", Value: "false"}

// setUnlessSet adds a value, unless the table has one for its key or is full.
func (t *configTable) setUnlessSet(v dfs.ConfigValue) {
	i, found := slices.BinarySearchFunc(t.values, v, dfs.ConfigValue.Compare)
	if found || len(t.values) >= dfs.MaxConfigValues {
		return
	}
	t.values = slices.Insert(slices.Clone(t.values), i, v)
	t.revision++
}

// remove drops the values of a key.
func (t *configTable) remove(key string) {
	rest := slices.DeleteFunc(slices.Clone(t.values), func(v dfs.ConfigValue) bool { return v.Key == key })
	if len(rest) < len(t.values) {
		t.values = append([]dfs.ConfigValue(nil), rest...) // nil if none is left, as in a table read from a snapshot
		t.revision++
	}
}

// SetConfig replaces all settings of the cluster.
type SetConfig struct {
	Revision uint64 // of the settings that the caller has read; the command fails if they have changed since
	Values   []dfs.ConfigValue
}

func (c *SetConfig) code(x *codec.Coder) {
	x.Uint(&c.Revision)
	codec.ListUpTo(x, &c.Values, dfs.MaxConfigValues, func(v *dfs.ConfigValue, x *codec.Coder) {
		codec.Text(x, &v.Role, dfs.MaxConfigValue)
		codec.Text(x, &v.Node, dfs.MaxConfigValue)
		codec.Text(x, &v.Key, dfs.MaxConfigValue)
		codec.Text(x, &v.Value, dfs.MaxConfigValue)
		x.Bool(&v.Overridden)
	})
}

func (c *SetConfig) apply(tx *transaction) (Result, error) {
	if c.Revision != tx.config.revision {
		return Result{}, dfs.Errorf(dfs.Conflict, "the settings were changed meanwhile; try again")
	}
	for i := range c.Values {
		if err := checkConfigValue(c.Values[:i], c.Values[i]); err != nil {
			return Result{}, err
		}
	}
	tx.config = configTable{revision: c.Revision + 1, values: append([]dfs.ConfigValue(nil), c.Values...)}
	tx.settleTraffic() // the setting encrypt-traffic may have changed
	return Result{}, nil
}

// checkConfigValue validates v as the next value of the table, after the sorted values in before.
func checkConfigValue(before []dfs.ConfigValue, v dfs.ConfigValue) error {
	if len(before) >= dfs.MaxConfigValues {
		return dfs.Errorf(dfs.TooLarge, "a cluster stores at most %d values of settings", dfs.MaxConfigValues)
	}
	if len(before) > 0 && before[len(before)-1].Compare(v) >= 0 {
		return dfs.Errorf(dfs.Invalid, "the settings are out of order")
	}
	isBad := func(text string) bool { return len(text) > dfs.MaxConfigValue || !utf8.ValidString(text) }
	if slices.ContainsFunc([]string{v.Role, v.Node, v.Key, v.Value}, isBad) {
		return dfs.Errorf(dfs.Invalid, "a setting must be UTF-8 of at most %d bytes", dfs.MaxConfigValue)
	}
	return nil
}

// Config returns the settings of the cluster, which must not be changed, and their revision. That
// is 0 until they are first stored.
func (s *State) Config() (values []dfs.ConfigValue, revision uint64) {
	return s.config.values, s.config.revision
}

// The remaining functions write and read the table in Raft snapshots.

func (t *configTable) codeHeader(x *document.Coder) {
	document.SomeNumber(x, "config_revision", &t.revision, math.MaxUint64)
}

func (t *configTable) code(x *document.Coder) {
	if !x.Optional("config", len(t.values) > 0) {
		return
	}
	all := func(yield func(*dfs.ConfigValue) bool) {
		for _, v := range t.values {
			if !yield(&v) {
				return
			}
		}
	}
	addRead := func(v *dfs.ConfigValue) error {
		err := checkConfigValue(t.values, *v)
		t.values = append(t.values, *v)
		return err
	}
	document.Records(x, "config", all, codeConfigValue, addRead) // writes all, or reads into addRead
}

func codeConfigValue(v *dfs.ConfigValue, x *document.Coder) {
	for x.Fields() {
		document.SomeText(x, "role", &v.Role)
		document.SomeText(x, "node", &v.Node)
		document.Text(x, "key", &v.Key)
		document.SomeText(x, "value", &v.Value)
		document.SomeBool(x, "overridden", &v.Overridden)
	}
}
