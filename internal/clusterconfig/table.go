package clusterconfig

import (
	"slices"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Table is the values of the cluster and the local values of its nodes, in the order of
// dfs.ConfigValue.Compare. Its methods return a new Table, and leave the old one as it is.
//
// A row without a Node is a value of the cluster. A row without a Key only records that its node has reported.
type Table []dfs.ConfigValue

// Node is a NameNode or a server.
type Node struct{ Role, ID string }

func nodeOf(row dfs.ConfigValue) Node { return Node{row.Role, row.Node} }

func (t Table) without(drop func(dfs.ConfigValue) bool) Table {
	return slices.DeleteFunc(slices.Clone(t), drop)
}

// Set gives the cluster a value, or with "" removes it. With override, the local values that
// differ from it stop counting, each until it changes.
func (t Table) Set(key *Key, value string, override bool) Table {
	next := t.without(func(row dfs.ConfigValue) bool { return row.Node == "" && row.Key == key.Name })
	for i := range next {
		if row := &next[i]; row.Key == key.Name {
			row.Overridden = value != "" && (override || row.Overridden)
		}
	}
	if value != "" {
		next = append(next, dfs.ConfigValue{Key: key.Name, Value: value})
	}
	if slices.Contains(next, allowsPairs) && !slices.Contains(next, pairsUsed) {
		next = append(next, pairsUsed)
	}
	slices.SortFunc(next, dfs.ConfigValue.Compare)
	return next
}

// Update takes in what nodes have reported, and drops the nodes that have left the cluster. A node
// that has not reported keeps its values.
func (t Table) Update(reports map[Node]*health.LocalSettings, exists func(Node) bool) Table {
	next := t.without(func(row dfs.ConfigValue) bool {
		return row.Node != "" && (reports[nodeOf(row)] != nil || !exists(nodeOf(row)))
	})
	for node, local := range reports {
		if !exists(node) {
			continue
		}
		next = append(next, dfs.ConfigValue{Role: node.Role, Node: node.ID}) // so that its defaults count
		for _, key := range Keys {
			if value := localValue(local, key); value != "" {
				row := dfs.ConfigValue{Role: node.Role, Node: node.ID, Key: key.Name, Value: value}
				row.Overridden = t.overrides(row)
				next = append(next, row)
			}
		}
	}
	if !slices.ContainsFunc(next, func(row dfs.ConfigValue) bool { return row.Key != "" }) {
		next = next.without(func(row dfs.ConfigValue) bool { return row.Role != NameNode }) // only Reported needs rows then
	}
	slices.SortFunc(next, dfs.ConfigValue.Compare)
	return next
}

// Reported tells whether a NameNode has ever reported its settings, be they only defaults.
func (t Table) Reported(nameNode string) bool {
	return slices.ContainsFunc(t, func(row dfs.ConfigValue) bool { return nodeOf(row) == Node{NameNode, nameNode} })
}

// overrides tells whether a local value was overridden, in either role of its server.
func (t Table) overrides(local dfs.ConfigValue) bool {
	return slices.ContainsFunc(t, func(row dfs.ConfigValue) bool {
		return row.Overridden && row.Node == local.Node && row.Key == local.Key && row.Value == local.Value
	})
}

// localValue returns what a node has reported for a key; "" for nothing that can be read.
func localValue(local *health.LocalSettings, key *Key) string {
	i := slices.IndexFunc(local.Values, func(v health.SettingValue) bool { return v.Key == key.Name })
	if i < 0 {
		return ""
	}
	value, err := key.canonical(local.Values[i].Value)
	if err != nil {
		return ""
	}
	return value
}

// Inherit keeps a sticky setting from falling to a value that deletes more, only because the nodes that had the
// safer value in before have dropped it or left. It makes the safer value the cluster's. So a reinstall or a
// restore without the config file shortens nothing.
func (t Table) Inherit(before Table) Table {
	for _, key := range Keys {
		if !key.sticky {
			continue
		}
		was, now := before.Resolve(key), t.Resolve(key)
		if now.Cluster != "" || !key.safer(was.Value, now.Value) {
			continue
		}
		dropped := func(local health.LocalSetting) bool {
			stillSet := slices.ContainsFunc(now.Local, func(other health.LocalSetting) bool { return other.Node == local.Node })
			return local.Value == was.Value && !stillSet
		}
		if slices.ContainsFunc(was.Local, dropped) {
			t = t.Set(key, was.Value, false)
		}
	}
	return t
}
