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

// Set gives the cluster a value for a key, or removes it if value is "". With override, the present local values of
// the key stop counting: each until its node changes it, or until the cluster's value is removed.
func (t Table) Set(key *Key, value string, override bool) Table {
	next := t.without(func(row dfs.ConfigValue) bool { return row.Node == "" && row.Key == key.Name })
	for i, row := range next {
		if row.Key != key.Name {
			continue
		}
		if value == "" {
			next[i].Overridden = false
		} else if override {
			next[i].Overridden = true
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

// Update replaces the rows of each node that has a report in reports, and drops the rows of the nodes that have left
// the cluster. A node without a report keeps its rows.
func (t Table) Update(reports map[Node]*health.LocalSettings, exists func(Node) bool) Table {
	next := t.without(func(row dfs.ConfigValue) bool {
		if row.Node == "" { // a value of the cluster
			return false
		}
		return reports[nodeOf(row)] != nil || !exists(nodeOf(row))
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
	// While nothing is set anywhere, it does not matter who has the defaults. Only Reported then needs rows, and only
	// those of NameNodes.
	anyValue := slices.ContainsFunc(next, func(row dfs.ConfigValue) bool { return row.Key != "" })
	if !anyValue {
		next = next.without(func(row dfs.ConfigValue) bool { return row.Role != NameNode })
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

// Inherit makes sure that a reinstall, or a restore without the config file, deletes no more than before. It compares
// t with the earlier table. If a sticky setting has become less safe because a node has dropped its value or left,
// Inherit makes the safer value the cluster's.
func (t Table) Inherit(before Table) Table {
	for _, key := range Keys {
		if !key.sticky {
			continue
		}
		was, now := before.Resolve(key), t.Resolve(key)
		if now.Cluster != "" || !key.safer(was.Value, now.Value) {
			continue
		}
		withdrawn := func(local health.LocalSetting) bool {
			stillSet := slices.ContainsFunc(now.Local, func(other health.LocalSetting) bool { return other.Node == local.Node })
			return local.Value == was.Value && !stillSet
		}
		if slices.ContainsFunc(was.Local, withdrawn) {
			const override = false
			t = t.Set(key, was.Value, override)
		}
	}
	return t
}
